import type { Clock } from "@quorate/base";

/** A line that keeps repeating is written once in this interval, with its count. */
export const SUMMARY_INTERVAL_MS = 60_000;
/** How many equal lines are written before further ones are suppressed. */
const EQUAL_LINES_MAX = 3;
/**
 * How many warnings with the same message are written, even with different fields. A client can cause some
 * warnings with ever new fields.
 */
const WARNINGS_MAX = 100;
/** How many distinct lines are tracked. Further ones are not deduplicated. */
const LINES_MAX = 1000;

interface Repeats {
  /** The number of lines that may still be written. */
  allowance: number;
  /** The number of lines that were suppressed. */
  count: number;
  /** Writes the last suppressed line, with the number of repeats. */
  write: ((repeats: number) => void) | undefined;
}

/**
 * Deduplicates log lines, so that a repeating line doesn't bury the others. After the first few, its repeats
 * are counted, and written as one line.
 */
export class RepeatedLines {
  /**
   * The repeats, keyed by the whole line, or by the message of a warning. The most recently suppressed entry
   * is last.
   */
  readonly #repeats = new Map<string, Repeats>();

  constructor(private readonly clock: Pick<Clock, "setTimer">) {}

  /**
   * Counts a line, and decides whether to suppress it.
   *
   * @param line The whole line without its timestamp.
   * @param warning The line's message, if it is a warning.
   * @param write Writes the line with a number of repeats.
   * @returns True if the line must not be written now.
   */
  shouldSuppress(line: string, warning: string | undefined, write: (repeats: number) => void): boolean {
    if (this.#repeats.size === 0) this.#summarizeLater();
    if (this.#count(line, EQUAL_LINES_MAX, write)) return true;
    return warning !== undefined && this.#count(warning, WARNINGS_MAX, write);
  }

  /** Writes a summary for each suppressed line. A line that keeps repeating gets no new allowance. */
  summarize(): void {
    for (const [key, repeats] of [...this.#repeats]) {
      const { count, write } = repeats;
      repeats.count = 0;
      if (count === 0) this.#repeats.delete(key);
      else write?.(count);
    }
  }

  #count(key: string, allowance: number, write: Repeats["write"]): boolean {
    const repeats = this.#repeats.get(key) ?? { allowance, count: 0, write: undefined };
    if (repeats.allowance === 0) {
      this.#repeats.delete(key);
      this.#repeats.set(key, { allowance: 0, count: repeats.count + 1, write });
      return true;
    }
    repeats.allowance -= 1;
    if (this.#repeats.size < LINES_MAX || allowance === WARNINGS_MAX) this.#repeats.set(key, repeats);
    return false;
  }

  #summarizeLater(): void {
    this.clock.setTimer(SUMMARY_INTERVAL_MS, () => {
      this.summarize();
      if (this.#repeats.size > 0) this.#summarizeLater();
    });
  }
}
