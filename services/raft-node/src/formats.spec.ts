import { utf8, VirtualTime } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import type { LogIndex, MemberId } from "@quorate/raft";
import {
  FULL_BACKUP_COLUMNS,
  INCREMENTAL_BACKUP_COLUMNS,
  SNAPSHOT_COLUMNS,
  STATE_COLUMNS,
  STATE_FORMAT,
  StateMachine,
  type StateBatch,
  type StateColumn,
} from "@quorate/state-machine";
import { MemoryKeyValueStore } from "@quorate/storage";
import {
  MemorySnapshotStorage,
  MemoryStateDisks,
} from "../../../libs/storage/testing/memory-snapshot-storage";
import { decodeSnapshotChunk, decodeSnapshotRows } from "@quorate/wire";
import { FORMATS } from "./formats";
import { AppliedState } from "./disk/applied-state";
import { SnapshotHandler } from "./snapshots/snapshot-handler";

type Store = MemoryKeyValueStore<StateColumn>;

describe("the formats of this build", () => {
  // Before you change a number: read the comment at FORMATS, keep reading the older format, add it to
  // docs/reference/formats.md, and pack data of the last release with
  // tests/upgrades/data-and-members/make-data.ts.
  it("are these", () => {
    expect(FORMATS).toEqual({
      log: 2,
      state: 4,
      unfinishedState: 1001,
      membership: 3,
      anchor: 1,
      snapshot: 1,
      peers: 2,
      lifecycle: 2,
      prepared: 1,
      staleMark: 1,
      keepRevisions: 1,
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

describe("the format of a state", () => {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  const request = { key: utf8("k"), value: utf8("v"), lease: 0n as LeaseId, ...flags };
  const compact = { kind: "compact", request: { revision: 2 as Revision, physical: false } } as const;

  function write(store: Store, change: (machine: StateMachine, batch: StateBatch) => unknown): void {
    const batch = store.batch();
    change(new StateMachine({}, { view: store }), batch);
    batch.write({ sync: true });
  }

  function storeOf(format: number): Store {
    const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
    const entry = { index: 1, term: 1, commands: [{ kind: "put", request } as const, compact] };
    write(store, (machine, batch) => machine.apply([entry], batch));
    write(store, (_machine, batch) => batch.put("meta", utf8("format"), new Uint8Array(8).with(7, format)));
    return store;
  }

  it.each<[string, Parameters<typeof write>[1]]>([
    ["an entry", (machine, batch) => machine.apply([{ index: 2, term: 1, commands: [] }], batch)],
    ["a compaction", (machine, batch) => machine.compactStep(batch, 1)],
    ["its position", (machine, batch) => machine.storePosition(batch)],
  ])("rises to the newest one with %s, also under the first cluster version", (_what, change) => {
    const store = storeOf(1);
    write(store, change);
    expect(store.get("meta", utf8("format"))!.at(-1)).toBe(STATE_FORMAT);
  });

  it("is refused if it is newer", () => {
    const store = storeOf(STATE_FORMAT + 1);
    expect(() => new StateMachine({}, { view: store })).toThrow(
      expect.objectContaining({ code: "unsupported-version" }),
    );
  });
});

describe("the data that a member sends", () => {
  const time = new VirtualTime();
  const storage = new MemorySnapshotStorage(new MemoryStateDisks<StateColumn>(STATE_COLUMNS), 0 as LogIndex);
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
