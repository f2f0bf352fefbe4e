import type { Clock, Timer } from "@quorate/base";
import type { MemoryPressure } from "@quorate/service";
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

interface Reader {
  readonly connection: ReaderConnection;
  readonly unsentBytes: () => number;
  /** What was unsent at the last check, and for how long it hasn't become less. A stall of this process doesn't count. */
  bytes: number;
  stalledMs: number;
}

const CHECK_MS = 100;
/** A stream stops at about so many unsent bytes, and keeps the rest itself. */
const STALLED_BYTES_MIN = 8 * 1024;
/** Smaller backlogs are mostly those of watchers. No budget counts them, and thousands fill within a second. */
const SMALL_BYTES = 512 * 1024;
/** How long a client may read nothing: while memory is full, and while it is short or other answers wait for it. */
const STALL_MS = { full: { small: 100, large: 1500 }, needed: { small: 5000, large: 3000 } };

/** Disconnects clients that have stopped to read their answers, but only when their memory is needed. Watchers resume where they were. */
export class SlowReaders {
  readonly #readers = new Set<Reader>();
  #timer: Timer | undefined;
  #wasNeeded = false;

  constructor(private readonly dependencies: SlowReadersDependencies) {}

  /** Watches a connection until it is closed. */
  add(connection: ReaderConnection, unsentBytes: () => number): void {
    const reader: Reader = { connection, unsentBytes, bytes: 0, stalledMs: 0 };
    this.#readers.add(reader);
    connection.once("close", () => {
      this.#readers.delete(reader);
      if (this.#readers.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
    this.#timer ??= this.dependencies.clock.setTimer(CHECK_MS, this.#check);
  }

  readonly #check = (): void => {
    const { memory, answers, clock, limitReached } = this.dependencies;
    this.#timer = clock.setTimer(CHECK_MS, this.#check);
    const wasNeeded = this.#wasNeeded;
    this.#wasNeeded = memory.isShort || answers.hasWaiting;
    if (!this.#wasNeeded) return;
    const { small, large } = memory.isFull ? STALL_MS.full : STALL_MS.needed;
    for (const reader of this.#readers) {
      const bytes = reader.unsentBytes();
      const isStalled = wasNeeded && reader.bytes >= STALLED_BYTES_MIN && bytes >= reader.bytes;
      reader.stalledMs = isStalled ? reader.stalledMs + CHECK_MS : 0;
      reader.bytes = bytes;
      if (reader.stalledMs < (bytes < SMALL_BYTES ? small : large)) continue;
      limitReached("unread-answers");
      reader.connection.destroy();
    }
  };
}
