import { setFlagsFromString } from "node:v8";
import { backgroundClock, systemClock } from "@quorate/base";
import { formatMebibytes } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import { tuneAllocator } from "./allocator";
import { ClientMemory } from "./client-memory";
import { returnFreePages } from "./free-pages";
import type { GcScheduler } from "./gc-scheduler";
import { INCOMPLETE_REQUEST_DEFAULTS, IncompleteRequests } from "./incomplete-requests";
import { hardLimitBudget, memoryBudget, type MemoryBudget, AMPLE_BYTES } from "./memory-budget";
import { SharedMemoryStats, THREADS } from "./shared-memory-stats";
import { quietTimeOfProcess } from "./quiet-time";
import { residentBytes } from "./resident-bytes";
import { readSystemFile } from "./memory-limit";
import { PressureGauge, type MemoryPressure } from "./memory-pressure";
import { startGcScheduler, shareBudget } from "./thread-heap";

/** The RSS of a process and its broker in bytes, broken down by what uses it. */
export interface MemoryBreakdown {
  /** JavaScript objects of all threads. */
  readonly heaps: number;
  /** The buffers of requests, responses, entries, events and cached rows. */
  readonly buffers: number;
  /** RocksDB's memtables and block cache, and all other memory of native code. */
  readonly databases: number;
  /** Pages of programs and libraries. The system can drop them and read them again. */
  readonly code: number;
  /** The RSS of the broker that this process has started. */
  readonly broker: number;
}

/** The memory is measured again after this many bytes of requests and responses. */
const UNMEASURED_BYTES_MAX = 1024 * 1024;
const BROKER_RSS_POLL_INTERVAL_MS = 100;

/** Keeps a process and its broker within their budget. */
export class ProcessMemory implements MemoryPressure {
  /** The pid of the broker that this process has started, if any. */
  brokerPid: number | undefined;
  /** Counts the memory of the watchers and streams that clients keep open. */
  readonly clients: ClientMemory;
  /** The limit on partly received requests, which all ports of this process share. */
  readonly incomplete: IncompleteRequests;
  /**
   * Called when a client reaches one of the memory limits. The gateway of this process counts these calls in
   * a metric.
   */
  limitReached: (limit: "body-time" | "incomplete-requests" | "unread-answers") => void = () => undefined;
  /** Called each time the process comes under memory pressure. */
  onPressure: () => void = () => undefined;
  readonly #sharedStats = new SharedMemoryStats();
  readonly #gauge: PressureGauge;
  readonly #gcScheduler: GcScheduler | undefined;
  /** The bytes that were reported as allocated since the memory was last measured. */
  #unmeasuredBytes = 0;
  #brokerBytes = 0;
  #brokerMeasuredAt = -Infinity;
  #pressureEpisodeCount = 0;
  #lastPressureAt = -Infinity;

