import { type ActorRef, type Clock, concatBytes, EMPTY_BYTES } from "@quorate/base";
import { STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { type KeyValueStore, StorageCorruptionError, type LogStorage } from "@quorate/storage";
import { crcChainHash, type LogIndex } from "@quorate/raft";
import type { ScrubReport } from "../messages/log-writer-messages";

/** Reads a database from beginning to end, in steps. */
export interface ScrubPass {
  /**
   * Does one step.
   *
   * @returns The amount that was read. `undefined` at the end.
   * @throws {StorageCorruptionError} stored bytes have changed.
   */
  step(): { readonly rows: number; readonly bytes: number } | undefined;
}

export interface ScrubOptions {
  readonly database: ScrubReport["database"];
  /** The scrub reads the whole database once within this many milliseconds. */
  readonly intervalMs: number;
}

/** The limits of one scrub step, which blocks its thread for a few milliseconds. */
export const SCRUB_STEP_BYTES = 256 * 1024;
export const SCRUB_STEP_ROWS = 500;
/**
 * The estimated bytes of one scrub step, assuming rows of 256 bytes. With smaller rows a pass needs more
 * steps than planned, and takes longer than half of the scrub interval.
 */
const ESTIMATED_STEP_BYTES = SCRUB_STEP_ROWS * 256;
/**
 * The minimum pause between scrub steps. It leaves time for the thread's main work, even if there is much to
 * read.
 */
const PAUSE_MIN_MS = 5;

/**
 * Reads a whole database once per interval. So corruption is found while other members still have a sound
 * copy, and not only when the row is needed. The steps are spread evenly over half of the interval. After a
 * restart, the scan starts from the beginning. Corruption is thrown as an error.
 */
export class Scrub {
  #pass: ScrubPass | undefined;
  #passStartedAt = 0;
  #rowsRead = 0;
  #bytesRead = 0;
  #isPaused = false;

  constructor(
    private readonly options: ScrubOptions,
    private readonly dependencies: {
      readonly createPass: () => ScrubPass;
      /** Returns an estimate of the bytes in one pass. */
      readonly estimateBytes: () => number;
      readonly reports: ActorRef<ScrubReport>;
      readonly clock: Clock;
    },
  ) {
    this.#beginPass();
  }

  /** Called before a snapshot replaces the database. */
  pause(): void {
    this.#isPaused = true;
    this.#pass = undefined;
  }

  /** Reads the new database from its beginning. */
  resume(): void {
    this.#isPaused = false;
  }

  #beginPass(): void {
    this.#passStartedAt = this.dependencies.clock.now();
    this.#rowsRead = 0;
    this.#bytesRead = 0;
    this.#scheduleStep(this.#pauseMs);
  }

  #step(): void {
    if (this.#isPaused) return this.#beginPass();
    this.#pass ??= this.dependencies.createPass();
    const amountRead = this.#pass.step();
    if (amountRead === undefined) return this.#endPass();
    this.#rowsRead += amountRead.rows;
    this.#bytesRead += amountRead.bytes;
    this.#scheduleStep(this.#pauseMs);
  }

  #endPass(): void {
    const { clock, reports } = this.dependencies;
    const { database, intervalMs } = this.options;
    const tookMs = clock.now() - this.#passStartedAt;
    this.#pass = undefined;
    reports.tell({ kind: "scrubbed", database, rows: this.#rowsRead, bytes: this.#bytesRead, tookMs });
    clock.setTimer(Math.max(PAUSE_MIN_MS, intervalMs - tookMs), () => this.#beginPass());
  }

  get #pauseMs(): number {
    const estimatedStepCount = 1 + this.dependencies.estimateBytes() / ESTIMATED_STEP_BYTES;
    return Math.max(PAUSE_MIN_MS, this.options.intervalMs / 2 / estimatedStepCount);
  }

  #scheduleStep(delayMs: number): void {
    this.dependencies.clock.setTimer(delayMs, () => this.#step());
  }
}

/** Appending this byte to a key gives the smallest key that sorts after it. */
const ZERO_BYTE = new Uint8Array(1);

/**
 * Reads every row of the applied state. The engine checks the checksum of each block that it reads. No
 * iterator stays open between steps, because it would keep the engine from freeing space.
 */
export class StateScrubPass implements ScrubPass {
  readonly #store: KeyValueStore<StateColumn>;
  #columnIndex = 0;
  #nextKey = EMPTY_BYTES;

  constructor(store: KeyValueStore<StateColumn>) {
    this.#store = store;
  }

  step(): { readonly rows: number; readonly bytes: number } | undefined {
    const column = STATE_COLUMNS[this.#columnIndex];
    if (column === undefined) return undefined;
    using iterator = this.#store.scan(column, this.#nextKey, undefined);
    let rows = 0;
    let bytes = 0;
    while (rows < SCRUB_STEP_ROWS && bytes < SCRUB_STEP_BYTES) {
      const row = iterator.next();
      if (row === undefined) {
        this.#columnIndex += 1;
        this.#nextKey = EMPTY_BYTES;
        break;
      }
      rows += 1;
      bytes += row.key.length + row.value.length;
      this.#nextKey = concatBytes([row.key, ZERO_BYTE]);
    }
    return { rows, bytes };
  }
}

/**
 * Reads every entry of the log. Verifies each entry's checksum, and verifies that the entry's chain hash
 * follows from the previous entry's chain hash.
 */
export class LogScrubPass implements ScrubPass {
  readonly #storage: Pick<LogStorage, "extent" | "read">;
  #nextIndex = 1;

  constructor(storage: Pick<LogStorage, "extent" | "read">) {
    this.#storage = storage;
  }

  step(): { readonly rows: number; readonly bytes: number } | undefined {
    const { compacted, chain, last } = this.#storage.extent;
    const from = Math.max(compacted.index + 1, this.#nextIndex);
    if (from > last) return undefined;
    // The previous chain hash is read again, because the log may have been truncated and rewritten since the
    // last step.
    let previousChainHash = from === compacted.index + 1 ? chain : this.#read(from - 1, from - 1)[0]!.chain;
    let bytes = 0;
    const entries = this.#read(from, Math.min(last, from + SCRUB_STEP_ROWS - 1));
    for (const entry of entries) {
      if (crcChainHash(previousChainHash, entry) !== entry.chain) {
        throw new StorageCorruptionError(
          `log entry ${entry.index} does not continue the log: its chain hash does not match`,
        );
      }
      previousChainHash = entry.chain;
      bytes += entry.data.length;
    }
    this.#nextIndex = from + entries.length;
    return { rows: entries.length, bytes };
  }

  #read(from: number, to: number): ReturnType<LogStorage["read"]> {
    return this.#storage.read(from as LogIndex, to as LogIndex, SCRUB_STEP_BYTES);
  }
}
