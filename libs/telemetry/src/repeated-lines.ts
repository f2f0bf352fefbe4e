import type { Clock } from "@quorate/base";

/** A line that keeps repeating is written once in this interval, with its count. */
export const SUMMARY_INTERVAL_MS = 60_000;
/** How many equal lines are written before further ones are suppressed. */
const EQUAL_LINES_MAX = 3;
/**
 * How many warnings with the same message are written before further ones are suppressed, even if their
 * fields differ. A client can trigger some warnings with different fields each time.
 */
const SAME_MESSAGE_WARNINGS_MAX = 100;
/** How many distinct lines are tracked. Further ones are not deduplicated. */
const TRACKED_LINES_MAX = 1000;

interface RepeatState {
  /** How many more repeats of the line may be written before it is suppressed. */
  allowance: number;
  /** The number of lines that were suppressed since the last summary. */
  count: number;
  /** Writes the last suppressed line, with the number of repeats. */
  write: ((repeats: number) => void) | undefined;
}

/**
 * Deduplicates log lines, so that a repeating line doesn't bury the others. The first few repeats of a line
 * are written. Further repeats are only counted, and are written as one summary line.
 */
export class RepeatedLines {
  /**
   * The repeat state of each tracked line. The key is the whole line, or only the message if equal warnings
   * are counted. The most recently suppressed line is last in the map.
   */
  readonly #repeatStates = new Map<string, RepeatState>();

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
    if (this.#repeatStates.size === 0) this.#summarizeLater();
    if (this.#countAndCheckSuppressed(line, EQUAL_LINES_MAX, write)) return true;
    return warning !== undefined && this.#countAndCheckSuppressed(warning, SAME_MESSAGE_WARNINGS_MAX, write);
  }

  /**
   * Writes a summary with the repeat count for each suppressed line. A line that has repeated since the last
   * summary stays suppressed, and the other lines are forgotten.
   */
  summarize(): void {
    for (const [key, repeatState] of [...this.#repeatStates]) {
      const { count, write } = repeatState;
      repeatState.count = 0;
      if (count === 0) this.#repeatStates.delete(key);
      else write?.(count);
    }
  }

  #countAndCheckSuppressed(key: string, allowance: number, write: RepeatState["write"]): boolean {
    const repeatState = this.#repeatStates.get(key) ?? { allowance, count: 0, write: undefined };
    if (repeatState.allowance === 0) {
      this.#repeatStates.delete(key);
      this.#repeatStates.set(key, { allowance: 0, count: repeatState.count + 1, write });
      return true;
    }
    repeatState.allowance -= 1;
    if (this.#repeatStates.size < TRACKED_LINES_MAX || allowance === SAME_MESSAGE_WARNINGS_MAX)
      this.#repeatStates.set(key, repeatState);
    return false;
  }

  #summarizeLater(): void {
    this.clock.setTimer(SUMMARY_INTERVAL_MS, () => {
      this.summarize();
      if (this.#repeatStates.size > 0) this.#summarizeLater();
    });
  }
}
