import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { NO_LEASE } from "@quorate/mvcc";
import { etcdserverpb, withOfferRequest } from "@quorate/protocol";
import type { LogIndex, Term } from "@quorate/raft";
import { STATE_COLUMNS, StateMachine, type StateColumn } from "@quorate/state-machine";
import { MemoryDisk, MemoryKeyValueStore } from "@quorate/storage";
import {
  decodeNodeResponse,
  encodeReadRequest,
  ResponseEncoder,
  type RawRead,
  type Result,
} from "@quorate/wire";
import { ResultEncoder } from "./result-encoder";
import { ReadExecutor } from "./read-executor";

const { SortOrder, SortTarget } = etcdserverpb.RangeRequest;
const TERM = 3 as Term;
const KEYS = 20;
const newest: RawRead = sortedRange({ limit: 1 });

function sortedRange(rest: { readonly limit?: number }): RawRead {
  const order = { sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.MOD };
  const request = { key: utf8("k"), rangeEnd: utf8("l"), ...order, ...rest };
  return { kind: "slice", bytes: etcdserverpb.RangeRequest.encode(request).finish() };
}

function lookup(key: string): RawRead {
  return { kind: "slice", bytes: etcdserverpb.RangeRequest.encode({ key: utf8(key) }).finish() };
}

const ALL = { key: utf8("k"), rangeEnd: utf8("l") };
const list: RawRead = { kind: "slice", bytes: etcdserverpb.RangeRequest.encode(ALL).finish() };
const twoLists: RawRead = {
  kind: "txn",
  bytes: etcdserverpb.TxnRequest.encode({ success: [{ requestRange: ALL }, { requestRange: ALL }] }).finish(),
};

function countsOf(result: Result | undefined): readonly number[] | "put off" | undefined {
  if (result?.ok !== true) return undefined;
  if (result.next !== undefined) return "put off";
  return etcdserverpb.TxnResponse.decode(result.bytes).responses.map((one) => one.responseRange!.kvs!.length);
}

/** A store of 20 keys. One request reads at most 8 of them at once, and a step 2. */
function build(slice = { sliceBytesMax: 1e6, largeSliceBytesMax: 4e6, sliceRowsMax: 8 }) {
  const time = new VirtualTime();
  const store = new MemoryKeyValueStore<StateColumn>(new MemoryDisk<StateColumn>(STATE_COLUMNS));
  const state = { stateMachine: new StateMachine({}, { view: store }) };
  const responded = new Map<number, readonly Result[]>();
  const responses = new ReadExecutor(slice, {
    state,
    clock: time,
    encoder: new ResultEncoder(new ResponseEncoder({ clusterId: 1n, memberId: 2n })),
    reports: {
      tell: (report) => {
        if (report.kind !== "read-answer") throw new Error(report.why);
        const response = decodeNodeResponse(report.bytes);
        responded.set(report.id, response.kind === "results" ? response.results : []);
      },
    },
  });
  const put = (key: string): void => {
    const batch = store.batch();
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
    const request = { key: utf8(key), value: utf8("v"), ...flags };
    const index = state.stateMachine.position.index + 1;
    state.stateMachine.apply([{ index, term: TERM, commands: [{ kind: "put", request }] }], batch);
    batch.write({ sync: false });
  };
  for (let at = 0; at < KEYS; at += 1) put(`k${at + 10}`);
  return {
    responses,
    awaited: responded,
    time,
    put,
    ask(id: number, ...reads: readonly RawRead[]): void {
      const request = encodeReadRequest({ reads, serializable: true });
      responses.respond({ kind: "read", id, minIndex: 0 as LogIndex, raftTerm: TERM, request });
    },
    askAs(length: "long" | "steps", id: number, ...reads: readonly RawRead[]): void {
      const request = encodeReadRequest({ reads, serializable: true, length });
      responses.respond({ kind: "read", id, minIndex: 0 as LogIndex, raftTerm: TERM, request });
    },
    /** The keys that each read of a request found, or its error. */
    found(id: number): readonly string[] | undefined {
      return responded.get(id)?.map((result) => {
        if (!result.ok) return result.failure.code;
        const { kvs } = etcdserverpb.RangeResponse.decode(result.bytes);
        const keys = (kvs ?? []).map(({ key }) => decodeUtf8(key!)).join();
        return result.next === undefined ? keys : `${keys} and more from ${decodeUtf8(result.next)}`;
      });
    },
  };
}

