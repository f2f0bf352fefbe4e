import type { LeaseId } from "@quorate/lease";
import { etcdserverpb } from "@quorate/protocol";
import type { LogIndex, Term } from "@quorate/raft";
import type { Command, LeaseChange } from "@quorate/state-machine";
import { encodeCommandBatch, encodeNodeResponse, type LeaseQuery } from "@quorate/wire";
import { RENEWAL_WAIT_MS } from "./lease-keeper";
import { LEASE, LessorBench as Bench, SELF, TERM, TTL_MS, ttlOf } from "../../testing/lessor-bench";

const keepAlive: LeaseQuery = { kind: "keep-alive", id: LEASE };
const ended: LeaseChange = { kind: "ended", id: LEASE, sequence: 4 };
/** A new leader gives each lease its TTL and an election timeout. */
const FIRST_TTL_MS = TTL_MS + 1000;

describe("LeaseKeeper", () => {
  it("answers a renewal only after a later round, and once its index is applied", () => {
    const bench = new Bench().lead();
    const seen = bench.query(keepAlive);
    expect(bench.confirms).toMatchObject([{ term: TERM }]);
    expect(ttlOf(seen)).toBeUndefined();
    bench.confirm(11);
    expect(ttlOf(seen)).toBeUndefined();
    bench.apply();
    expect(ttlOf(seen)).toBe(10);
  });

  it.each([
    [3, 10],
    [4, 0],
  ])("renews the lease of entry 4 after a loss of writes beyond entry %i for %i s", (lossIndex, ttl) => {
    const bench = new Bench(lossIndex).lead();
    const seen = bench.query(keepAlive);
    bench.confirm();
    expect(ttlOf(seen)).toBe(ttl);
    // Its keys stay until the deadline.
    bench.tick();
    expect(bench.proposals).toHaveLength(0);
  });

  it("refuses a query whose user nobody has checked, if authentication is on at its read index", () => {
    const bench = new Bench().lead();
    const seen = bench.query({ ...keepAlive, isUnchecked: true }, keepAlive);
    bench.confirm(11);
    bench.isAuthEnabled = true;
    bench.apply();
    expect(seen.response).toMatchObject({
      results: [{ failure: { code: "user-name-empty" } }, { ok: true }],
    });
  });

  it("refuses queries without a quorum, and all queries while another member leads", () => {
    const bench = new Bench().lead();
    const seen = bench.query(keepAlive);
    bench.fail();
    expect(ttlOf(seen)).toBe("not-confirmed");
    bench.leadership("follower", 6 as Term, false);
    expect(ttlOf(bench.query(keepAlive))).toBe("not-leader");
  });

  it("waits for the list of leases before it answers, and adds those that are granted later", () => {
    const bench = new Bench();
    bench.leadership("leader", TERM, true);
    const seen = bench.query(keepAlive);
    bench.confirm();
    expect(ttlOf(seen)).toBeUndefined();
    bench.lessor.handle({ kind: "lease-list", term: TERM, leases: [] });
    expect(ttlOf(seen)).toBe(0);
    bench.apply({ kind: "granted", id: LEASE, ttlSeconds: 10, sequence: 11 });
    const later = bench.query(keepAlive);
    bench.confirm();
    expect(ttlOf(later)).toBe(10);
  });

  it("confirms no renewal that took longer than an election timeout", () => {
    const bench = new Bench().lead();
    const seen = bench.query(keepAlive);
    bench.time.advance(1001);
    bench.confirm();
    expect(ttlOf(seen)).toBe("not-confirmed");
  });

  it("proposes an expiry only after a round that began after the deadline, for this grant and term only", () => {
    const bench = new Bench().lead();
    bench.time.advance(FIRST_TTL_MS - 1);
    bench.tick();
    expect(bench.confirms).toHaveLength(0);
    bench.time.advance(1);
    bench.tick();
    expect(bench.proposals).toHaveLength(0);
    bench.confirm();
    expect(bench.proposals).toMatchObject([{ expectedTerm: TERM }]);
    expect(bench.proposed).toEqual([
      { kind: "lease-expire", request: { id: LEASE, sequence: 4, term: TERM } },
    ]);
    bench.tick();
    expect(bench.confirms).toHaveLength(1);
  });

  it("neither expires nor confirms leases on a leader that was paused for long", () => {
    const bench = new Bench().lead();
    bench.time.advance(60_000);
    bench.tick();
    const seen = bench.query(keepAlive);
    bench.leadership("follower", 6 as Term, false); // the round has shown that another member leads
    for (const { settled } of bench.confirms) settled(undefined);
    bench.tick();
    expect(bench.proposals).toHaveLength(0);
    expect(ttlOf(seen)).toBe("not-confirmed");
  });

  it("forgets its pending work when the leadership ends, even if a round is confirmed later", () => {
    const bench = new Bench().lead();
    bench.time.advance(FIRST_TTL_MS);
    bench.tick();
    const [round] = bench.confirms;
    bench.leadership("follower", 6 as Term, false);
    bench.lead([{}], 7 as Term);
    round!.settled(10 as LogIndex);
    expect(bench.proposals).toHaveLength(0);
  });

  it("ends many leases in small entries, each after the one before is applied, and 500 for each tick", () => {
    const bench = new Bench().lead([]);
    const grant = (at: number): LeaseChange => ({
      kind: "granted",
      id: BigInt(at) as LeaseId,
      ttlSeconds: 1,
      sequence: 11,
    });
    bench.apply(...Array.from({ length: 620 }, (_none, at) => grant(at + 1)));
    bench.time.advance(1000);
    const counts: number[][] = [];
    for (let tick = 0; tick < 2; tick += 1) {
      counts.push([]);
      for (bench.tick(); bench.confirms.length > 0;) {
        bench.confirm();
        bench.confirms.pop();
        counts[tick]!.push(bench.proposed.length);
        bench.proposals.pop()!.requester.respond(encodeNodeResponse({ kind: "results", results: [] }));
      }
    }
    expect(counts).toEqual([
      [100, 100, 100, 100, 100],
      [100, 20],
    ]);
  });

  it("repeats an expiry that was refused or not confirmed", () => {
    const bench = new Bench().lead();
    bench.time.advance(FIRST_TTL_MS);
    bench.tick();
    bench.fail();
    bench.tick();
    bench.confirm();
    const refused = encodeNodeResponse({
      kind: "refused",
      refusal: { reason: "overloaded", term: TERM, leader: SELF },
    });
    bench.proposals[0]!.requester.respond(refused);
    bench.tick();
    bench.confirm();
    expect(bench.proposals).toHaveLength(2);
  });

  it("repeats an expiry that an alarm has kept from taking effect", () => {
    const bench = new Bench().lead();
    bench.time.advance(FIRST_TTL_MS);
    bench.tick();
    bench.confirm();
    const failure = { code: "corrupt-cluster", detail: "" } as const;
    const response = encodeNodeResponse({ kind: "results", results: [{ ok: false, failure }] });
    bench.proposals[0]!.requester.respond(response);
    bench.tick();
    bench.confirm();
    expect(bench.proposals).toHaveLength(2);
  });

  it("keeps a lease whose renewal came in time, although it was confirmed together with the expiry", () => {
    const bench = new Bench().lead();
    bench.time.advance(FIRST_TTL_MS - 1);
    const seen = bench.query(keepAlive);
    bench.time.advance(1);
    bench.tick();
    const [renewal, expiry] = bench.confirms;
    renewal!.settled(10 as LogIndex);
    expiry!.settled(10 as LogIndex);
    expect(ttlOf(seen)).toBe(10);
    expect(bench.proposals).toHaveLength(0);
    bench.time.advance(TTL_MS);
    bench.tick();
    bench.confirm();
    expect(bench.proposals).toHaveLength(1);
  });

  it("ends a lease whose renewal came too late, and answers the renewal after that", () => {
    const bench = new Bench().lead();
    bench.time.advance(FIRST_TTL_MS);
    const seen = bench.query(keepAlive);
    bench.confirm();
    expect(bench.proposed).toMatchObject([{ kind: "lease-expire" }]);
    expect(ttlOf(seen)).toBeUndefined();
    bench.apply(ended);
    expect(ttlOf(seen)).toBe(0);
  });

  it("clears the checkpoint of a long lease before it confirms a renewal", () => {
    const bench = new Bench().lead([{ ttlSeconds: 600 }]);
    bench.time.advance(60_000);
    bench.tick();
    const checkpoint = (remainingSeconds: number): Command => ({
      kind: "lease-checkpoint",
      request: { term: TERM, checkpoints: [{ id: LEASE, sequence: 4, remainingSeconds }] },
    });
    expect(bench.proposed).toEqual([checkpoint(541)]);
    const [first, second] = [bench.query(keepAlive), bench.query(keepAlive)];
    for (const { settled } of bench.confirms) settled(10 as LogIndex);
    expect(bench.proposed).toEqual([checkpoint(541), checkpoint(0)]);
    expect([ttlOf(first), ttlOf(second)]).toEqual([undefined, undefined]);
    bench.apply({ kind: "checkpointed", id: LEASE, sequence: 4, remainingSeconds: 541 });
    expect(ttlOf(first)).toBeUndefined();
    bench.apply({ kind: "checkpointed", id: LEASE, sequence: 4, remainingSeconds: 0 });
    expect([ttlOf(first), ttlOf(second)]).toEqual([600, 600]);
    const third = bench.query(keepAlive);
    bench.confirm();
    expect(ttlOf(third)).toBe(600);
  });

  it("returns the remaining TTL of a lease, with its keys if requested", () => {
    const bench = new Bench().lead();
    bench.time.advance(2500);
    const seen = bench.query(
      { kind: "time-to-live", id: LEASE, keys: true },
      { kind: "time-to-live", id: 8n as LeaseId, keys: true },
    );
    bench.confirm();
    expect(seen.response).toBeUndefined();
    const query = bench.applierMessages.at(-1)!;
    expect(query).toMatchObject({ kind: "lease-keys", lease: LEASE });
    const id = query.kind === "lease-keys" ? query.id : 0;
    bench.lessor.handle({ kind: "lease-keys", id, keys: { ok: true, bytes: Uint8Array.of(0x2a, 1, 0x61) } });
    const results = seen.response?.kind === "results" ? seen.response.results : [];
    const told = results.map((result) => {
      const response = etcdserverpb.LeaseTimeToLiveResponse.decode(
        result.ok ? result.bytes : new Uint8Array(0),
      );
      return [Number(response.TTL), Number(response.grantedTTL), response.keys.length];
    });
    expect(told).toEqual([
      [8, 10, 1],
      [-1, 0, 0],
    ]);
  });

  it("remembers nothing of an earlier leadership when it leads again", () => {
    const bench = new Bench().lead();
    bench.leadership("follower", (TERM + 1) as Term, false);
    bench.time.advance(FIRST_TTL_MS - 1);
    bench.lead([{ ttlSeconds: 60 }], (TERM + 2) as Term);
    bench.time.advance(1);
    bench.tick();
    expect(bench.confirms).toEqual([]); // the old deadline would have passed
    const seen = bench.query(keepAlive);
    bench.confirm();
    expect(ttlOf(seen)).toBe(60);
  });
});

