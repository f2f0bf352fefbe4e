import { VirtualTime } from "@quorate/base";
import type { KeyValue, LeaseId, Revision } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";
import type { Term } from "@quorate/raft";
import type { CommandOutcome } from "@quorate/state-machine";
import { ALL_PARTS, decodeResponsePart, PART_BYTES, ResponseEncoder, type Result } from "@quorate/wire";
import { deleteRequest, lease, putRequest } from "../../../../libs/mvcc/testing/requests";
import { StateFixture } from "../../../../libs/state-machine/testing/state-fixture";
import { ResultEncoder } from "./result-encoder";
import { LargeResponses } from "./large-responses";
import { RESPONSE_PIN_MS, PartEncoder, SCAN_MS_MAX } from "./part-encoder";

const MIB = 1024 * 1024;

const MANY = lease(1n);

/** The outcome of a delete that returns a value of `valueBytes` bytes. */
function deletion(valueBytes: number): CommandOutcome {
  const kv = { key: Buffer.from("k"), value: Buffer.alloc(valueBytes, 7), version: 1, lease: 0n };
  const prevKvs = [{ ...kv, createRevision: 2, modRevision: 2 } as unknown as KeyValue];
  const response = { revision: 3 as Revision, deleted: 1, prevKvs };
  return { ok: true, response: { kind: "delete-range", response } };
}

/** The encoder of the applier and the responses of the main thread, without threads between them. */
class Bench {
  readonly time = new VirtualTime();
  readonly state = new StateFixture();
  readonly responses: LargeResponses = new LargeResponses({
    applier: { tell: (message) => this.parts.requestParts(message) },
    clock: this.time,
  });
  encodedParts = 0;
  readonly parts = new PartEncoder(
    { firstResponseId: 5n },
    {
      state: { stateMachine: this.state.machine },
      reports: {
        tell: (report) => {
          if (report.kind !== "answer-parts") throw new Error(report.why);
          this.encodedParts += report.parts.length;
          this.responses.handleReport(report);
        },
      },
      clock: this.time,
    },
  );
  readonly #encoder = new ResultEncoder(new ResponseEncoder({ clusterId: 1n, memberId: 2n }), this.parts);

  results(outcomes: readonly CommandOutcome[]): readonly Result[] {
    return outcomes.map((outcome) =>
      this.#encoder.encodeCommand(outcome, { answerAs: undefined, raftTerm: 4 as Term }),
    );
  }

  /**
   * Puts five values of 1 MiB at the revisions 2 to 6, and deletes them with a response that is left unread.
   */
  unreadDeletion(): Result {
    const { state } = this;
    for (const key of "abcde")
      state.apply([state.entry({ kind: "put", request: putRequest(key, Buffer.alloc(MIB, key)) })]);
    const entry = state.entry({ kind: "delete-range", request: deleteRequest("a", "z", true) });
    return this.results(state.apply([entry], { responseBytesMax: MIB }).outcomes[0]!)[0]!;
  }

  /** Grants a lease, and attaches so many keys of 1000 bytes to it. */
  grant(id: LeaseId, keys: number): void {
    const put = (at: number) =>
      ({ kind: "put", request: putRequest(`${id} ${at}`.padEnd(1000), "", { lease: id }) }) as const;
    const grant = { kind: "lease-grant", request: { id, ttlSeconds: 9 } } as const;
    this.state.apply([this.state.entry(grant, ...Array.from({ length: keys }, (_, at) => put(at)))]);
  }

  ask(response: bigint, index: number, neededFrom = index): { totalBytes?: number; content?: Uint8Array } {
    const seen: { totalBytes?: number; content?: Uint8Array } = {};
    this.responses.handlePartRequest({ response, index, neededFrom }, (response) =>
      Object.assign(seen, decodeResponsePart(response)),
    );
    this.time.advance(100);
    return seen;
  }