  constructor(
    readonly budget: MemoryBudget,
    logger?: Logger,
  ) {
    this.clients = new ClientMemory(
      { advisedBytes: budget.clientBytes, bytesMax: hardLimitBudget().clientBytes },
      logger,
    );
    this.incomplete = new IncompleteRequests(
      { ...INCOMPLETE_REQUEST_DEFAULTS, bytesMax: budget.incompleteBytes, memory: this },
      systemClock,
      (limit) => this.limitReached(limit),
    );
    const allocator = tuneAllocator(budget);
    this.#gauge = new PressureGauge(budget, {
      clock: systemClock,
      residentBytes: () => residentBytes() + this.#brokerRss(),
      trim: () => allocator.trim(),
    });
    // By default, V8 frees buffers some time after a garbage collection, and counts them as used until the
    // next collection. Only a process with much memory can afford this delay.
    if (budget.limit.bytes < AMPLE_BYTES) setFlagsFromString("--no-concurrent-array-buffer-sweeping");
    returnFreePages(backgroundClock, quietTimeOfProcess(), () => allocator.trimInBackground());
    this.#measure();
    shareBudget(budget, this.#sharedStats);
    this.#gcScheduler = startGcScheduler("main", () => this.#measure());
  }

  get isUnderPressure(): boolean {
    return this.#gauge.headroomBytes < 0;
  }

  get isCritical(): boolean {
    return this.#gauge.isCritical;
  }

  /** True if the process was under memory pressure in the last minute. */
  get wasRecentlyUnderPressure(): boolean {
    return systemClock.now() - this.#lastPressureAt < 60_000;
  }

  /** How often the process has come near its limit. */
  get shortages(): number {
    return this.#pressureEpisodeCount;
  }

  recordAllocation(bytes: number): void {
    this.#unmeasuredBytes += bytes;
    if (this.#unmeasuredBytes > UNMEASURED_BYTES_MAX) this.#gcScheduler?.check();
  }

  usageBreakdown(): MemoryBreakdown {
    const rssBytes = residentBytes();
    const codeBytes = readProcStatusBytes("self", "RssFile");
    const heapBytes = THREADS.reduce((bytes, thread) => bytes + this.#sharedStats.heapBytes(thread), 0);
    const allocatedBufferBytes = THREADS.reduce(
      (bytes, thread) => bytes + this.#sharedStats.bufferBytes(thread),
      0,
    );
    // Only the written pages of a buffer are resident, so the allocated bytes may exceed the resident bytes.
    const nativeBytes = Math.max(0, rssBytes - codeBytes - heapBytes);
    const residentBufferBytes = Math.min(allocatedBufferBytes, nativeBytes);
    return {
      heaps: heapBytes,
      buffers: residentBufferBytes,
      databases: nativeBytes - residentBufferBytes,
      code: codeBytes,
      broker: this.#brokerRss(),
    };
  }

  #measure(): void {
    this.#unmeasuredBytes = 0;
    this.#gauge.measure();
    if (this.isUnderPressure) this.#lastPressureAt = systemClock.now();
    const hasPressureBegun = this.isUnderPressure && this.#sharedStats.headroomBytes >= 0;
    this.#sharedStats.headroomBytes = this.#gauge.headroomBytes;
    if (!hasPressureBegun) return;
    this.#pressureEpisodeCount += 1;
    this.onPressure();
  }

  #brokerRss(): number {
    const now = systemClock.now();
    if (this.brokerPid === undefined || now - this.#brokerMeasuredAt < BROKER_RSS_POLL_INTERVAL_MS)
      return this.#brokerBytes;
    this.#brokerMeasuredAt = now;
    this.#brokerBytes = readProcStatusBytes(this.brokerPid, "VmRSS");
    return this.#brokerBytes;
  }
}

let processMemoryInstance: ProcessMemory | undefined;

/** Returns the memory manager of this process, or `undefined` until {@link enforceMemoryLimit} was called. */
export function processMemory(): ProcessMemory | undefined {
  return processMemoryInstance;
}

/**
 * Returns this process's tracker of partly received requests, or a new tracker if the process has no memory
 * limit.
 */
export function incompleteRequests(): IncompleteRequests {
  return (
    processMemoryInstance?.incomplete ?? new IncompleteRequests(INCOMPLETE_REQUEST_DEFAULTS, systemClock)
  );
}

/**
 * Keeps this process within its memory limit from now on. Call it before threads start. Only the first call
 * has an effect.
 *
 * @param configuredLimit The value of `--memory-limit`.
 */
export function enforceMemoryLimit(configuredLimit: number | undefined, logger?: Logger): ProcessMemory {
  if (processMemoryInstance !== undefined) return processMemoryInstance;
  processMemoryInstance = new ProcessMemory(memoryBudget(configuredLimit), logger);
  const { bytes, source, availableBytes } = processMemoryInstance.budget.limit;
  if (availableBytes !== undefined)
    logger?.warn(
      `the ${source} has only ${formatMebibytes(availableBytes)} of memory: a high load may get this process killed`,
      {
        remedy: `give it at least ${formatMebibytes(bytes)}`,
      },
    );
  else if (configuredLimit !== undefined && source !== "option")
    logger?.warn(`--memory-limit is more than the ${source} has, so the limit is ${formatMebibytes(bytes)}`);
  return processMemoryInstance;
}

/** Reads a size from `/proc/PID/status`, in bytes. Returns 0 on systems without /proc. */
function readProcStatusBytes(pid: number | "self", field: "RssFile" | "VmRSS"): number {
  const status = readSystemFile(`/proc/${pid}/status`);
  const offset = status.indexOf(`${field}:`);
  return offset < 0 ? 0 : 1024 * Number.parseInt(status.slice(offset + field.length + 1), 10);
}
