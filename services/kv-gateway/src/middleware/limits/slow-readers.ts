import { setAlignedTimer, type Clock, type Timer } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { LimitListener } from "./limit-counters";

/** A client connection that is closed if the client stops reading its responses. */
export interface ReaderConnection {
  once(event: "close", listener: () => void): unknown;
  destroy(): unknown;
}

export interface SlowReadersDependencies {
  readonly memory: MemoryPressure;
  /** The memory budget for large responses. `hasWaiting` is true while requests wait for a share of it. */
  readonly largeResponses: { readonly hasWaiting: boolean };
  readonly clock: Clock;
  readonly limitReached: LimitListener;
}

/** The counters of unsent and sent response bytes on a client connection. */
export interface Backlog {
  readonly unsentBytes: number;
  /** The bytes sent since the connection began. */
  readonly sentBytes: number;
}

interface ReaderState {
  readonly connection: ReaderConnection;
  readonly backlog: Backlog;
  /**
   * `bytes` is the number of unsent bytes at the last check, and `sentBytes` the number of sent bytes.
   * `stalledMs` is how long the client has read nothing. Each check adds a fixed interval to it, so a pause
   * of this process doesn't count against the client.
   */
  bytes: number;
  sentBytes: number;
  stalledMs: number;
}

/**
 * The interval between checks for slow readers while memory is short, or while large responses wait for
 * memory.
 */
const LOW_MEMORY_CHECK_INTERVAL_MS = 100;
/** The interval between checks for slow readers while there is enough memory. */
const IDLE_CHECK_INTERVAL_MS = 500;
/**
 * The minimum number of unsent bytes for a client to count as stalled. It is low because a stream stops
 * writing to the connection at about this many unsent bytes, and buffers the remainder itself.
 */
const STALLED_BYTES_MIN = 8 * 1024;
/**
 * A connection with fewer unsent bytes than this has a small backlog, which gets its own stall timeout. Small
 * backlogs mostly belong to watchers. No memory budget covers them, and thousands can fill up within a
 * second.
 */
const SMALL_BACKLOG_BYTES = 512 * 1024;
/**
 * How long a client may read nothing before it is disconnected. The timeouts under `full` apply while memory
 * is critically low. Those under `needed` apply while memory is short, or while large responses wait for
 * memory. `small` and `large` refer to the connection's backlog of unsent bytes.
 */
const STALL_TIMEOUT_MS = { full: { small: 300, large: 1500 }, needed: { small: 5000, large: 3000 } };

/**
 * Disconnects clients that have stopped reading their responses, but only when the memory of those responses
 * is needed. A disconnected watch client can resume without losing events.
 */
export class SlowReaders {
  readonly #readers = new Set<ReaderState>();
  #timer: Timer | undefined;
  /** True if, at the last check, memory was short or large responses were waiting for memory. */
  #wasMemoryNeeded = false;

  constructor(private readonly dependencies: SlowReadersDependencies) {}

  /** Watches a connection until it is closed. */
  add(connection: ReaderConnection, backlog: Backlog): void {
    const reader: ReaderState = { connection, backlog, bytes: 0, sentBytes: 0, stalledMs: 0 };
    this.#readers.add(reader);
    connection.once("close", () => {
      this.#readers.delete(reader);
      if (this.#readers.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
    this.#timer ??= this.dependencies.clock.setTimer(LOW_MEMORY_CHECK_INTERVAL_MS, this.#check);
  }

  /**
   * Checks for stalled clients immediately. Called when memory has become short, which can't wait for the
   * next periodic check.
   */
  checkNow(): void {
    if (this.#timer === undefined || this.#wasMemoryNeeded) return;
    this.#timer.cancel();
    this.#check();
  }

  readonly #check = (): void => {
    const { memory, largeResponses, clock, limitReached } = this.dependencies;
    const wasMemoryNeeded = this.#wasMemoryNeeded;
    this.#wasMemoryNeeded = memory.isUnderPressure || largeResponses.hasWaiting;
    this.#timer = this.#wasMemoryNeeded
      ? clock.setTimer(LOW_MEMORY_CHECK_INTERVAL_MS, this.#check)
      : setAlignedTimer(clock, IDLE_CHECK_INTERVAL_MS, this.#check);
    if (!this.#wasMemoryNeeded) return;
    const { small: smallBacklogTimeoutMs, large: largeBacklogTimeoutMs } = memory.isCritical
      ? STALL_TIMEOUT_MS.full
      : STALL_TIMEOUT_MS.needed;
    for (const reader of this.#readers) {
      const { unsentBytes, sentBytes } = reader.backlog;
      // Also check the sent bytes. A long stream, such as a snapshot, refills its backlog as fast as the
      // client reads, so the backlog never shrinks.
      const hasRead = unsentBytes < reader.bytes || sentBytes - reader.sentBytes >= STALLED_BYTES_MIN;
      const isStalled = wasMemoryNeeded && reader.bytes >= STALLED_BYTES_MIN && !hasRead;
      reader.sentBytes = sentBytes;
      reader.stalledMs = isStalled ? reader.stalledMs + LOW_MEMORY_CHECK_INTERVAL_MS : 0;
      reader.bytes = unsentBytes;
      if (
        reader.stalledMs < (unsentBytes < SMALL_BACKLOG_BYTES ? smallBacklogTimeoutMs : largeBacklogTimeoutMs)
      )
        continue;
      limitReached("unread-answers");
      reader.connection.destroy();
    }
  };
}
