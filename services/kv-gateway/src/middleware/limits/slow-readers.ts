import { setAlignedTimer, type Clock, type Timer } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { LimitListener } from "./limit-counters";

export interface ReaderConnection {
  once(event: "close", listener: () => void): unknown;
  destroy(): unknown;
}

export interface SlowReadersDependencies {
  readonly memory: MemoryPressure;
  readonly largeResponses: { readonly hasWaiting: boolean };
  readonly clock: Clock;
  readonly limitReached: LimitListener;
}

/** The bytes of responses on a connection. */
export interface Backlog {
  readonly unsentBytes: number;
  /** The bytes sent since the connection began. */
  readonly sentBytes: number;
}

interface ReaderState {
  readonly connection: ReaderConnection;
  readonly backlog: Backlog;
  /**
   * The unsent bytes at the last check. `sentBytes` is from that check too. `stalledMs` is for how long the
   * client has read nothing; a stall of this process doesn't count.
   */
  bytes: number;
  sentBytes: number;
  stalledMs: number;
}

/**
 * The interval between checks while the memory of unread responses is needed. `IDLE_CHECK_MS` applies
 * otherwise.
 */
const CHECK_MS = 100;
const IDLE_CHECK_MS = 500;
/**
 * The backlog from which a client can count as stalled. A stream stops writing at about this many unsent
 * bytes, and buffers the rest itself.
 */
const STALLED_BYTES_MIN = 8 * 1024;
/**
 * The limit for a small backlog. Small backlogs are mostly those of watchers: no budget counts them, and
 * thousands fill up within a second.
 */
const SMALL_BACKLOG_BYTES = 512 * 1024;
/**
 * How long a client may read nothing, by the size of its backlog: while memory is `full`, and while it is
 * `needed` because it is short or other responses wait for it.
 */
const STALL_MS = { full: { small: 300, large: 1500 }, needed: { small: 5000, large: 3000 } };

/**
 * Disconnects clients that have stopped reading their responses, but only when their memory is needed.
 * Watchers resume where they were.
 */
export class SlowReaders {
  readonly #readers = new Set<ReaderState>();
  #timer: Timer | undefined;
  #wasNeeded = false;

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
    this.#timer ??= this.dependencies.clock.setTimer(CHECK_MS, this.#check);
  }

  /** Checks at once, because memory has become short and that can't wait for the next check. */
  checkNow(): void {
    if (this.#timer === undefined || this.#wasNeeded) return;
    this.#timer.cancel();
    this.#check();
  }

  readonly #check = (): void => {
    const { memory, largeResponses, clock, limitReached } = this.dependencies;
    const wasNeeded = this.#wasNeeded;
    this.#wasNeeded = memory.isUnderPressure || largeResponses.hasWaiting;
    this.#timer = this.#wasNeeded
      ? clock.setTimer(CHECK_MS, this.#check)
      : setAlignedTimer(clock, IDLE_CHECK_MS, this.#check);
    if (!this.#wasNeeded) return;
    const { small, large } = memory.isCritical ? STALL_MS.full : STALL_MS.needed;
    for (const reader of this.#readers) {
      const { unsentBytes: bytes, sentBytes } = reader.backlog;
      // The backlog of a long stream, such as a snapshot, is filled up as fast as the client reads.
      const hasRead = bytes < reader.bytes || sentBytes - reader.sentBytes >= STALLED_BYTES_MIN;
      const isStalled = wasNeeded && reader.bytes >= STALLED_BYTES_MIN && !hasRead;
      reader.sentBytes = sentBytes;
      reader.stalledMs = isStalled ? reader.stalledMs + CHECK_MS : 0;
      reader.bytes = bytes;
      if (reader.stalledMs < (bytes < SMALL_BACKLOG_BYTES ? small : large)) continue;
      limitReached("unread-answers");
      reader.connection.destroy();
    }
  };
}
