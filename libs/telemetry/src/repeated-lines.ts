import type { Clock } from "@quorate/base";

/** A state that repeats gets one line in this time. */
export const REPEATS_MS = 60_000;
/** An event that happens only a few times gets all its lines. */
const EQUAL_LINES_MAX = 3;
/** A client can cause some warnings with ever new facts. */
const WARNINGS_MAX = 100;
/** Lines beyond this number are not compared. */
const LINES_MAX = 1000;

interface Repeats {
  /** The number of lines that may still be written. */
  room: number;
  /** The number of lines that were held back. */
  count: number;
  /** Writes the last of them. */
  write: ((repeats: number) => void) | undefined;
}

/** Keeps a line that repeats from burying the others. After the first few, its repeats are counted, and written as one line. */
export class RepeatedLines {
  /** By the whole line, or by the message of a warning. The one that was held back last is at the end. */
  readonly #repeats = new Map<string, Repeats>();

  constructor(private readonly clock: Pick<Clock, "setTimer">) {}

  /**
   * @param line All of the line but its time.
   * @param warning Its message, if it is a warning.
   * @param write Writes the line with a number of repeats.
   * @returns True if the line must not be written now.
   */
  holdsBack(line: string, warning: string | undefined, write: (repeats: number) => void): boolean {
    if (this.#repeats.size === 0) this.#summarizeLater();
    if (this.#count(line, EQUAL_LINES_MAX, write)) return true;
    return warning !== undefined && this.#count(warning, WARNINGS_MAX, write);
  }

  /** Writes what was held back. A line that goes on repeating gets no room again. */
  summarize(): void {
    for (const [key, repeats] of [...this.#repeats]) {
      const { count, write } = repeats;
      repeats.count = 0;
      if (count === 0) this.#repeats.delete(key);
      else write?.(count);
    }
  }

  #count(key: string, room: number, write: Repeats["write"]): boolean {
    const repeats = this.#repeats.get(key) ?? { room, count: 0, write: undefined };
    if (repeats.room === 0) {
      this.#repeats.delete(key);
      this.#repeats.set(key, { room: 0, count: repeats.count + 1, write });
      return true;
    }
    repeats.room -= 1;
    if (this.#repeats.size < LINES_MAX || room === WARNINGS_MAX) this.#repeats.set(key, repeats);
    return false;
  }

  #summarizeLater(): void {
    this.clock.setTimer(REPEATS_MS, () => {
      this.summarize();
      if (this.#repeats.size > 0) this.#summarizeLater();
    });
  }
}
