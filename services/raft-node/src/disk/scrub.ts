import type { ActorRef, Clock } from "@quorate/base";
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
  /** Everything is read once within this many milliseconds. */
  readonly intervalMs: number;
}

export interface ScrubDependencies {
  readonly begin: () => ScrubPass;
  /** Returns an estimate of the bytes in one pass. */
  readonly bytes: () => number;
  readonly reports: ActorRef<ScrubReport>;
  readonly clock: Clock;
}

/** Limit of one step. It blocks its thread for a few milliseconds. */
export const SCRUB_STEP_BYTES = 256 * 1024;
export const SCRUB_STEP_ROWS = 500;
/**
 * Estimate for rows of the usual size. With smaller rows a pass has more steps than planned, and takes longer than half
 * of the interval.
 */
const STEP_BYTES_PLANNED = SCRUB_STEP_ROWS * 256;
/** Leaves time for the main work of the thread, even if there is much to read. */
const PAUSE_MIN_MS = 5;

/**
 * Reads everything once per interval. So damage is found while other members still have a sound copy, and not only when
 * the row is needed. The steps are spread evenly over half of the interval. A restart begins again. Damage is thrown as
 * an error.
 */
export class Scrub {
  #pass: ScrubPass | undefined;
  #startedAt = 0;
  #rows = 0;
  #bytes = 0;
  #isPaused = false;

  constructor(
    private readonly options: ScrubOptions,
    private readonly dependencies: ScrubDependencies,
  ) {
    this.#begin();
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

  #begin(): void {
    this.#startedAt = this.dependencies.clock.now();
    this.#rows = 0;
    this.#bytes = 0;
    this.#later(this.#pauseMs);
  }

  #turn(): void {
    if (this.#isPaused) return this.#begin();
    this.#pass ??= this.dependencies.begin();
    const read = this.#pass.step();
    if (read === undefined) return this.#end();
    this.#rows += read.rows;
    this.#bytes += read.bytes;
    this.#later(this.#pauseMs);
  }

  #end(): void {
    const { clock, reports } = this.dependencies;
    const { database, intervalMs } = this.options;
    const tookMs = clock.now() - this.#startedAt;
    this.#pass = undefined;
    reports.tell({ kind: "scrubbed", database, rows: this.#rows, bytes: this.#bytes, tookMs });
    clock.setTimer(Math.max(PAUSE_MIN_MS, intervalMs - tookMs), () => this.#begin());
  }

  get #pauseMs(): number {
    const steps = 1 + this.dependencies.bytes() / STEP_BYTES_PLANNED;
    return Math.max(PAUSE_MIN_MS, this.options.intervalMs / 2 / steps);
  }

  #later(delayMs: number): void {
    this.dependencies.clock.setTimer(delayMs, () => this.#turn());
  }
}
