import { setFlagsFromString } from "node:v8";
import { backgroundClock, systemClock } from "@quorate/base";
import { mebibytes } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import { tuneAllocator } from "./allocator";
import { ClientMemory } from "./client-memory";
import { returnFreePages } from "./free-pages";
import type { HeapKeeper } from "./heap-keeper";
import { INCOMPLETE_REQUESTS, IncompleteRequests } from "./incomplete-requests";
import { fatalBudget, memoryBudget, type MemoryBudget, AMPLE_BYTES } from "./memory-budget";
import { MemoryCells, THREADS } from "./memory-cells";
import { quietTimeOfProcess } from "./quiet-time";
import { residentBytes } from "./resident-bytes";
import { textOf } from "./memory-limit";
import { PressureGauge, type MemoryPressure } from "./memory-pressure";
import { keepHeap, shareBudget } from "./thread-heap";

/** Resident bytes by their use. */
export interface MemoryUses {
  /** JavaScript objects of all threads. */
  readonly heaps: number;
  /** Requests, answers, entries, events and cached rows. */
  readonly buffers: number;
  /** RocksDB's memtables and block cache, and what else native code holds. */
  readonly databases: number;
  /** Pages of programs and libraries. The system can drop them and read them again. */
  readonly code: number;
  readonly broker: number;
}

/** A measurement follows after so many bytes of requests and answers. */
const TAKEN_BYTES_MAX = 1024 * 1024;
const BROKER_MS = 100;

/** Keeps a process and its broker within their budget. */
export class ProcessMemory implements MemoryPressure {
  /** The broker that this process has started. */
  brokerPid: number | undefined;
  readonly clients: ClientMemory;
  /** Shared by all ports of this process. */
  readonly incomplete: IncompleteRequests;
  /** Called when a client reaches a limit of this memory. The gateway of this process counts that. */
  limitReached: (limit: "body-time" | "incomplete-requests" | "unread-answers") => void = () => undefined;
  becameShort: () => void = () => undefined;
  readonly #cells = new MemoryCells();
  readonly #gauge: PressureGauge;
  readonly #keeper: HeapKeeper | undefined;
  #takenBytes = 0;
  #brokerBytes = 0;
  #brokerMeasuredAt = -Infinity;
  #shortages = 0;
  #shortAt = -Infinity;

  constructor(
    readonly budget: MemoryBudget,
    logger?: Logger,
  ) {
    this.clients = new ClientMemory(
      { advisedBytes: budget.clientBytes, bytesMax: fatalBudget().clientBytes },
      logger,
    );
    this.incomplete = new IncompleteRequests(
      { ...INCOMPLETE_REQUESTS, bytesMax: budget.incompleteBytes, memory: this },
      systemClock,
      (limit) => this.limitReached(limit),
    );
    const allocator = tuneAllocator(budget);
    this.#gauge = new PressureGauge(budget, {
      clock: systemClock,
      residentBytes: () => residentBytes() + this.#broker(),
      trim: () => allocator.trim(),
    });
    // Otherwise V8 frees buffers some time after a collection, and counts them until the next one. A large budget can wait.
    if (budget.limit.bytes < AMPLE_BYTES) setFlagsFromString("--no-concurrent-array-buffer-sweeping");
    returnFreePages(backgroundClock, quietTimeOfProcess(), () => allocator.trimInBackground());
    this.#looked();
    shareBudget(budget, this.#cells);
    this.#keeper = keepHeap("main", () => this.#looked());
  }

  get isShort(): boolean {
    return this.#gauge.roomBytes < 0;
  }

  get isFull(): boolean {
    return this.#gauge.isFull;
  }

  /** True if it was short in the last minute. */
  get wasShort(): boolean {
    return systemClock.now() - this.#shortAt < 60_000;
  }

  /** How often the process has come near its limit. */
  get shortages(): number {
    return this.#shortages;
  }

  took(bytes: number): void {
    this.#takenBytes += bytes;
    if (this.#takenBytes > TAKEN_BYTES_MAX) this.#keeper?.look();
  }

  uses(): MemoryUses {
    const resident = residentBytes();
    const code = statusBytes("self", "RssFile");
    const heaps = THREADS.reduce((bytes, thread) => bytes + this.#cells.heapBytes(thread), 0);
    const allocated = THREADS.reduce((bytes, thread) => bytes + this.#cells.bufferBytes(thread), 0);
    // A buffer is resident only as far as it was written.
    const native = Math.max(0, resident - code - heaps);
    const buffers = Math.min(allocated, native);
    return { heaps, buffers, databases: native - buffers, code, broker: this.#broker() };
  }

  #looked(): void {
    this.#takenBytes = 0;
    this.#gauge.measure();
    if (this.isShort) this.#shortAt = systemClock.now();
    const isNewShortage = this.isShort && this.#cells.roomBytes >= 0;
    this.#cells.roomBytes = this.#gauge.roomBytes;
    if (!isNewShortage) return;
    this.#shortages += 1;
    this.becameShort();
  }

  #broker(): number {
    const now = systemClock.now();
    if (this.brokerPid === undefined || now - this.#brokerMeasuredAt < BROKER_MS) return this.#brokerBytes;
    this.#brokerMeasuredAt = now;
    return (this.#brokerBytes = statusBytes(this.brokerPid, "VmRSS"));
  }
}

let governed: ProcessMemory | undefined;

/** `undefined` until {@link keepMemoryLimit} was called. */
export function processMemory(): ProcessMemory | undefined {
  return governed;
}

/** Returns the incomplete requests of this process, or new ones if it has no memory limit. */
export function incompleteRequests(): IncompleteRequests {
  return governed?.incomplete ?? new IncompleteRequests(INCOMPLETE_REQUESTS, systemClock);
}

/**
 * Keeps this process within its memory limit from now on. Call it before threads start. Only the first call counts.
 *
 * @param given The value of `--memory-limit`.
 */
export function keepMemoryLimit(given: number | undefined, logger?: Logger): ProcessMemory {
  if (governed !== undefined) return governed;
  governed = new ProcessMemory(memoryBudget(given), logger);
  const { bytes, source, availableBytes } = governed.budget.limit;
  if (availableBytes !== undefined)
    logger?.warn(
      `the ${source} has only ${mebibytes(availableBytes)} of memory: a high load may get this process killed`,
      {
        remedy: `give it at least ${mebibytes(bytes)}`,
      },
    );
  else if (given !== undefined && source !== "option")
    logger?.warn(`--memory-limit is more than the ${source} has, so the limit is ${mebibytes(bytes)}`);
  return governed;
}

/** Returns 0 on systems without /proc. */
function statusBytes(pid: number | "self", field: "RssFile" | "VmRSS"): number {
  const status = textOf(`/proc/${pid}/status`);
  const at = status.indexOf(`${field}:`);
  return at < 0 ? 0 : 1024 * Number.parseInt(status.slice(at + field.length + 1), 10);
}
