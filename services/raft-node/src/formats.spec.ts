import { EMPTY_BYTES, utf8, VirtualTime } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import type { LogIndex, MemberId } from "@quorate/raft";
import {
  FULL_BACKUP_COLUMNS,
  INCREMENTAL_BACKUP_COLUMNS,
  SNAPSHOT_COLUMNS,
  STATE_COLUMNS,
  STATE_FORMAT,
  STATE_FORMATS,
  StateMachine,
  type StateBatch,
  type StateColumn,
  type StateMachineOptions,
} from "@quorate/state-machine";
import { LOG_COLUMNS, LOG_FORMAT, MemoryKeyValueStore, type MemoryDisk } from "@quorate/storage";
import { MemoryLogDisk, MemoryLogStorage } from "../../../libs/storage/testing/memory-log-storage";
import {
  MemorySnapshotStorage,
  MemoryStatePlace,
} from "../../../libs/storage/testing/memory-snapshot-storage";
import { decodeSnapshotChunk, decodeSnapshotRows } from "@quorate/wire";
import { FORMATS } from "./formats";
import { AppliedState } from "./disk/applied-state";
import { SnapshotHandler } from "./snapshots/snapshot-handler";

describe("the formats of this build", () => {
  // Before you change a number: read the comment at FORMATS, keep reading the older format, add it to docs/reference/formats.md, and pack data
  // of the last release with tests/upgrade/make-data.ts.
  it("are these", () => {
    expect(FORMATS).toEqual({
      log: 2,
      state: 4,
      unfinishedState: 1001,
      anchor: 1,
      snapshot: 1,
      peers: 2,
      lifecycle: 1,
      founding: 1,
      admission: 1,
      prepared: 1,
      recovery: 1,
      timeline: 1,
      witness: 1,
      witnessNote: 1,
      succession: 1,
      sources: 1,
      expectedVoters: 1,
      logTimes: 1,
      clusterVersion: 12,
    });
  });
});

describe("a store of this build after a write by a build with a later format", () => {
  const unsupported = expect.objectContaining({ code: "unsupported-version" });

  it("is a log that this build refuses without a change", () => {
    const disk = new MemoryLogDisk();
    const identity = {
      clusterId: 1n,
      clusterName: "c",
      memberId: 1n as MemberId,
      memberName: "m",
      directoryId: "d",
    };
    const configuration = { incoming: [1n as MemberId], outgoing: [], learners: [] };
    void MemoryLogStorage.create(disk, { identity, configuration })[Symbol.asyncDispose]();
    const later = MemoryLogStorage.open(disk, undefined, { formatMax: LOG_FORMAT + 1 });
    later.raiseFormat();
    void later[Symbol.asyncDispose]();
    const before = rowsOf(disk, LOG_COLUMNS);

    expect(() => MemoryLogStorage.open(disk)).toThrow(unsupported);
    expect(rowsOf(disk, LOG_COLUMNS)).toEqual(before);
    expect(MemoryLogStorage.open(disk, undefined, { formatMax: LOG_FORMAT + 1 }).start.identity).toEqual(
      identity,
    );
  });

  it.each<[string, (machine: StateMachine, batch: StateBatch) => void]>([
    ["an entry", (machine, batch) => void machine.apply([{ index: 3, term: 1, commands: [] }], batch)],
    ["a compaction", (machine, batch) => void machine.compactStep(batch, 1)],
    ["its position", (machine, batch) => machine.storePosition(batch)],
  ])("is a state that this build refuses, also if only %s was written", (_what, write) => {
    const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
    const writeWith = (options: StateMachineOptions, change: typeof write): void => {
      const batch = store.batch();
      change(new StateMachine(options, { view: store }), batch);
      batch.write({ sync: true });
    };
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const request = { key: utf8("k"), value: utf8("v"), lease: 0n as LeaseId, ...flags };
    const put = { kind: "put", request } as const;
    const compact = { kind: "compact", request: { revision: 2 as Revision, physical: false } } as const;
    writeWith({}, (machine, batch) => {
      machine.apply(
        [
          { index: 1, term: 1, commands: [put] },
          { index: 2, term: 1, commands: [compact] },
        ],
        batch,
      );
    });
    expect(new StateMachine({}, { view: store }).position.index).toBe(2);

    writeWith({ formats: new Map([...STATE_FORMATS, [STATE_FORMAT + 1, 1]]) }, write);

    expect(() => new StateMachine({}, { view: store })).toThrow(unsupported);
  });
});

function rowsOf<Column extends string>(disk: MemoryDisk<Column>, columns: readonly Column[]): string[] {
  const store = new MemoryKeyValueStore<Column>(disk);
  const found: string[] = [];
  for (const column of columns) {
    using rows = store.scan(column, EMPTY_BYTES, undefined);
    for (let row = rows.next(); row !== undefined; row = rows.next())
      found.push(
        `${column} ${Buffer.from(row.key).toString("hex")} ${Buffer.from(row.value).toString("hex")}`,
      );
  }
  void store[Symbol.asyncDispose]();
  return found;
}

describe("the data that a member sends", () => {
  const time = new VirtualTime();
  const storage = new MemorySnapshotStorage(new MemoryStatePlace<StateColumn>(STATE_COLUMNS), 0 as LogIndex);
  const sent: Uint8Array[] = [];
  const lane = new SnapshotHandler(
    { chunkBytesMax: 1000, windowChunks: 1 },
    {
      state: new AppliedState({ storage }),
      reports: { tell: (report) => void ("chunk" in report && report.chunk && sent.push(report.chunk)) },
      clock: time,
    },
  );
  const columnsSent = (): string[] => {
    const chunk = decodeSnapshotChunk(sent.pop()!);
    if (chunk === "gone") throw new Error("the member sent nothing");
    return decodeSnapshotRows(chunk.rows).map(({ column }) => column);
  };

  it.each([
    ["a full backup", 0, FULL_BACKUP_COLUMNS],
    ["an incremental backup", 1, INCREMENTAL_BACKUP_COLUMNS],
  ])("has every column of %s", (_kind, since, columns) => {
    lane.receive({ kind: "backup-read", id: 1, transfer: since, sequence: 0, since }, () => undefined);
    expect(columnsSent()).toEqual(columns);
  });

  it("has every column of a snapshot", () => {
    const to = 2n as MemberId;
    lane.receive({ kind: "snapshot-open", to, transfer: 3 }, () => undefined);
    lane.receive({ kind: "snapshot-read", id: 2, to, transfer: 3, sequence: 0 }, () => undefined);
    expect(columnsSent()).toEqual(SNAPSHOT_COLUMNS);
  });
});