describe("ReadExecutor", () => {
  it("offers each worker other keys, and shows them all to an ordinary range", () => {
    const { ask, found } = build();
    const bytes = etcdserverpb.RangeRequest.encode({ ...ALL, limit: 2 }).finish();
    const marked = (worker: string): RawRead => ({
      kind: "slice",
      bytes: withOfferRequest(bytes, { worker, fromFront: false, withoutValue: "", isLeaving: false }),
    });
    ask(1, marked("one"), marked("other"), lookup("k10"));
    expect(found(1)).toEqual(["k10,k11", "k12,k13", "k10"]);
  });

  it("reads a large sorted range in steps, with other reads and writes in between", () => {
    const { ask, found, time, put } = build();
    ask(1, newest);
    time.advance(2);
    expect(found(1)).toBeUndefined();
    ask(2, lookup("k15"));
    expect(found(2)).toEqual(["k15"]);
    put("k99");
    time.advance(100);
    expect(found(1)).toEqual(["k29"]);
  });

  it("leaves out a large sorted range in a request with other reads, so that the gateway asks again", () => {
    const { ask, found } = build();
    ask(1, lookup("k15"), lookup("k16"), newest);
    expect(found(1)).toEqual(["k15", "k16", " and more from k"]);
  });

  it("answers one long request in a turn, and short ones at once", () => {
    const { ask, askAs, awaited: responded, time } = build();
    for (const id of [1, 2, 3]) askAs("long", id, list);
    ask(4, lookup("k15"));
    time.advance(1);
    ask(5, lookup("k15"));
    time.advance(1);
    expect([...responded.keys()]).toEqual([1, 4, 2, 5, 3]);
  });

  it("answers a lookup behind a range that has used all rows", () => {
    const { ask, found } = build();
    ask(1, list, lookup("k15"));
    expect(found(1)![1]).toBe("k15");
  });

  it("gives rows to a long read behind one that has used them all", () => {
    const { askAs, found } = build();
    askAs("long", 1, list, list);
    expect(found(1)![1]).toMatch(/^k10,k11,k12,k13 and more/);
  });

  it("reads smaller slices while long reads queue up beside other work, and only then", () => {
    const { askAs, found, time, put } = build();
    const keysOf = (id: number): number => found(id)![0]!.split(",").length;
    for (let id = 0; id < 40; id += 1) askAs("long", id, list);
    time.advance(30);
    put("k99");
    time.advance(30);
    expect([keysOf(25), keysOf(35), keysOf(39)]).toEqual([8, 2, 8]);
  });

  it("puts off a large transaction, and reads it in steps when it is asked again", () => {
    const { askAs, awaited: responded, time, put } = build();
    askAs("long", 1, twoLists);
    askAs("steps", 2, twoLists);
    time.advance(5);
    expect([countsOf(responded.get(1)?.[0]), responded.has(2)]).toEqual(["put off", false]);
    put("k99");
    time.advance(100);
    expect(countsOf(responded.get(2)?.[0])).toEqual([KEYS, KEYS]);
  });

  it("answers a large transaction at once for a gateway that would not ask again", () => {
    const { ask, awaited: responded } = build();
    ask(1, twoLists, lookup("k15"));
    expect(countsOf(responded.get(1)?.[0])).toEqual([KEYS, KEYS]);
  });

  it("answers more at once if the gateway would only join the slices", () => {
    const { responses, found } = build({ sliceBytesMax: 100, largeSliceBytesMax: 10_000, sliceRowsMax: 100 });
    const range = { key: utf8("k"), rangeEnd: utf8("l") };
    const reads: RawRead[] = [{ kind: "slice", bytes: etcdserverpb.RangeRequest.encode(range).finish() }];
    for (const [id, takesLarge] of [false, true].entries()) {
      const request = encodeReadRequest({ reads, serializable: true, takesLarge });
      responses.respond({ kind: "read", id, minIndex: 0 as LogIndex, raftTerm: TERM, request });
    }
    expect(found(0)![0]).toMatch(/ and more from k11/);
    expect(found(1)![0]!.split(",")).toHaveLength(KEYS);
  });

  it("reads four sorted ranges at a time, in turns, and then the waiting ones", () => {
    const { ask, awaited: responded, time } = build();
    for (const id of [1, 2, 3, 4, 5, 6]) ask(id, newest);
    while (responded.size < 4) time.advance(1);
    expect([...responded.keys()]).toEqual([1, 2, 3, 4]);
    time.advance(100);
    expect([...responded.keys()]).toEqual([1, 2, 3, 4, 5, 6]);
  });

  it("starts sorted ranges again after the state was replaced", () => {
    const { responses, ask, found, time, put } = build();
    ask(1, newest);
    time.advance(2);
    responses.pause();
    time.advance(100);
    expect(found(1)).toBeUndefined();
    put("k99");
    responses.resume();
    time.advance(100);
    expect(found(1)).toEqual(["k99"]);
  });

  it("gives up a sorted range after the gateway has given up", () => {
    const { ask, found, time } = build();
    const { setTimer } = time;
    time.setTimer = (_delayMs, callback) => setTimer.call(time, 5000, callback);
    ask(1, newest);
    time.advance(20_000);
    expect(found(1)).toEqual(["internal"]);
  });
});
