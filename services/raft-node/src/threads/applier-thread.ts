import { type ActorRef, systemClock, systemScheduler } from "@quorate/base";
import type { CacheBudget } from "@quorate/memory";
import type { LogIndex } from "@quorate/raft";
import { DatabaseReadLock } from "@quorate/storage-rocksdb";
import { ApplierActor, type ApplierOptions } from "../apply/applier-actor";
import { FileApplyCrashDetector } from "../apply/apply-crash-detector";
import { BackgroundPace } from "../disk/background-pace";
import { mayHaveAppliedUpTo } from "../apply/boot-marker";
import { FileHoldMarkerStore } from "../apply/hold-marker";
import { ThreadMeters } from "../meters/thread-meters";
import { openAppliedState, type StateMemory } from "../disk/open-applied-state";
import { SnapshotHandler } from "../snapshots/snapshot-handler";
import { APPLIER_CODECS } from "./applier-port";
import type { ApplierReport } from "../messages/applier-messages";
import { runThread } from "./thread-main";
import type { ChunkOptions } from "../snapshots/open-snapshot-views";

/** The start data of the applier thread. */
export interface ApplierThreadData {
  /** The member's data directory. */
  readonly directory: string;
  /**
   * The last index that was compacted out of the log. If a snapshot installation was interrupted, this index
   * decides whether that snapshot becomes the state.
   */
  readonly compacted: LogIndex;
  /** The last index of the log. */
  readonly logEnd: LogIndex;
  /** The memory settings of the state's database. */
  readonly memory: StateMemory;
  /** The memory budget of the cache of keys and values. */
  readonly cache: CacheBudget;
  /** Memory counts as full if the heap can grow by fewer than this many bytes. */
  readonly headroomBytesMin: number;
  /**
   * The shared memory of the `DatabaseReadLock`, through which the reader thread gets access to the state.
   */
  readonly share: SharedArrayBuffer;
  /** The shared memory in which this thread records its metrics. See {@link ThreadMeters.memory}. */
  readonly meters: SharedArrayBuffer;
  readonly options: Omit<ApplierOptions, "mayHaveAppliedUpTo"> & ChunkOptions;
}

void runThread(APPLIER_CODECS, async (data: ApplierThreadData, mainThread, gcScheduler) => {
  const reports: ActorRef<ApplierReport> = {
    tell: (report) => mainThread.tellAll(report.kind === "together" ? report.reports : [report]),
  };
  const { directory, compacted, logEnd, options, share: readLockMemory } = data;
  const readLock = new DatabaseReadLock(readLockMemory);
  // Ends the access of the reader thread before this thread ends, also after an error.
  process.on("exit", () => readLock.close());
  const state = await openAppliedState(directory, compacted, {
    readLock,
    ...data.memory,
  });
  const backgroundPace = new BackgroundPace(options.background, {
    clock: systemClock,
    scheduler: systemScheduler,
    isMemoryFull: () => gcScheduler !== undefined && gcScheduler.headroomBytes < data.headroomBytesMin,
  });
  const snapshots = new SnapshotHandler(options, {
    state,
    reports,
    clock: systemClock,
    background: backgroundPace,
  });
  const actor = new ApplierActor(
    { ...options, mayHaveAppliedUpTo: mayHaveAppliedUpTo(directory, logEnd) },
    {
      state,
      snapshots,
      holdMarkers: new FileHoldMarkerStore(directory),
      crashDetector: new FileApplyCrashDetector(directory, state.stateMachine.position.index),
      reports,
      clock: systemClock,
      background: backgroundPace,
      meters: new ThreadMeters(data.meters),
      written: () => gcScheduler?.check(),
      cacheHeadroom: gcScheduler && { ...data.cache, headroomBytes: () => gcScheduler.headroomBytes },
    },
  );
  return {
    actor,
    started: {
      position: state.stateMachine.position,
      membership: state.stateMachine.membership,
      condition: state.stateMachine.condition,
    },
    close: () => {
      actor[Symbol.dispose]();
      return state.storage[Symbol.asyncDispose]();
    },
  };
});
