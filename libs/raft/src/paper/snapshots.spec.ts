import { logIndex, LoneMember, member, term } from "../../testing/lone-member";
import { append, createLog } from "../../testing/log-fixtures";

/** Raft paper, section 7 and figure 13. The data travel outside the core (see the README). */

const configuration = { incoming: [1n, 2n, 3n].map((id) => member(Number(id))), outgoing: [], learners: [] };

function offer(now: number, index: number, ofTerm: number, transfer = 1) {
  const log = createLog(Array.from({ length: index }, () => ofTerm));
  const snapshot = { term: term(ofTerm), index: logIndex(index), chain: log.at(-1)!.chain, configuration };
  return { kind: "install-snapshot", term: term(now), round: 1, transfer, snapshot } as const;
}

describe("Compacting the log (§7)", () => {
  it("only entries that are applied durably are removed", () => {
    const one = new LoneMember({ log: bigLog(5003), commit: 5003 });
    expect(one.status.applied).toBe(5003);
    expect(one.effectsOfKind("compact")).toEqual([]);
    one.step({ kind: "applied-durably", index: logIndex(5002) });
    expect(one.effectsOfKind("compact")).toMatchObject([{ upTo: 2 }]);
  });

  it("the term of the last removed entry stays known, for the consistency check", () => {
    const log = createLog([1, 1, 1, 1]);
    const one = new LoneMember({ log, commit: 4 });
    one.step({ kind: "compacted", at: { term: term(1), index: logIndex(2) }, chain: log[1]!.chain });
    one.receive(2, append(createLog([1, 1, 1, 1]), 2, 4, { term: 1, commit: 4 }));
    expect(one.sent("append-response")).toMatchObject([
      { message: { outcome: { kind: "accepted", match: 4 } } },
    ]);
  });

  it.each([
    { stateBytes: 0, upTo: 19 },
    { stateBytes: 2_100_000, upTo: 11 },
    { stateBytes: 1e9, upTo: 5 },
  ])(
    "a member that catches up keeps its entries within half of a state of $stateBytes bytes",
    ({ stateBytes, upTo }) => {
      const one = new LoneMember({ logKeepBytesMax: 250_000 });
      one.elect(2);
      for (let count = 0; count < 20; count += 1) one.propose("x".repeat(100_000));
      one.tick();
      const { round } = one.sent("heartbeat").at(-1)!.message;
      one.acknowledge(2, 21, round);
      one.acknowledge(3, 5, round);
      one.step({ kind: "applied-durably", index: logIndex(21), stateBytes });
      expect(one.effectsOfKind("compact")).toMatchObject([{ upTo }]);
    },
  );

  function bigLog(count: number) {
    return createLog(Array.from({ length: count }, () => 1));
  }
});

