import { copyBytes, VirtualTime } from "@quorate/base";
import type { Configuration, Entry, LogIndex, MemberId } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type AppliedPosition } from "@quorate/state-machine";
import { MemoryAnchorDisk } from "../../../libs/storage/testing/memory-anchor";
import { MemoryKeyValueStore, StorageWriteError, type LogStorage, SlottedAnchor } from "@quorate/storage";
import { MemoryLogDisk, MemoryLogStorage } from "../../../libs/storage/testing/memory-log-storage";
import { createLog } from "../../../libs/raft/testing/log-fixtures";
import { LogWriterActor } from "../../../services/raft-node/src/log/log-writer-actor";
import type { LogWriterReport } from "../../../services/raft-node/src/messages/log-writer-messages";
import { AnchorWriter } from "../../../services/raft-node/src/log/anchor-writer";
import { lookUpAnchor } from "../../../services/raft-node/src/log/log-end";
import { decideStart, type StartDecision } from "../../../services/raft-node/src/startup/start-up";
import { linesWith, RaftScene } from "./raft-scenario";

const [SELF, ...OTHERS] = [1n, 2n, 3n] as [MemberId, MemberId, MemberId];
const THREE: Configuration = { incoming: [SELF, ...OTHERS], outgoing: [], learners: [] };
const identity = {
  clusterId: 0xc1n,
  clusterName: "c",
  memberId: SELF,
  memberName: "n1",
  directoryId: "d",
};

/** A member's log and anchor on disks that keep only synced data, with its log writer. */
class LogBench {
  readonly disk = new MemoryLogDisk({ syncedKept: 10 });
  readonly anchorDisk = new MemoryAnchorDisk();
  readonly reports: (LogWriterReport | { readonly kind: "begun" })[] = [];
  #writes = 0;
  #actor: LogWriterActor;
  readonly #time = new VirtualTime();

  constructor() {
    const storage = MemoryLogStorage.create(this.disk, { identity, configuration: THREE });
    this.#actor = this.#begin(storage, undefined);
  }

  /** Writes entries, then lets time pass until the anchor has them too. */
  write(entries: readonly Entry[], truncateFrom?: number): void {
    const write = { entries, truncateFrom: truncateFrom as LogIndex | undefined, hardState: undefined };
    this.#actor.receive({ kind: "write", id: (this.#writes += 1), write });
    this.#actor.turnEnded();
    this.#time.advance(1000);
  }

  /** Cuts the power. A broken disk also loses some synced writes. */
  crash(rotten = 0): void {
    this.disk.crash(0);
    this.disk.loseSyncs(rotten);
  }

  /**
   * Starts the member with the data on its disks.
   *
   * @returns Its decision, and the end of its log.
   */
  restart(): StartDecision & { readonly last: number } {
    const log = MemoryLogStorage.open(this.disk);
    const anchor = lookUpAnchor(SlottedAnchor.open(this.anchorDisk), log);
    const position = { index: 0, term: 0 } as AppliedPosition; // nothing was applied
    const decision = decideStart("here", {
      start: log.start,
      anchor,
      position,
      membership: EMPTY_MEMBERSHIP,
    });
    this.#actor = this.#begin(log, decision.repairTarget);
    return { ...decision, last: log.last.at.index };
  }

  #begin(storage: LogStorage, promised: StartDecision["repairTarget"]): LogWriterActor {
    const clock = this.#time;
    const options = { lagMsMax: 100, lagEntriesMax: 1000, strict: false };
    const kept = SlottedAnchor.open(this.anchorDisk);
    const actor = new LogWriterActor(
      { compactionEntriesMax: 100, compactionPauseMs: 10 },
      {
        storage,
        anchor: new AnchorWriter(options, { anchor: kept, storage, clock }),
        reports: { tell: (report) => this.reports.push(report) },
        clock,
      },
    );
    const { hardState } = storage.start;
    actor.receive({
      kind: "begin",
      incarnation: storage.start.incarnation,
      hardState,
      repairTarget: promised,
    });
    return actor;
  }
}

const log = createLog([1, 1, 1, 1, 1]);

