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

/**
 * The flow-control window of a snapshot transfer: how many chunks may be in flight. Sender and receiver each
 * need memory for this many chunks.
 */
export const SNAPSHOT_WINDOW_CHUNKS = 8;
/**
 * Bytes of rows in a chunk. The encoded chunk stays below 512 KiB, because the transport splits larger
 * messages.
 */
const SNAPSHOT_CHUNK_BYTES = 448 * 1024;
/**
 * The applied state is synced to disk at the latest after this many entries or bytes. Each sync blocks the
 * applier until the disk has finished.
 */
const SYNC_ENTRIES_MAX = 1000;
const SYNC_BYTES_MAX = 16 * 1024 * 1024;
/**
 * How far the anchor file, which records the end of the log, may lag behind the log. If the log loses only
 * entries within this lag, the loss goes unnoticed, unless the applied state includes them.
 */
const ANCHOR_LAG = { lagMsMax: 100, lagEntriesMax: 1000 };
/**
 * The limits for one slice, the part of a range that the applier reads without interruption, in a few
 * milliseconds. A RangeStream sends each slice as one message. Even if the slice's last value has the maximum
 * size, that message stays below the default limit of gRPC clients (4 MiB).
 */
const SLICE_LIMITS = {
  sliceBytesMax: 2 * 1024 * 1024,
  sliceRowsMax: 10_000,
  // Kubernetes lists 500 objects at a time, of 10 to 20 KB each, so a large slice is sized for such a page.
  largeSliceBytesMax: 8 * 1024 * 1024,
};
/**
 * The heap limits of the reader thread in MiB. They are small, because that thread serves few reads at a time
 * and caches nothing.
 */
const READER_HEAP_LIMITS = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 64 };

/**
 * Returns the heap limits of a thread. A thread that reaches its limit crashes the process, so the old
 * generation's limit is set above the memory limit of the whole process. `startGcScheduler` keeps the actual
 * heap small.
 *
 * @param youngFraction The thread's fraction of the budget for the young generation.
 */
function heapLimits({ youngBytes, limit }: MemoryBudget, youngFraction: number): ResourceLimits {
  const MIB = 1024 * 1024;
  // V8 divides the young generation into three spaces of equal size.
  const maxYoungGenerationSizeMb = 3 * Math.ceil((youngFraction * youngBytes) / MIB);
  return { maxYoungGenerationSizeMb, maxOldGenerationSizeMb: Math.max(4096, (2 * limit.bytes) / MIB) };
}

export type LogWriterThread = ThreadRef<LogWriterMessage, LogWriterReport | LogWriterBegun, OpenedLog>;

/** The applier's first report, which describes the state that it has opened. */
export interface OpenedState {
  readonly position: AppliedPosition;
  readonly membership: Membership;
  readonly condition: StoreCondition;
}

export type ApplierThread = ThreadRef<ApplierMessage, ApplierReport, OpenedState>;

/** @param threadDirectory The directory of the compiled thread files. */
export function startLogWriter(
  threadDirectory: string,
  options: NodeOptions,
  {
    create: newLogContents,
    meters,
  }: { readonly create: LogWriterThreadData["create"]; readonly meters: ThreadMeters },
  handlers: {
    readonly begun: () => void;
    readonly report: (report: LogWriterReport) => void;
    readonly failed: (error: Error) => void;
    readonly filesChanged: (text: string) => void;
  },
): LogWriterThread {
  const { clusterId, memberId, dataDir } = options;
  const budget = memoryBudget(options.memoryLimit);
  const threadData: LogWriterThreadData = {
    directory: dataDir,
    create: newLogContents,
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
  const { begun: onBegun, report, failed, filesChanged } = handlers;
  return new ThreadRef(
    {
      name: "log-writer",
      entry: join(threadDirectory, "log-writer-thread.js"),
      data: threadData,
      resourceLimits: heapLimits(budget, 1 / 4),
    },
    {
      codecs: LOG_WRITER_CODECS,
      report: (threadReport) => (threadReport.kind === "begun" ? onBegun() : report(threadReport)),
      failed,
      filesChanged,
    },
  );
}

/** @param threadDirectory The directory of the compiled thread files. */
export function startApplier(
  threadDirectory: string,
  options: NodeOptions,
  {
    start,
    share: readLock,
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
  const threadData: ApplierThreadData = {
    directory: dataDir,
    compacted: start.compacted.index,
    logEnd: start.tail.at(-1)?.index ?? start.compacted.index,
    memory: computeStateMemory(budget, options.quotaBytes),
    cache: budget.keyValueCache,
    headroomBytesMin: budget.pressureBytes - budget.criticalBytes,
    share: readLock.memory,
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
      responsePoolBytes: budget.responsePoolBytes,
      inMemoryResponseBytes: budget.wholeResponseBytes,
      applyStepBytes: budget.applyStepBytes,
      applyResponseBytes: budget.applyResponseBytes,
      ...SLICE_LIMITS,
      // A large slice gets only a small part of the memory for responses. It is copied several times while it
      // is sent, and several slices are in flight at once.
      largeSliceBytesMax: Math.min(
        SLICE_LIMITS.largeSliceBytesMax,
        Math.max(SLICE_LIMITS.sliceBytesMax, budget.largeResponseBytes / 24),
      ),
      // Sync after only a fraction of the entries that the log retains, so that the log still holds every
      // entry whose changes are not synced.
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
      entry: join(threadDirectory, "applier-thread.js"),
      data: threadData,
      resourceLimits: heapLimits(budget, 1),
    },
    {
      codecs: APPLIER_CODECS,
      report: (threadReport) => {
        if (threadReport.kind === "read-answer" && threadReport.bytes.length >= REUSED_BYTES_MIN)
          recycleOnRelease(threadReport.bytes, (memory) => applier.tell({ kind: "memory", memory }));
        report(threadReport);
      },
      failed,
      filesChanged,
    },
  );
  return applier;
}

/**
 * Starts the reader thread. The process survives if that thread dies: reads then have to wait while the
 * applier is busy with a large entry.
 *
 * @param threadDirectory The directory of the compiled thread files.
 */
export function startReader(
  threadDirectory: string,
  { clusterId, memberId }: NodeOptions,
  readLock: DatabaseReadLock,
  { report, logger }: { readonly report: (report: ReaderReport) => void; readonly logger: Logger },
): ThreadRef<ReaderMessage, ReaderReport, unknown> {
  const threadData: ReaderThreadData = {
    share: readLock.memory,
    options: { clusterId, memberId, ...SLICE_LIMITS },
  };
  const reader = new ThreadRef<ReaderMessage, ReaderReport, unknown>(
    {
      name: "reader",
      entry: join(threadDirectory, "reader-thread.js"),
      data: threadData,
      resourceLimits: READER_HEAP_LIMITS,
    },
    {
      codecs: READER_CODECS,
      report,
      failed: (error) => logger.warn("the reader thread has ended: reads wait for the applier", { error }),
      ended: () => readLock.readerEnded(),
    },
  );
  reader.started().catch(() => undefined); // the `failed` handler has logged the error
  return reader;
}