describe("Receiving a snapshot (figure 13)", () => {
  it("1: a snapshot with an older term is refused, and the response carries the newer term", () => {
    const one = new LoneMember({ term: 3 });
    one.receive(2, offer(2, 5, 1));
    expect(one.effectsOfKind("fetch-snapshot")).toEqual([]);
    expect(one.sent("heartbeat-response")).toMatchObject([{ message: { term: 3 } }]);
  });

  it("2 to 5: a snapshot is fetched while the old state stays in use, and a newer one replaces an unfinished one", () => {
    const one = new LoneMember({ term: 2 });
    one.receive(2, offer(2, 5, 1, 1));
    one.receive(2, offer(2, 8, 1, 2));
    expect(one.effectsOfKind("fetch-snapshot").map(({ transfer }) => transfer)).toEqual([1, 2]);
    expect(one.effectsOfKind("discard-snapshot")).toMatchObject([{ transfer: 1 }]);
    expect(one.status).toMatchObject({ last: { index: 0 }, applied: 0 });
  });

  it("6: a member whose log holds the snapshot's last entry keeps its log and says that it needs no snapshot", () => {
    const one = new LoneMember({ terms: [1, 1, 1], term: 2 });
    one.receive(2, offer(2, 2, 1));
    expect(one.effectsOfKind("fetch-snapshot")).toEqual([]);
    expect(one.sent("append-response")).toMatchObject([
      { message: { outcome: { kind: "accepted", match: 2 } } },
    ]);
    expect(one.status).toMatchObject({ last: { index: 3 }, commit: 2 });
  });

  it("7 and 8: otherwise the whole log is dropped, durably, and then the state is replaced", () => {
    const one = new LoneMember({ terms: [1, 1], term: 3 });
    one.receive(2, offer(3, 5, 2));
    one.defersWrites = true;
    one.step({ kind: "snapshot-staged", transfer: 1 });
    expect(one.effectsOfKind("persist").at(-1)).toMatchObject({
      restart: { snapshot: { index: 5 }, keepsEntries: false },
    });
    expect(one.effectsOfKind("install-snapshot")).toEqual([]);
    one.persist();
    expect(one.effectsOfKind("install-snapshot")).toMatchObject([{ index: 5 }]);
    one.step({ kind: "snapshot-installed", index: logIndex(5) });
    expect(one.status).toMatchObject({ last: { term: 2, index: 5 }, commit: 5, applied: 5, compacted: 5 });
  });

  it("8: the configuration of the snapshot takes effect", () => {
    const one = new LoneMember({ voters: 2, term: 3 });
    one.receive(2, offer(3, 5, 2));
    one.step({ kind: "snapshot-staged", transfer: 1 });
    one.step({ kind: "snapshot-installed", index: logIndex(5) });
    expect(one.status.configuration).toEqual(configuration);
  });

  it("a snapshot behind the member's commit index changes nothing", () => {
    const one = new LoneMember({ terms: [1, 1, 1], commit: 3 });
    one.receive(2, offer(1, 2, 1));
    expect(one.effectsOfKind("fetch-snapshot")).toEqual([]);
    expect(one.status).toMatchObject({ last: { index: 3 }, commit: 3, applied: 3 });
  });

  it("an offered snapshot restarts the election timeout, as any message of the leader does", () => {
    const one = new LoneMember({ term: 2 });
    for (let times = 0; times < 5; times += 1) {
      one.receive(2, offer(2, 5, 1));
      one.tick(9);
    }
    expect(one.status.role).toBe("follower");
  });
});

describe("Sending a snapshot (§7)", () => {
  it("a follower that needs removed entries gets a snapshot, and nothing else meanwhile", () => {
    const log = createLog([1, 1, 1]);
    const one = new LoneMember({ log, commit: 3 });
    one.step({ kind: "compacted", at: { term: term(1), index: logIndex(3) }, chain: log[2]!.chain });
    one.elect(2);
    const outcome = {
      kind: "rejected",
      previous: logIndex(3),
      hint: { term: term(0), index: logIndex(0) },
    } as const;
    one.receive(3, { kind: "append-response", term: term(2), round: 0, outcome });
    one.tick();
    const { round } = one.sent("heartbeat")[0]!.message;
    one.clear();
    one.receive(3, { kind: "heartbeat-response", term: term(2), round, needsSnapshot: false });
    const { to, transfer } = one.effectsOfKind("open-snapshot")[0]!;
    expect(to).toBe(3n);
    one.step({
      kind: "snapshot-opened",
      to: member(3),
      transfer,
      at: { term: term(1), index: logIndex(3), configuration },
    });
    one.propose("x");
    expect(one.sent("install-snapshot")).toMatchObject([
      { to: 3, message: { snapshot: { index: 3, term: 1 } } },
    ]);
    expect(one.sent("append").filter((envelope) => envelope.to === 3)).toEqual([]);
    one.acknowledge(3, 3);
    expect(one.sent("append").filter((envelope) => envelope.to === 3)).toMatchObject([
      { message: { previous: { index: 3 } } },
    ]);
  });
});