  /** Returns the header and all parts. */
  fetch(result: Result): Uint8Array {
    if (!result.ok || result.large === undefined) throw new Error("not a large answer");
    const all = [result.bytes];
    for (let bytes = 0, total = 1; bytes < total;) {
      const { totalBytes, content } = this.ask(result.large, all.length - 1);
      total = totalBytes!;
      bytes += content!.length;
      all.push(content!);
    }
    return Buffer.concat(all);
  }
}

const isLarge = (result: Result): boolean => result.ok && result.large !== undefined;

describe("a response of a member", () => {
  it("is fetched in parts if it is large, and does not delay the small ones of its batch", () => {
    const bench = new Bench();
    const results = bench.results([deletion(10), deletion(2 * MIB), deletion(10)]);
    expect(results.map(isLarge)).toEqual([false, true, false]);
    bench.time.advance(100);
    const response = etcdserverpb.DeleteRangeResponse.decode(bench.fetch(results[1]!));
    expect([Number(response.header?.revision), Number(response.deleted)]).toEqual([3, 1]);
    expect(response.prevKvs[0]!.value).toHaveLength(2 * MIB);
  });

  it("tells its size without encoding a part, and can be fetched afterwards", () => {
    const bench = new Bench();
    const result = bench.unreadDeletion();
    const sizes: unknown[] = [];
    for (let asked = 0; asked < 2; asked += 1) {
      const request = { response: 5n, index: 0, neededFrom: 0, isSizeOnly: true };
      bench.responses.handlePartRequest(request, (response) =>
        sizes.push(decodeResponsePart(response)!.totalBytes),
      );
      bench.time.advance(100);
    }
    expect(bench.encodedParts).toBe(0);
    const bytes = bench.fetch(result).length - (result.ok ? result.bytes.length : 0);
    expect(sizes).toEqual([bytes, bytes]);
  });

  it("comes whole up to 1 MiB", () => {
    const bench = new Bench();
    const around = MIB - 25;
    expect(bench.results([deletion(around), deletion(around + 1)]).map(isLarge)).toEqual([false, true]);
  });

  it("is fetched in parts if it has many keys of a lease", () => {
    const bench = new Bench();
    bench.grant(MANY, 2000);
    bench.grant(lease(2n), 100);
    const result = bench.parts.leaseKeys(MANY);
    bench.time.advance(100);
    expect(etcdserverpb.LeaseTimeToLiveResponse.decode(bench.fetch(result)).keys).toHaveLength(2000);
    expect(isLarge(bench.parts.leaseKeys(lease(2n)))).toBe(false);
    // Each result moves to another thread with its memory, so results must not share it.
    for (const result of [bench.parts.leaseKeys(MANY), bench.parts.leaseKeys(MANY)])
      if (result.ok) structuredClone(result, { transfer: [result.bytes.buffer as ArrayBuffer] });
  });
});

describe("the many keys of a lease", () => {
  function begun(): Bench {
    const bench = new Bench();
    bench.grant(MANY, 2000);
    bench.parts.leaseKeys(MANY);
    bench.ask(5n, 0);
    return bench;
  }

  it("are read part by part, as they were at the first part", () => {
    const bench = begun();
    expect(bench.encodedParts).toBe(1);
    bench.state.apply([bench.state.entry({ kind: "lease-revoke", request: { id: MANY } })]);
    const response = bench.fetch({ ok: true, bytes: new Uint8Array(0), large: 5n });
    expect(etcdserverpb.LeaseTimeToLiveResponse.decode(response).keys).toHaveLength(2000);
  });

  it("are none if they were deleted before the first part", () => {
    const bench = new Bench();
    bench.grant(MANY, 2000);
    const result = bench.parts.leaseKeys(MANY);
    bench.state.apply([bench.state.entry({ kind: "delete-range", request: deleteRequest("1", "2") })]);
    expect(etcdserverpb.LeaseTimeToLiveResponse.decode(bench.fetch(result)).keys).toEqual([]);
  });

  it("are lost when a snapshot replaces the state", () => {
    const bench = begun();
    bench.parts.pause();
    bench.parts.resume();
    expect(bench.ask(5n, 1).totalBytes).toBe(0);
  });

  it("are lost if the client takes too long", () => {
    const bench = begun();
    for (let ms = 0; ms < SCAN_MS_MAX; ms += 20_000) {
      expect(bench.ask(5n, 0).totalBytes).toBeGreaterThan(0);
      bench.time.advance(20_000);
    }
    expect(bench.ask(5n, 1).totalBytes).toBe(0);
  });
});

