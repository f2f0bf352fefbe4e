import { randomInt } from "node:crypto";
import { join } from "node:path";
import type { ResourceLimits } from "node:worker_threads";
import { memoryBudget, type MemoryBudget } from "@quorate/memory";
import type { AppliedPosition, Membership, StoreCondition } from "@quorate/state-machine";
import { recycleOnRelease } from "@quorate/base";
import type { LogStart } from "@quorate/storage";
import type { DatabaseReadLock } from "@quorate/storage-rocksdb";
import type { Logger } from "@quorate/telemetry";
import { REUSED_BYTES_MIN } from "../responses/response-buffer-pool";
import type { ReaderMessage, ReaderReport } from "../responses/reader-actor";
import { BACKGROUND_WORK_DEFAULTS } from "../apply/background-work";
import type { LogWriterBegun, LogWriterMessage, LogWriterReport } from "../messages/log-writer-messages";
import type { ThreadMeters } from "../meters/thread-meters";
import type { NodeOptions } from "../options";
import { APPLIER_CODECS, READER_CODECS } from "./applier-port";
import type { ApplierThreadData } from "./applier-thread";
import { LOG_WRITER_CODECS, type OpenedLog } from "./log-writer-port";
import type { LogWriterThreadData } from "./log-writer-thread";
import type { ReaderThreadData } from "./reader-thread";
import { ThreadRef } from "./thread-ref";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";
import { computeStateMemory } from "../disk/open-applied-state";

/** Chunks of a snapshot in flight. Sender and receiver each need memory for this many chunks. */
export const SNAPSHOT_WINDOW_CHUNKS = 8;
/**
 * Bytes of rows in a chunk. The encoded chunk stays below 512 KiB, because the transport splits larger
 * messages.
 */
const SNAPSHOT_CHUNK_BYTES = 448 * 1024;
/**
 * The applied state is synced at least this often. Each sync blocks the applier for as long as the disk
 * takes.
 */
const SYNC_ENTRIES_MAX = 1000;
const SYNC_BYTES_MAX = 16 * 1024 * 1024;
/**
 * How far the anchor may lag behind the log. A log that has lost only these entries looks complete, unless
 * the applied state has them.
 */
const ANCHOR_LAG = { lagMsMax: 100, lagEntriesMax: 1000 };
/**
 * Limit for the ranges that the applier reads in one turn. This takes some milliseconds. A RangeStream sends
 * the result as one message. Even if its last value has the maximum size, the message stays below the default
 * limit of gRPC clients (4 MiB).
 */
const SLICE_LIMITS = {
  sliceBytesMax: 2 * 1024 * 1024,
  sliceRowsMax: 10_000,
  // Kubernetes lists 500 objects at a time, of 10 to 20 KB each.
  largeSliceBytesMax: 8 * 1024 * 1024,
};
/** The reader's heap in MiB. It answers little at a time, and keeps nothing. */
const READER_MEMORY = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 64 };

/**
 * Returns the limits of a thread's heap. A thread that reaches them ends the process, so the old generation
 * gets more than the whole process may take. `startGcScheduler` keeps it small.
 *
 * @param youngFraction The thread's fraction of the budget for the young generation.
 */
function heapLimits({ youngBytes, limit }: MemoryBudget, youngFraction: number): ResourceLimits {
  const MIB = 1024 * 1024;
  // V8 divides the young generation by three.
  const maxYoungGenerationSizeMb = 3 * Math.ceil((youngFraction * youngBytes) / MIB);
  return { maxYoungGenerationSizeMb, maxOldGenerationSizeMb: Math.max(4096, (2 * limit.bytes) / MIB) };
}

export type LogWriterThread = ThreadRef<LogWriterMessage, LogWriterReport | LogWriterBegun, OpenedLog>;

/** What the applier reports of the state once it has opened it. */
export interface OpenedState {
  readonly position: AppliedPosition;
  readonly membership: Membership;
  readonly condition: StoreCondition;
}

export type ApplierThread = ThreadRef<ApplierMessage, ApplierReport, OpenedState>;

/** @param directory The directory of the compiled thread files. */
export function startLogWriter(
  directory: string,
  options: NodeOptions,
  { create, meters }: { readonly create: LogWriterThreadData["create"]; readonly meters: ThreadMeters },
  handlers: {
    readonly begun: () => void;
    readonly report: (report: LogWriterReport) => void;
    readonly failed: (error: Error) => void;
    readonly filesChanged: (text: string) => void;
  },
): LogWriterThread {
  const { clusterId, memberId, dataDir } = options;
  const budget = memoryBudget(options.memoryLimit);
  const data: LogWriterThreadData = {
    directory: dataDir,
    create,
    options: {
      compactionEntriesMax: 1000,
      compactionPauseMs: 10,
      scrubIntervalMs: options.scrubIntervalMs,
      ...ANCHOR_LAG,
      strict: options.anchor === "strict",
    },
    memory: { cacheBytes: budget.logCacheBytes, memtableBytes: budget.logMemtableBytes },
    expected: { clusterId, memberId },
    meters: meters.memory,
  };
  const { begun, report, failed, filesChanged } = handlers;
  return new ThreadRef(
    {
      name: "log-writer",
      entry: join(directory, "log-writer-thread.js"),
      data,
      resourceLimits: heapLimits(budget, 1 / 4),
    },
    {
      codecs: LOG_WRITER_CODECS,
      report: (posted) => (posted.kind === "begun" ? begun() : report(posted)),
      failed,
      filesChanged,
    },
  );
}

