import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { NO_LEASE } from "@quorate/mvcc";
import { etcdserverpb, withOfferRequest } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { STATE_COLUMNS, StateMachine, type StateColumn, type StateView } from "@quorate/state-machine";
import { MemoryDisk, MemoryKeyValueStore } from "@quorate/storage";
import { decodeNodeResponse, encodeReadRequest, type RawRead } from "@quorate/wire";
import { ReaderActor, type ReaderReport } from "./reader-actor";

const TERM = 3 as Term;
const all: RawRead = {
  kind: "slice",
  bytes: etcdserverpb.RangeRequest.encode({ key: utf8("a"), rangeEnd: utf8("z") }).finish(),
};

/** A store that has applied `index` entries. Each entry puts a key of its own. */
function build() {
  const store = new MemoryKeyValueStore<StateColumn>(new MemoryDisk<StateColumn>(STATE_COLUMNS));
  const stateMachine = new StateMachine({}, { view: store });
  const reports: ReaderReport[] = [];
  /** Called before each scan, to simulate the work of another thread. */
  let meanwhile: () => void = () => undefined;
  let isOpen = true;
  const view: StateView = {
    get: (column, key) => store.get(column, key),
    getMany: (column, keys) => store.getMany(column, keys),
    scan: (column, from, to, options) => {
      meanwhile();
      return store.scan(column, from, to, options);
    },
  };
  const actor = new ReaderActor(
    {
      clusterId: 1n,
      memberId: 2n as MemberId,
      sliceBytesMax: 1e6,
      largeSliceBytesMax: 1e6,
      sliceRowsMax: 100,
    },
    {
      read: (work) => (isOpen ? work(view) : undefined),
      reports: { tell: (report) => void reports.push(report) },
      clock: new VirtualTime(),
    },
  );
  return {
    put(key: string): void {
      const batch = store.batch();
      const flags = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
      const request = { key: utf8(key), value: utf8("v"), ...flags };
      const index = stateMachine.position.index + 1;
      stateMachine.apply([{ index, term: TERM, commands: [{ kind: "put", request }] }], batch);
      batch.write({ sync: false });
    },
    during: (task: () => void) => void (meanwhile = task),
    close: () => void (isOpen = false),
    /** The keys and the revision that a read found. `undefined` if the reader left it to the applier. */
    ask(read: RawRead, minIndex = 0): string | undefined {
      const request = encodeReadRequest({ reads: [read], serializable: true });
      actor.receive({ kind: "read", id: 1, minIndex: minIndex as LogIndex, raftTerm: TERM, request });
      const report = reports.shift();
      const response = report && decodeNodeResponse(report.bytes);
      const result = response?.kind === "results" ? response.results[0] : undefined;
      if (result?.ok !== true) return undefined;
      const { kvs, header } = etcdserverpb.RangeResponse.decode(result.bytes);
      return `${(kvs ?? []).map(({ key }) => decodeUtf8(key!)).join("")} at ${String(header!.revision)}`;
    },
  };
}

describe("ReaderActor", () => {
  it("answers from the applied state", () => {
    const { ask, put } = build();
    put("a");
    expect(ask(all)).toBe("a at 2");
    put("b");
    expect(ask(all)).toBe("ab at 3");
  });

  it("leaves a read to the applier if it needs entries that are not applied yet", () => {
    const { ask, put } = build();
    put("a");
    expect(ask(all, 1)).toBe("a at 2");
    expect(ask(all, 2)).toBeUndefined();
  });

  it("leaves a request for jobs to the applier, which knows what it has offered to other workers", () => {
    const { ask, put } = build();
    put("a");
    const offer = { worker: "w", fromFront: false, withoutValue: "", isLeaving: false };
    expect(ask({ ...all, bytes: withOfferRequest(all.bytes, offer) })).toBeUndefined();
  });

  it("reads again if an entry is applied meanwhile, and gives up after several attempts", () => {
    const { ask, put, during } = build();
    put("a");
    let writes = 1;
    during(() => {
      if (writes-- > 0) put("b");
    });
    expect(ask(all)).toBe("ab at 3");
    during(() => put("c"));
    expect(ask(all)).toBeUndefined();
  });

  it("leaves all reads to the applier while the state is closed, and always leaves it reads without a budget", () => {
    const { ask, put, close } = build();
    put("a");
    expect(ask({ ...all, kind: "range" })).toBeUndefined();
    close();
    expect(ask(all)).toBeUndefined();
  });
});