describe("the log on disk", () => {
  it("nats-server #7564: an entry that is reported as written survives a power loss without a further sync", () => {
    const bench = new LogBench();
    bench.write(log.slice(0, 3));
    expect(bench.reports.at(-1)).toEqual({ kind: "persisted", id: 1 });
    expect(bench.disk.unsyncedBatches).toBe(0);
    bench.crash();
    expect(bench.restart().last).toBe(3);
  });

  it("nats-server #3911: a failed write or truncation ends the member before it writes anything else", () => {
    const bench = new LogBench();
    bench.write(log.slice(0, 3));
    bench.disk.failWrites(false);
    const before = bench.reports.length;
    const replaced = createLog([1, 1, 2, 2]);
    expect(() => bench.write(replaced.slice(2, 3), 3)).toThrow(StorageWriteError);
    expect(() => bench.write(replaced.slice(3))).toThrow(StorageWriteError);
    expect(bench.reports.slice(before)).toEqual([]);
    bench.crash();
    expect(bench.restart().last).toBe(3);
  });

  it("nats-server #7549: an entry with a changed bit is an error, never other data or a shorter log", async () => {
    const bench = new LogBench();
    bench.write(log);
    bench.crash();
    {
      await using store = new MemoryKeyValueStore(bench.disk);
      using rows = store.scan("log", Uint8Array.of(0), undefined);
      const row = rows.next()!;
      const changed = Uint8Array.from(row.value);
      changed[changed.length - 1]! ^= 1;
      const batch = store.batch();
      batch.put("log", copyBytes(row.key), changed);
      batch.write({ sync: true });
    }
    const readAll = (): unknown => {
      const storage = MemoryLogStorage.open(bench.disk);
      return storage.read(1 as LogIndex, 5 as LogIndex, 1 << 20);
    };
    expect(readAll).toThrow(expect.objectContaining({ code: "storage-corruption" }));
  });

  it("nats-server #7587, etcd #10951: a member with a shortened log repairs it before it votes", () => {
    const bench = new LogBench();
    for (const entry of log) bench.write([entry]);
    bench.crash(2);
    const decision = bench.restart();
    expect(decision.last).toBeLessThan(5);
    expect(decision.repairTarget).toMatchObject({ at: { term: 1, index: 5 } });
  });

  it("nats-server #7587: a member remembers the shortened log at later starts until it is repaired", () => {
    const bench = new LogBench();
    for (const entry of log) bench.write([entry]);
    bench.crash(2);
    const { last } = bench.restart();
    for (const entry of log.slice(last, 4)) bench.write([entry]); // its leader has sent some of them
    bench.crash();
    expect(bench.restart()).toMatchObject({ last: 4, repairTarget: { at: { index: 5 } } });
    bench.write(log.slice(4));
    bench.crash();
    expect(bench.restart()).toMatchObject({ last: 5, repairTarget: undefined });
  });

  it("nats-server #7038: an emptied directory isn't treated as one of a new member", () => {
    const bench = new LogBench();
    bench.write(log);
    // The log is new, as after a change of the disk. The anchor has the member's promises.
    const empty = MemoryLogStorage.create(new MemoryLogDisk(), { identity, configuration: THREE });
    const anchor = lookUpAnchor(SlottedAnchor.open(bench.anchorDisk), empty);
    const position = { index: 0, term: 0 } as AppliedPosition;
    const decision = decideStart("here", {
      start: empty.start,
      anchor,
      position,
      membership: EMPTY_MEMBERSHIP,
    });
    expect(decision.repairTarget).toMatchObject({ at: { index: 5 } });
    // A log that once had an anchor is refused without it.
    const none = { record: undefined, corruptSlots: 0, inLog: undefined };
    const start = { ...empty.start, anchored: true };
    expect(() =>
      decideStart("here", { start, anchor: none, position, membership: EMPTY_MEMBERSHIP }),
    ).toThrow(/anchor/);
  });
});

describe("members whose disks have lost something", () => {
  it("nats-server #7038: a member that lost its log doesn't elect one without the acknowledged entries", () => {
    const scene = new RaftScene("add-nodes 3", "campaign n1", "stabilize", "crash n3");
    scene.play("propose n1 acknowledged", "stabilize n1 n2", "drop"); // held by n1 and n2
    expect(scene.status("n1")).toContain("commit=2");
    scene.play("crash n2", "lose n2 count=2", "restart n2", "crash n1", "restart n3");
    // n1 is gone. n3 and n2 are a majority, and neither has the entry any more.
    for (let times = 0; times < 4; times += 1) scene.play("tick n2 n3 count=15", "stabilize n2 n3");
    expect([scene.status("n2"), scene.status("n3")].filter((line) => line.includes(" leader "))).toEqual([]);
    // With n1 the cluster continues, and has the entry.
    scene.play("restart n1", "tick n1 count=10");
    for (let times = 0; times < 4; times += 1) scene.play("tick n1 count=5", "stabilize");
    expect(scene.status("n1")).toContain("leader");
    expect(linesWith(scene.play("raft-log n2 n3"), "2@1:acknowledged")).toHaveLength(2);
  });

  it("nats-server #7567: if only one member still has the end of the log, it leads and nothing is missing", () => {
    const scene = new RaftScene("add-nodes 3", "campaign n1", "stabilize", "propose n1 a b c", "stabilize");
    scene.play("crash n1", "crash n2", "crash n3", "lose n1 count=3", "lose n2 count=2");
    scene.play("restart n1", "restart n2", "restart n3");
    for (let times = 0; times < 6; times += 1) scene.play("tick n1 n2 n3 count=5", "stabilize");
    expect(scene.status("n3")).toContain("leader");
    expect(linesWith(scene.play("raft-log n1 n2 n3"), "2@1:a 3@1:b 4@1:c")).toHaveLength(3);
    expect(scene.status("n1")).not.toContain("repairs");
  });
});