describe("the large responses of a member", () => {
  it("are read and encoded only as far as the gateway has asked for them", () => {
    const bench = new Bench();
    const result = bench.unreadDeletion();
    bench.responses.handlePartRequest({ response: 5n, index: 0, neededFrom: 0 }, undefined);
    bench.time.advance(100);
    expect(bench.encodedParts).toBe(0);
    expect(bench.ask(5n, 0).totalBytes).toBeGreaterThan(5 * MIB);
    expect(bench.encodedParts).toBe(1);
    const { prevKvs } = etcdserverpb.DeleteRangeResponse.decode(bench.fetch(result));
    expect(prevKvs.map(({ key, value }) => Buffer.alloc(MIB, key!).equals(value!))).toEqual(
      Array(5).fill(true),
    );
    expect(bench.parts.neededRevision).toBe(Infinity);
  });

  it("keep their history for a minute without a further part, and are lost if it is deleted after that", () => {
    const bench = new Bench();
    const { state } = bench;
    bench.unreadDeletion();
    state.apply([state.entry({ kind: "compact", request: { revision: 7 as Revision, physical: false } })]);
    expect(bench.ask(5n, 0).content?.length).toBe(PART_BYTES);
    bench.time.advance(RESPONSE_PIN_MS.idle - 1000);
    bench.responses.handlePartRequest({ response: 5n, index: 0, neededFrom: 0 }, undefined);
    expect(bench.parts.neededRevision).toBe(6);
    bench.time.advance(1000);
    expect(bench.parts.neededRevision).toBe(Infinity);
    state.compactFully();
    expect(bench.ask(5n, 1).totalBytes).toBe(0);
  });

  it("keep their history for five minutes while their client reads on", () => {
    const bench = new Bench();
    bench.unreadDeletion();
    const needed = [0, 1, 2, 3, 4, 5].map((index) => {
      bench.ask(5n, index);
      bench.time.advance(55_000);
      return bench.parts.neededRevision;
    });
    expect(needed).toEqual([6, 6, 6, 6, 6, Infinity]);
  });

  it("keep their history only for seconds if no gateway asks for them", () => {
    const bench = new Bench();
    bench.unreadDeletion();
    expect(bench.parts.neededRevision).toBe(6);
    bench.time.advance(3000);
    expect(bench.parts.neededRevision).toBe(Infinity);
  });

  it("are dropped when the gateway has all parts, or does not need them", () => {
    const bench = new Bench();
    bench.results([deletion(2 * MIB), deletion(2 * MIB)]);
    bench.ask(5n, 0, ALL_PARTS);
    expect(bench.responses.size).toBe(1);
    bench.time.advance(100);
    expect(bench.ask(5n, 0).totalBytes).toBe(0);
    bench.ask(6n, 0, ALL_PARTS);
    expect(bench.responses.size).toBe(0);
  });

  it("are dropped a minute after the last request", () => {
    const bench = new Bench();
    bench.results([deletion(2 * MIB)]);
    bench.time.advance(59_000);
    expect(bench.ask(5n, 1).content).toHaveLength(PART_BYTES);
    bench.time.advance(59_000);
    expect(bench.responses.size).toBe(1);
    bench.time.advance(2000);
    expect(bench.responses.size).toBe(0);
  });
});
