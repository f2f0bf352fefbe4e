import { utf8, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber, withTraces } from "@quorate/protocol";
import type { Entry, LogIndex, MemberId, Term } from "@quorate/raft";
import { STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import {
  type MemoryDisk,
  MemoryKeyValueStore,
  StorageCorruptionError,
  type KeyValueStore,
} from "@quorate/storage";
import {
  MemorySnapshotStorage,
  MemoryStateDisks,
} from "../../../../libs/storage/testing/memory-snapshot-storage";
import {
  decodeFeedBatch,
  decodeHistoryResponse,
  decodeNodeResponse,
  encodeCommandBatch,
  encodeHistoryRequest,
  encodeReadRequest,
  type RawCommand,
} from "@quorate/wire";
import { RETAIN_IDLE_MS, RETAIN_MS_MAX } from "../watch-feed/retained-history";
import { AppliedState } from "../disk/applied-state";
import { SnapshotHandler } from "../snapshots/snapshot-handler";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";
import { MemoryHoldMarkerStore, NO_CRASHES } from "../../testing/applier-fakes";
import { BATCH_COST_MAX } from "./entry-applier";
import { BackgroundPace } from "../disk/background-pace";
import { ApplierActor } from "./applier-actor";

const TERM = 3 as Term;

function build(place = new MemoryStateDisks<StateColumn>(STATE_COLUMNS), crashes = NO_CRASHES, memory = {}) {
  const time = new VirtualTime();
  const state = new AppliedState({ storage: new MemorySnapshotStorage(place, 0 as LogIndex) });
  const reports: ApplierReport[] = [];
  const tell = (report: ApplierReport): void =>
    report.kind === "together" ? report.reports.forEach(tell) : void reports.push(report);
  const shared = {
    reports: { tell },
    clock: time,
    background: new BackgroundPace({ stepPauseMs: 10 }, { clock: time, scheduler: time }),
  };
  const snapshots = new SnapshotHandler({ chunkBytesMax: 100, windowChunks: 4 }, { state, ...shared });
  const actor = new ApplierActor(
    {
      clusterId: 0xcn,
      memberId: 0xa1n as MemberId,
      background: { rowsPerStep: 2, stepPauseMs: 10 },
      syncEntries: 100,
      syncBytes: 10_000,
      sliceBytesMax: 200,
      largeSliceBytesMax: 200,
      sliceRowsMax: 5,
      mayHaveAppliedUpTo: 0,
      firstResponseId: 1n,
      ...memory,
    },
    { state, snapshots, holdMarkers: new MemoryHoldMarkerStore(), crashDetector: crashes, ...shared },
  );
  return { actor, reports, time, place, state, disk: place.disk };
}

function put(key: string, value: string): RawCommand {
  return {
    kind: "put",
    bytes: etcdserverpb.PutRequest.encode({ key: utf8(key), value: utf8(value) }).finish(),
  };
}

function compact(revision: number, physical: boolean): RawCommand {
  return { kind: "compact", bytes: etcdserverpb.CompactionRequest.encode({ revision, physical }).finish() };
}

function entry(index: number, commands: readonly RawCommand[] | Uint8Array): Entry {
  const data = commands instanceof Uint8Array ? commands : encodeCommandBatch(commands);
  return { index: index as LogIndex, term: TERM, type: "command", chain: 0, data };
}

function apply(
  actor: ApplierActor,
  entries: readonly Entry[],
  indexes: readonly number[] = [],
  answerAs?: MemberId,
): void {
  const responded = indexes.map((index) => ({ index: index as LogIndex, answerAs }));
  actor.receive({ kind: "apply", raftTerm: TERM, entries, awaited: responded });
}

function read(actor: ApplierActor, id: number, minIndex: number, key: string): void {
  const bytes = etcdserverpb.RangeRequest.encode({ key: utf8(key) }).finish();
  const request = encodeReadRequest({ reads: [{ kind: "range", bytes }], serializable: false });
  actor.receive({ kind: "read", id, minIndex: minIndex as LogIndex, raftTerm: TERM, request });
}

function kinds(reports: readonly ApplierReport[]): string[] {
  return reports.map((report) => report.kind);
}

describe("ApplierActor", () => {
  it.each<[string, Entry["type"], readonly number[]]>([
    ["command", "command", [0x0a, 4, 0x72, 2, 1, 2]],
    ["membership change", "configuration", [0xfa, 0x07, 0]],
  ])("stops at a %s that only newer builds know, and writes nothing of the turn", (_what, type, bytes) => {
    const { actor, disk } = build();
    apply(actor, [entry(1, [put("a", "1")]), { ...entry(2, Uint8Array.from(bytes)), type }]);
    expect(() => actor.turnEnded()).toThrow(expect.objectContaining({ code: "unsupported-version" }));
    expect(disk.unsyncedBatches).toBe(0);
  });

  it("feeds the trace of each sampled write with its revision, also where nobody waits for the response", () => {
    const { actor, reports } = build();
    actor.receive({ kind: "feed", mode: "full" });
    const txn = (...keys: string[]): RawCommand => {
      const success = keys.map((key) => ({ requestPut: { key: utf8(key) } }));
      return { kind: "txn", bytes: etcdserverpb.TxnRequest.encode({ success }).finish() };
    };
    const traces = ["nothing", "put", "txn"].map((traceparent, at) => ({ position: at + 1, traceparent }));
    const sampled = withTraces(
      encodeCommandBatch([put("b", ""), txn(), put("c", ""), txn("d", "e")]),
      traces,
    );
    apply(actor, [entry(1, [put("a", "")]), entry(2, sampled)]);
    actor.turnEnded();
    const [batch] = reports.flatMap((report) =>
      report.kind === "feed" ? [decodeFeedBatch(report.batch!)] : [],
    );
    expect(batch?.events.map(({ key, main }) => `${key} ${batch.traces?.get(main) ?? "-"}`)).toEqual([
      "a -",
      "b -",
      "c put",
      "d txn",
      "e txn",
    ]);
  });

  it("applies the entries of a turn in one batch, and answers only the pending ones", () => {
    const { actor, reports, disk } = build();
    apply(actor, [entry(1, [put("a", "1")]), entry(2, [put("b", "2"), put("c", "3")])], [2]);
    apply(actor, [entry(3, [put("a", "4")])]);
    expect(reports).toEqual([]);
    actor.turnEnded();
    expect(kinds(reports)).toEqual(["answers", "applied"]);
    expect(disk.unsyncedBatches).toBe(1);
    const [responses, applied] = reports;
    expect(applied).toMatchObject({ position: { index: 3, term: 3, revision: 5 } });
    if (responses?.kind !== "answers") throw new Error("no answers");
    expect(responses.responses.map(({ index, term }) => [index, term])).toEqual([[2, 3]]);
    const response = decodeNodeResponse(responses.responses[0]!.bytes);
    if (response.kind !== "results") throw new Error("no results");
    const revisions = response.results.map((result) => {
      if (!result.ok) throw new Error("a put failed");
      return saturatingNumber(etcdserverpb.PutResponse.decode(result.bytes).header!.revision!);
    });
    expect(revisions).toEqual([3, 4]);
  });

  it("reads no large value for a write while earlier responses wait with theirs", () => {
    const { actor, reports, state } = build(undefined, undefined, { applyResponseBytes: 2_000_000 });
    const reading = (key: string): RawCommand => {
      const success = [{ requestRange: { key: utf8(key) } }, { requestPut: { key: utf8("other") } }];
      return { kind: "txn", bytes: etcdserverpb.TxnRequest.encode({ success }).finish() };
    };
    /** @returns The id of the response, if it is sent in parts. */
    const write = (...commands: RawCommand[]): bigint | undefined => {
      const index = state.stateMachine.position.index + 1;
      apply(actor, [entry(index, commands)], [index]);
      actor.turnEnded();
      const { responses } = reports.findLast((report) => report.kind === "answers")!;
      const response = decodeNodeResponse(responses[0]!.bytes);
      if (response.kind !== "results" || !response.results[0]?.ok) throw new Error("no results");
      return response.results[0].large;
    };
    write(put("large", "x".repeat(1_130_000)), put("medium", "x".repeat(100_000)), put("small", "x"));

    const unfetched = Array.from({ length: 7 }, () => write(reading("large"))!);
    expect(write(reading("medium"))).toBeDefined();
    expect(write(reading("small"))).toBeUndefined();

    actor.receive({ kind: "answer-parts", id: unfetched[0]!, wantedParts: undefined });
    expect(write(reading("medium"))).toBeUndefined();
  });

  it("reads no large value for a write whose gateway wants to fetch it later", () => {
    const { actor, reports } = build(undefined, undefined, { applyResponseBytes: 2_000_000 });
    const bytes = etcdserverpb.PutRequest.encode({
      key: utf8("k"),
      ignoreValue: true,
      prevKv: true,
    }).finish();
    apply(actor, [entry(1, [put("k", "x".repeat(100_000))])]);
    const isUnread = [false, true].map((leavesUnread, at) => {
      const entries = [entry(2 + at, [{ kind: "put", bytes }])];
      const responded = [{ index: entries[0]!.index, answerAs: undefined, leavesUnread }];
      actor.receive({ kind: "apply", raftTerm: entries[0]!.term, entries, awaited: responded });
      actor.turnEnded();
      return reports.findLast((report) => report.kind === "answers")!.responses[0]!.bytes.length < 1000;
    });
    expect(isUnread).toEqual([false, true]);
  });

  describe("with entries that cost more than one batch", () => {
    const success = Array.from({ length: 4 }, () => ({ requestRange: { key: utf8("large") } }));
    const reading: RawCommand = { kind: "txn", bytes: etcdserverpb.TxnRequest.encode({ success }).finish() };
    /** Entries 2 to 6 each read half of what a batch may hold. */
    const turn = (responded: readonly number[], failsAt?: number) => {
      const { actor, reports, state } = build();
      apply(actor, [entry(1, [put("large", "v".repeat(BATCH_COST_MAX.bytes / 8))])]);
      actor.turnEnded();
      reports.length = 0;
      const machine = state.stateMachine;
      const real = machine.apply.bind(machine);
      machine.apply = (entries, ...rest) => {
        if (entries[0]!.index === failsAt) throw new TypeError("planted");
        return real(entries, ...rest);
      };
      for (const indexes of [
        [2, 3, 4],
        [5, 6],
      ])
        apply(
          actor,
          indexes.map((index) => entry(index, [reading])),
          responded.filter((index) => indexes.includes(index)),
        );
      actor.turnEnded();
      return {
        ends: reports.flatMap((report) => (report.kind === "applied" ? report.position.index : [])),
        responses: reports.flatMap((report) =>
          report.kind === "answers" ? report.responses.map(({ index }) => index) : [],
        ),
      };
    };
    const all = [2, 3, 4, 5, 6];

    it("writes several batches, and answers each entry once", () => {
      expect(turn(all)).toEqual({ ends: [3, 5, 6], responses: all });
    });

    it("tries only the rest again after a later batch has failed", () => {
      expect(turn(all, 4)).toEqual({ ends: [3, 4, 5, 6], responses: all });
    });

    it("reads nothing for responses that nobody waits for", () => {
      expect(turn([4])).toEqual({ ends: [6], responses: [4] });
    });
  });

  describe("after a batch and a compaction", () => {
    /**
     * @param neededFrom What the fan-out of this process has told. Without it, the batch is too large for the
     *   feed.
     */
    const start = (neededFrom?: number) => {
      const { actor, reports, time, state } = build();
      const need = (from: number | undefined): void =>
        actor.receive({ kind: "keep-history", from: from as Revision | undefined });
      need(neededFrom);
      actor.receive({ kind: "feed", mode: "full" });
      const large = put("large", "v".repeat(neededFrom === undefined ? 5 << 20 : 1));
      apply(actor, [entry(1, [large, put("large", ""), put("b", ""), compact(4, false)])]);
      actor.turnEnded();
      const history = (wasSynced: boolean): string | undefined => {
        const query = {
          from: { main: 3 as Revision, sub: 0 },
          bytesMax: 1000,
          withPrevious: false,
        };
        const request = encodeHistoryRequest({ ...query, ...(wasSynced && { wasSynced }) });
        actor.receive({ kind: "history", id: 1, request });
        actor.turnEnded();
        const report = reports.at(-1);
        if (report?.kind !== "history-answer") return undefined;
        const response = decodeHistoryResponse(report.bytes);
        return response.kind === "events" ? response.events.map(({ key }) => key).join() : response.kind;
      };
      return { reports, time, history, need, machine: state.stateMachine };
    };

    it("tells the changed keys of a large batch, and keeps the events only for watchers that were synced", () => {
      const { reports, time, history, machine } = start();
      const fed = reports.flatMap((report) => (report.kind === "feed" ? decodeFeedBatch(report.batch!) : []));
      expect(fed).toMatchObject([{ bare: true, changedPrefixes: [Buffer.from("large"), Buffer.from("b")] }]);
      time.advance(RETAIN_IDLE_MS - 1);
      expect([history(false), history(true)]).toEqual(["compacted", "large,b"]);
      time.advance(RETAIN_IDLE_MS + 100);
      expect([history(true), machine.physicallyCompacted]).toEqual(["compacted", 4]);
    });

    it.each([4, undefined])(
      "keeps the events until the fan-out of its process needs them from %s",
      (from) => {
        const { time, history, need, machine } = start(-1);
        time.advance(RETAIN_MS_MAX / 2);
        expect([history(false), history(true)]).toEqual(["compacted", "large,b"]);
        need(from);
        time.advance(100);
        expect([history(true), machine.physicallyCompacted]).toEqual(["compacted", 4]);
      },
    );

    it.each([
      ["a watcher goes on reading", undefined],
      ["the fan-out of its process stays behind", -1],
    ])("compacts in the end, even if %s", (_, neededFrom) => {
      const { time, history, machine } = start(neededFrom);
      for (let passed = 0; passed < RETAIN_MS_MAX; passed += 1000) {
        expect(history(true)).toBe("large,b");
        time.advance(1000);
      }
      time.advance(100);
      expect([history(true), machine.physicallyCompacted]).toEqual(["compacted", 4]);
    });
  });

  it("reports entries as durable only once they survive a power loss", () => {
    const { actor, reports, disk } = build();
    const count = 100; // a sync is due
    apply(
      actor,
      Array.from({ length: count }, (_, at) => entry(at + 1, [put("a", `${at}`)])),
    );
    actor.turnEnded();
    expect(reports.at(-1)).toEqual({ kind: "applied-durably", index: count });
    expect(disk.unsyncedBatches).toBe(0);
  });

  it("lets a read wait until its index is applied", () => {
    const { actor, reports } = build();
    read(actor, 7, 2, "a");
    apply(actor, [entry(1, [put("a", "old")])]);
    actor.turnEnded();
    expect(kinds(reports)).toEqual(["applied"]);
    apply(actor, [entry(2, [put("a", "new")])]);
    actor.turnEnded();
    const result = reports.at(-1);
    if (result?.kind !== "read-answer") throw new Error("no result");
    const response = decodeNodeResponse(result.bytes);
    if (response.kind !== "results" || !response.results[0]?.ok) throw new Error("no results");
    expect(result.id).toBe(7);
    expect(etcdserverpb.RangeResponse.decode(response.results[0].bytes).kvs[0]?.value).toEqual(
      Buffer.from("new"),
    );
  });

  it("puts the member id that each gateway expects into its responses", () => {
    const { actor, reports } = build();
    apply(actor, [entry(1, [put("a", "1")])], [1], 7n as MemberId);
    apply(actor, [entry(2, [put("a", "2")])], [2]);
    actor.turnEnded();
    const [responses] = reports;
    if (responses?.kind !== "answers") throw new Error("no answers");
    const named = responses.responses.map(({ bytes: response }) => {
      const decoded = decodeNodeResponse(response);
      if (decoded.kind !== "results" || !decoded.results[0]?.ok) throw new Error("no results");
      return etcdserverpb.PutResponse.decode(decoded.results[0].bytes).header?.memberId;
    });
    expect(named.map(String)).toEqual(["7", String(0xa1)]);
    const bytes = etcdserverpb.RangeRequest.encode({ key: utf8("a") }).finish();
    const request = encodeReadRequest({
      reads: [{ kind: "range", bytes }],
      serializable: true,
      answerAs: 8n as MemberId,
    });
    actor.receive({ kind: "read", id: 1, minIndex: 0 as LogIndex, raftTerm: TERM, request });
    actor.turnEnded();
    const result = reports.at(-1);
    if (result?.kind !== "read-answer") throw new Error("no result");
    const response = decodeNodeResponse(result.bytes);
    if (response.kind !== "results" || !response.results[0]?.ok) throw new Error("no results");
    const { header } = etcdserverpb.RangeResponse.decode(response.results[0].bytes);
    expect(String(header?.memberId)).toBe("8");
  });

  it("skips an entry that can't be decoded, without effect and without results", () => {
    const { actor, reports } = build();
    apply(actor, [entry(1, Uint8Array.of(0xff))], [1]);
    actor.turnEnded();
    const [responses, applied] = reports;
    expect(applied).toMatchObject({ position: { index: 1, revision: 1 } });
    if (responses?.kind !== "answers") throw new Error("no answers");
    expect(decodeNodeResponse(responses.responses[0]!.bytes)).toEqual({ kind: "results", results: [] });
  });

  it("answers a physical compaction at once too, so that other writes in the batch do not wait", () => {
    const { actor, reports } = build();
    apply(
      actor,
      [entry(1, [put("a", "1"), put("a", "2")]), entry(2, [compact(3, true), put("b", "3")])],
      [2],
    );
    actor.turnEnded();
    expect(kinds(reports)).toEqual(["answers", "applied"]);
  });

  it("reports the stored bytes after each step of compaction", () => {
    const { actor, reports, time } = build();
    apply(
      actor,
      [1, 2, 3, 4, 5, 6].map((index) => entry(index, [put("a", `${index}`)])),
    );
    apply(actor, [entry(7, [compact(6, false)])]);
    actor.turnEnded();
    time.advance(200);
    const sizes = reports.flatMap((report) => ("condition" in report ? [report.condition.storedBytes] : []));
    expect(sizes.length).toBeGreaterThan(2);
    expect(sizes).toEqual([...sizes].sort((a, b) => b - a));
    expect(sizes.at(-1)).toBeLessThan(sizes[0]!);
  });

  it("answers a logical compaction at once, and goes on with an interrupted one after a restart", () => {
    const first = build();
    apply(
      first.actor,
      [1, 2, 3, 4, 5, 6].map((index) => entry(index, [put("a", `${index}`)])),
    );
    apply(first.actor, [entry(7, [compact(6, false)])], [7]);
    first.actor.turnEnded();
    expect(kinds(first.reports)).toEqual(["answers", "applied"]);
    first.disk.crash(first.disk.unsyncedBatches);
    const rows = (): number => [...countRows(first.disk)].length;
    const before = rows();
    const second = build(first.place);
    second.time.advance(500);
    second.disk.crash(second.disk.unsyncedBatches);
    expect(rows()).toBeLessThan(before);
  });
});

describe("an entry that has ended earlier processes", () => {
  it("is not tried again: the member is held there, and reports all of its requests", () => {
    const deadly = {
      isSingleStepping: true,
      recordAttemptAndCheckCrashLoop: (index: number) => index === 2,
      recordSurvival: () => undefined,
    };
    const { actor, reports } = build(undefined, deadly);
    apply(actor, [
      entry(1, [put("a", "1")]),
      entry(2, [put("b", "2"), put("c", "3")]),
      entry(3, [put("d", "4")]),
    ]);
    actor.turnEnded();
    expect(kinds(reports)).toEqual(["applied", "apply-failed", "apply-held"]);
    expect(reports[0]).toMatchObject({ position: { index: 1 } });
    expect(reports.at(-1)).toMatchObject({ index: 2, report: { failing: [0, 1] }, readUpTo: 3 });
  });
});

describe("an exception while one answer is made", () => {
  /** From now on reading a row of `column` throws. */
  function breakReads(store: { readonly store: KeyValueStore<StateColumn> }, column: StateColumn): void {
    const { scan, getMany, get } = store.store;
    const broken = (given: StateColumn): void => {
      if (given === column) throw new TypeError("planted");
    };
    Object.assign(store.store, {
      scan: (...args: Parameters<typeof scan>) => (broken(args[0]), scan.apply(store.store, args)),
      getMany: (...args: Parameters<typeof getMany>) => (broken(args[0]), getMany.apply(store.store, args)),
      get: (...args: Parameters<typeof get>) => (broken(args[0]), get.apply(store.store, args)),
    });
  }

  const whatFailed = (reports: readonly ApplierReport[]): string[] =>
    reports.flatMap((report) => (report.kind === "answer-failed" ? [report.what] : []));

  it("ends only that answer: a range", () => {
    const { actor, reports, state } = build();
    apply(actor, [entry(1, [put("a", "1")])]);
    actor.turnEnded();
    breakReads(state, "latest");
    read(actor, 7, 1, "not cached");
    actor.turnEnded();
    const result = reports.at(-1);
    if (result?.kind !== "read-answer") throw new Error("no result");
    expect(decodeNodeResponse(result.bytes)).toMatchObject({
      results: [
        { ok: false, failure: { code: "internal", detail: "the answer could not be made: planted" } },
      ],
    });
    expect(whatFailed(reports)).toEqual(["a range"]);
  });

  it.each<[string, ApplierMessage]>([
    ["a backup", { kind: "backup-read", id: 1, transfer: 1, sequence: 0, since: 0 }],
    ["a snapshot", { kind: "snapshot-open", to: 2n as MemberId, transfer: 1 }],
    ["a hash", { kind: "maintenance", id: 1, raftTerm: TERM, query: { kind: "hash" }, timeoutMs: 60_000 }],
  ])("ends only that answer, and the next entries are applied: %s", (what, message) => {
    const { actor, reports, time, state } = build();
    apply(actor, [entry(1, [put("a", "1")])]);
    actor.turnEnded();
    breakReads(state, "event");
    actor.receive(message);
    actor.turnEnded();
    time.advance(1000);
    expect(whatFailed(reports)).toEqual([what]);
    apply(actor, [entry(2, [put("a", "2")])]);
    actor.turnEnded();
    expect(reports.at(-1)).toMatchObject({ kind: "applied", position: { index: 2 } });
  });

  it("still ends the process if stored data are corrupt", () => {
    const { actor, state } = build();
    apply(actor, [entry(1, [put("a", "1")])]);
    actor.turnEnded();
    const corrupt = (): never => {
      throw new StorageCorruptionError("a block does not match its checksum");
    };
    Object.assign(state.store, { get: corrupt, getMany: corrupt });
    read(actor, 7, 1, "not cached");
    expect(() => actor.turnEnded()).toThrow(StorageCorruptionError);
  });
});

function* countRows(disk: MemoryDisk<StateColumn>): Generator<Uint8Array> {
  const store = new MemoryKeyValueStore<StateColumn>(disk);
  using rows = store.scan("history", new Uint8Array(0), undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next()) yield row.key;
  disk.crash(disk.unsyncedBatches); // releases the lock of the database
}
