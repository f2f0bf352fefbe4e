import { onBeat, type Clock, type Timer } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { LimitListener } from "./limit-counters";

export interface ReaderConnection {
  once(event: "close", listener: () => void): unknown;
  destroy(): unknown;
}

export interface SlowReadersDependencies {
  readonly memory: MemoryPressure;
  readonly answers: { readonly hasWaiting: boolean };
  readonly clock: Clock;
  readonly limitReached: LimitListener;
}

/** The bytes of responses on a connection. */
export interface Backlog {
  readonly unsentBytes: number;
  /** Since the connection began. */
  readonly sentBytes: number;
}

interface Reader {
  readonly connection: ReaderConnection;
  readonly backlog: Backlog;
  /** What was unsent and sent at the last check, and for how long the client has read nothing. A stall of this process doesn't count. */
  bytes: number;
  sentBytes: number;
  stalledMs: number;
}

/** The time between two checks: while the memory of unread answers is needed, and otherwise. */
const CHECK_MS = 100;
const IDLE_CHECK_MS = 500;
/** A stream stops at about so many unsent bytes, and keeps the rest itself. */
const STALLED_BYTES_MIN = 8 * 1024;
/** Smaller backlogs are mostly those of watchers. No budget counts them, and thousands fill within a second. */
const SMALL_BYTES = 512 * 1024;
/** How long a client may read nothing: while memory is full, and while it is short or other answers wait for it. */
const STALL_MS = { full: { small: 300, large: 1500 }, needed: { small: 5000, large: 3000 } };

/** Disconnects clients that have stopped to read their responses, but only when their memory is needed. Watchers resume where they were. */
export class SlowReaders {
  readonly #readers = new Set<Reader>();
  #timer: Timer | undefined;
  #wasNeeded = false;

  constructor(private readonly dependencies: SlowReadersDependencies) {}

  /** Watches a connection until it is closed. */
  add(connection: ReaderConnection, backlog: Backlog): void {
    const reader: Reader = { connection, backlog, bytes: 0, sentBytes: 0, stalledMs: 0 };
    this.#readers.add(reader);
    connection.once("close", () => {
      this.#readers.delete(reader);
      if (this.#readers.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
    this.#timer ??= this.dependencies.clock.setTimer(CHECK_MS, this.#check);
  }

  /** Called when memory has become short. That can't wait for the next check. */
  hurry(): void {
    if (this.#timer === undefined || this.#wasNeeded) return;
    this.#timer.cancel();
    this.#check();
  }

  readonly #check = (): void => {
    const { memory, answers, clock, limitReached } = this.dependencies;
    const wasNeeded = this.#wasNeeded;
    this.#wasNeeded = memory.isShort || answers.hasWaiting;
    this.#timer = this.#wasNeeded
      ? clock.setTimer(CHECK_MS, this.#check)
      : onBeat(clock, IDLE_CHECK_MS, this.#check);
    if (!this.#wasNeeded) return;
    const { small, large } = memory.isFull ? STALL_MS.full : STALL_MS.needed;
    for (const reader of this.#readers) {
      const { unsentBytes: bytes, sentBytes } = reader.backlog;
      // The backlog of a long stream, such as a snapshot, is filled up as fast as the client reads.
      const hasRead = bytes < reader.bytes || sentBytes - reader.sentBytes >= STALLED_BYTES_MIN;
      const isStalled = wasNeeded && reader.bytes >= STALLED_BYTES_MIN && !hasRead;
      reader.sentBytes = sentBytes;
      reader.stalledMs = isStalled ? reader.stalledMs + CHECK_MS : 0;
      reader.bytes = bytes;
      if (reader.stalledMs < (bytes < SMALL_BYTES ? small : large)) continue;
      limitReached("unread-answers");
      reader.connection.destroy();
    }
  };
}