describe("a renewal while the applier is busy", () => {
  const revoke = (ID: LeaseId): Uint8Array =>
    encodeCommandBatch([
      { kind: "lease-revoke", bytes: etcdserverpb.LeaseRevokeRequest.encode({ ID: Number(ID) }).finish() },
    ]);
  const OTHER = 8n as LeaseId;

  /** The query is confirmed at entry 11, which the applier has got but not applied. */
  function askedBehind(data: Uint8Array, query = keepAlive, index = 11) {
    const bench = new Bench().lead();
    const entry = { index: 11 as LogIndex, term: TERM, type: "command", chain: 0, data } as const;
    bench.lessor.handle({ kind: "committed", entries: [entry] });
    const seen = bench.query(query);
    bench.confirm(index);
    bench.time.advance(RENEWAL_WAIT_MS);
    return { bench, seen };
  }

  it("passes the end of another lease, and so keeps its own from expiring", () => {
    const { bench, seen } = askedBehind(revoke(OTHER));
    expect(ttlOf(seen)).toBe(10);
    bench.time.advance(TTL_MS - 1000);
    bench.query(keepAlive);
    bench.confirm(11);
    bench.time.advance(TTL_MS - 1000);
    const rounds = bench.confirms.length;
    bench.tick();
    expect(bench.confirms).toHaveLength(rounds);
  });

  it.each<[string, Parameters<typeof askedBehind>]>([
    ["the end of its lease", [revoke(LEASE)]],
    ["a change of users", [encodeCommandBatch([{ kind: "auth", bytes: Uint8Array.of(1) }])]],
    ["an entry that can't be decoded", [Uint8Array.of(0xff)]],
    ["any entry if its lease is unknown", [revoke(LEASE), { kind: "keep-alive", id: OTHER }]],
    ["any entry if it asks for keys", [revoke(OTHER), { kind: "time-to-live", id: LEASE, keys: true }]],
    ["an entry that the applier hasn't got yet", [revoke(OTHER), keepAlive, 12]],
  ])("waits for %s", (_what, given) => {
    expect(askedBehind(...given).seen.response).toBeUndefined();
  });

  it("passes entries again once its lease was revoked and granted anew", () => {
    const { bench, seen } = askedBehind(revoke(LEASE));
    bench.apply(ended, { kind: "granted", id: LEASE, ttlSeconds: 7, sequence: 11 });
    expect(ttlOf(seen)).toBe(7);
    const entry = {
      index: 12 as LogIndex,
      term: TERM,
      type: "command",
      chain: 0,
      data: revoke(OTHER),
    } as const;
    bench.lessor.handle({ kind: "committed", entries: [entry] });
    const later = bench.query(keepAlive);
    bench.confirm(12);
    bench.time.advance(RENEWAL_WAIT_MS);
    expect(ttlOf(later)).toBe(7);
  });
});
