import { randomInteger, type Prng } from "@quorate/base";
import type { EntryId, LogIndex } from "@quorate/raft";
import { STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { MemoryDisk, type LogStorage, SlottedAnchor } from "@quorate/storage";
import { MemoryLogDisk, MemoryLogStorage } from "../../libs/storage/testing/memory-log-storage";
import { MemorySnapshotStorage, MemoryStateDisks } from "../../libs/storage/testing/memory-snapshot-storage";
import type { Boundary, Disk } from "./schedule";
import { MemoryHoldMarkerStore } from "../../services/raft-node/testing/applier-fakes";
import type { SimulatedMemberOptions } from "./simulated-member-options";
import { CrashingAnchorDisk } from "./crashing-anchor-disk";

/** The maximum number of synced log writes that a corrupt disk may lose. */
const LOSSES_MAX = 20;
/** The writes that create a log. They are never lost. */
const BOOTSTRAP_SYNCS = 4;

/**
 * The disks of a member's host. They outlive its processes, and lose data in power failures, by corruption
 * and when they are full.
 */
export class SimulatedDisks {
  readonly #log = new MemoryLogDisk({ syncedKept: LOSSES_MAX });
  readonly #state = new MemoryStateDisks<StateColumn>(STATE_COLUMNS);
  readonly #anchor: CrashingAnchorDisk;
  readonly holdMarks = new MemoryHoldMarkerStore();
  /** The highest index that a process may have applied, even if the state has lost it. */
  mayHaveAppliedUpTo = 0;
  #created = false;
  #isFull = false;

  constructor(
    private readonly options: Pick<
      SimulatedMemberOptions,
      "memberId" | "name" | "configuration" | "cacheBytesMax"
    >,
    private readonly dependencies: {
      readonly prng: Prng;
      /** Throws if the process must end at this point. */
      readonly cross: (boundary: Boundary) => void;
    },
  ) {
    this.#anchor = new CrashingAnchorDisk(dependencies.cross);
  }

  /** True if a process has ever used the disks. */
  get created(): boolean {
    return this.#created;
  }

  /**
   * Creates the log if there is none.
   *
   * @param clusterId `undefined`: opens the log of any cluster.
   */
  openLog(clusterId: bigint | undefined): LogStorage {
    const { memberId, name, configuration, cacheBytesMax } = this.options;
    const options = { tailBytesMax: cacheBytesMax };
    if (clusterId === undefined) return MemoryLogStorage.open(this.#log, undefined, options);
    if (this.#created) return MemoryLogStorage.open(this.#log, { clusterId, memberId }, options);
    this.#created = true;
    const identity = { clusterId, clusterName: "sim", memberId, memberName: name, directoryId: name };
    return MemoryLogStorage.create(this.#log, { identity, configuration }, options);
  }

  /** @param compacted The last compacted index of the log. */
  openState(compacted: LogIndex): MemorySnapshotStorage<StateColumn> {
    return new MemorySnapshotStorage(this.#state, compacted);
  }

  /** Opens a copy of the log and of the state. Only while it is down. */
  openCopy(): { readonly log: LogStorage; readonly storage: MemorySnapshotStorage<StateColumn> } {
    const log = MemoryLogStorage.open(copyRowsInto(new MemoryLogDisk(), this.#log));
    const { index } = log.start.compacted;
    const { disk, sealed } = this.#state;
    const stateCopy = new MemoryStateDisks<StateColumn>(STATE_COLUMNS);
    copyRowsInto(stateCopy.disk, sealed?.index === index ? sealed.disk : disk);
    return { log, storage: new MemorySnapshotStorage(stateCopy, index) };
  }

  openAnchor(): SlottedAnchor {
    return SlottedAnchor.open(this.#anchor);
  }

  /** The end of the log according to the anchor. */
  get anchored(): EntryId {
    return this.openAnchor().recordAtOpen!.last;
  }

  /** Applies the effects of a killed process. With `powerLoss`, some unsynced data are lost. */
  crash(powerLoss: boolean): void {
    const { prng } = this.dependencies;
    // The log syncs every batch. So only a batch with a failed sync may or may not be on the disk.
    const unsyncedLog = this.#log.unsyncedBatches;
    this.#log.crash(unsyncedLog === 0 ? 0 : randomInteger(prng, 0, unsyncedLog));
    const { disk } = this.#state;
    const unsynced = disk.unsyncedBatches;
    disk.crash(powerLoss ? randomInteger(prng, 0, unsynced) : unsynced);
    if (powerLoss) this.mayHaveAppliedUpTo = this.#log.end.index;
  }

  /** Applies the effects of a process that ended normally. */
  settle(): void {
    this.#log.crash(this.#log.unsyncedBatches);
    this.#state.disk.crash(this.#state.disk.unsyncedBatches);
  }

  /** The log as a crash would leave it. */
  get log(): Pick<MemoryLogDisk, "end" | "hardState" | "hasEntry"> {
    return this.#log;
  }

  loseState(): void {
    this.mayHaveAppliedUpTo = this.#log.end.index;
    this.#state.disk = new MemoryDisk(STATE_COLUMNS);
  }

  /** Loses up to `syncs` of the newest synced log writes. */
  loseSyncedLogWrites(syncs: number): void {
    this.#log.loseSyncs(Math.max(0, Math.min(syncs, this.#log.syncedKept - BOOTSTRAP_SYNCS)));
  }

  /**
   * Loses one copy of the anchor.
   *
   * @returns False if there is no other copy.
   */
  loseAnchorSlot(slot: number): boolean {
    return this.#anchor.loseSlot(slot);
  }

  /** All writes to `disk` fail from now on. The next one ends the process. */
  failWrites(disk: Disk, firstReaches: boolean): void {
    (disk === "log" ? this.#log : this.#state.disk).failWrites(firstReaches);
  }

  /** Ends write failures that no write has met yet. */
  mend(): void {
    this.#log.stopFailing();
    this.#state.disk.stopFailing();
  }

  /** Both disks refuse all writes until `free`, also from new processes. */
  fill(): void {
    this.#isFull = true;
    this.refuseIfFull();
  }

  free(): void {
    this.#isFull = false;
    this.mend();
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Is called by a new process, to make the writes of a full disk fail again. The previous process has used
   * up the earlier failures.
   */
  refuseIfFull(): void {
    if (!this.#isFull) return;
    this.failWrites("log", false);
    this.failWrites("state", false);
  }
}

function copyRowsInto<Column extends string, Copy extends MemoryDisk<Column>>(
  copy: Copy,
  original: MemoryDisk<Column>,
): Copy {
  for (const column of original.columns) copy.tree(column).setPairs(original.tree(column).toArray());
  return copy;
}