/** @param directory The directory of the compiled thread files. */
export function startApplier(
  directory: string,
  options: NodeOptions,
  {
    start,
    share,
    meters,
  }: { readonly start: LogStart; readonly share: DatabaseReadLock; readonly meters: ThreadMeters },
  handlers: {
    readonly report: (report: ApplierReport) => void;
    readonly failed: (error: Error) => void;
    readonly filesChanged: (text: string) => void;
  },
): ApplierThread {
  const { clusterId, memberId, dataDir } = options;
  const budget = memoryBudget(options.memoryLimit);
  const data: ApplierThreadData = {
    directory: dataDir,
    compacted: start.compacted.index,
    logEnd: start.tail.at(-1)?.index ?? start.compacted.index,
    memory: computeStateMemory(budget, options.quotaBytes),
    cache: budget.keyValueCache,
    headroomBytesMin: budget.pressureBytes - budget.criticalBytes,
    share: share.memory,
    meters: meters.memory,
    options: {
      clusterId,
      memberId,
      background: {
        ...BACKGROUND_WORK_DEFAULTS,
        pace: { quotaBytes: options.quotaBytes, phase: randomInt(1000) / 1000 },
      },
      firstResponseId: BigInt(randomInt(2 ** 32)) << 32n,
      scrubIntervalMs: options.scrubIntervalMs,
      voidEntry: options.voidEntry,
      responsePoolBytes: budget.keptResponseBytes,
      inMemoryResponseBytes: budget.wholeResponseBytes,
      applyStepBytes: budget.applyStepBytes,
      applyResponseBytes: budget.applyResponseBytes,
      ...SLICE_LIMITS,
      // A slice is copied several times while it is sent, and several slices are in flight at once.
      largeSliceBytesMax: Math.min(
        SLICE_LIMITS.largeSliceBytesMax,
        Math.max(SLICE_LIMITS.sliceBytesMax, budget.largeResponseBytes / 24),
      ),
      // A fraction of the entries that the log keeps. So the log still holds every entry whose changes are
      // not synced.
      syncEntries: Math.min(SYNC_ENTRIES_MAX, Math.ceil(options.logKeepEntries / 5)),
      syncBytes: Math.min(SYNC_BYTES_MAX, Math.ceil(options.logKeepBytes / 8)),
      chunkBytesMax: SNAPSHOT_CHUNK_BYTES,
      windowChunks: SNAPSHOT_WINDOW_CHUNKS,
      transferBytes: budget.transferBytes,
    },
  };
  const { report, failed, filesChanged } = handlers;
  const applier: ApplierThread = new ThreadRef(
    {
      name: "applier",
      entry: join(directory, "applier-thread.js"),
      data,
      resourceLimits: heapLimits(budget, 1),
    },
    {
      codecs: APPLIER_CODECS,
      report: (posted) => {
        if (posted.kind === "read-answer" && posted.bytes.length >= REUSED_BYTES_MIN)
          recycleOnRelease(posted.bytes, (memory) => applier.tell({ kind: "memory", memory }));
        report(posted);
      },
      failed,
      filesChanged,
    },
  );
  return applier;
}

/**
 * Starts the reader. The process goes on if it ends: then reads wait while the applier is busy with a large
 * entry.
 *
 * @param directory The directory of the compiled thread files.
 */
export function startReader(
  directory: string,
  { clusterId, memberId }: NodeOptions,
  share: DatabaseReadLock,
  { report, logger }: { readonly report: (report: ReaderReport) => void; readonly logger: Logger },
): ThreadRef<ReaderMessage, ReaderReport, unknown> {
  const data: ReaderThreadData = { share: share.memory, options: { clusterId, memberId, ...SLICE_LIMITS } };
  const reader = new ThreadRef<ReaderMessage, ReaderReport, unknown>(
    { name: "reader", entry: join(directory, "reader-thread.js"), data, resourceLimits: READER_MEMORY },
    {
      codecs: READER_CODECS,
      report,
      failed: (error) => logger.warn("the reader thread has ended: reads wait for the applier", { error }),
      ended: () => share.readerEnded(),
    },
  );
  reader.started().catch(() => undefined); // `failed` has logged it
  return reader;
}
