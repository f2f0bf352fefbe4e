import { durationText } from "@quorate/inspection";

type ProgressStream = Pick<NodeJS.WriteStream, "isTTY" | "write">;

/**
 * The minimum time between two progress updates on a terminal, where each update overwrites the same line.
 */
const TERMINAL_INTERVAL_MS = 200;
/** The minimum time between two progress updates in a log, where each update adds a line. */
const LOG_INTERVAL_MS = 10_000;
/**
 * The remaining time is estimated only after a step has run this long. A shorter sample says too little about
 * the rate.
 */
const ESTIMATE_AFTER_MS = 1000;
const BAR_WIDTH_CHARACTERS = 20;

/**
 * Shows the progress of a long command and the time left: as a bar on a terminal, and as an occasional line
 * in a log.
 */
export class ProgressBar {
  #lastShownAt: number;
  #isBarOnScreen = false;
  /**
   * The time and progress of the first update in the current step. The remaining time is estimated from the
   * progress made since then.
   */
  #stepStart: { readonly timeMs: number; readonly fraction: number } | undefined;
  #fractionDone = 0;

  constructor(
    private readonly output: ProgressStream,
    private readonly now = (): number => performance.now(),
  ) {
    this.#lastShownAt = now();
  }

  /**
   * Updates the progress.
   *
   * @param fractionDone From 0 to 1; 0 if it is unknown. If it decreases, a new step has begun.
   */
  show(label: string, fractionDone: number): void {
    const { isTTY } = this.output;
    const now = this.now();
    if (this.#stepStart === undefined || fractionDone < this.#fractionDone || this.#fractionDone === 0)
      this.#stepStart = { timeMs: now, fraction: fractionDone };
    const hasJustCompleted = fractionDone >= 1 && this.#fractionDone < 1 && this.#isBarOnScreen;
    this.#fractionDone = fractionDone;
    if (now - this.#lastShownAt < (isTTY ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS) && !hasJustCompleted)
      return;
    this.#lastShownAt = now;
    this.#isBarOnScreen = isTTY;
    const bar = "#".repeat(Math.floor(fractionDone * BAR_WIDTH_CHARACTERS)).padEnd(BAR_WIDTH_CHARACTERS, "-");
    const percent = String(Math.floor(fractionDone * 100)).padStart(3);
    const text = fractionDone === 0 ? label : `[${bar}] ${percent} % ${label}${this.#formatTimeLeft(now)}`;
    this.output.write(isTTY ? `\r${text}\x1b[K` : `${text}\n`);
  }

  /** Ends the progress line with a newline. Call this or {@link clear} before printing anything else. */
  end(): void {
    if (this.#isBarOnScreen) this.output.write("\n");
    this.#isBarOnScreen = false;
  }

  /** Erases the progress line. The next update draws it again. */
  clear(): void {
    if (this.#isBarOnScreen) this.output.write("\r\x1b[K");
    this.#isBarOnScreen = false;
  }

  #formatTimeLeft(now: number): string {
    const elapsedMs = now - this.#stepStart!.timeMs;
    const fractionGained = this.#fractionDone - this.#stepStart!.fraction;
    if (elapsedMs < ESTIMATE_AFTER_MS || fractionGained <= 0 || this.#fractionDone >= 1) return "";
    return `, about ${durationText(Math.max(1, (elapsedMs * (1 - this.#fractionDone)) / fractionGained / 1000))} left`;
  }
}

/** A {@link ProgressBar} that shows a count of items, such as "10 of 50 keys written". */
export class ProgressLine {
  readonly #bar: ProgressBar;
  #doneCount = 0;

  constructor(
    output: ProgressStream,
    /** The name of the counted items, in the plural. */
    private readonly unit = "keys",
  ) {
    this.#bar = new ProgressBar(output);
  }

  /** Adds `count` to the number of finished items, and shows the progress. */
  add(label: string, count: number, total: number): void {
    this.set(label, this.#doneCount + count, total);
  }

  set(label: string, doneCount: number, total: number): void {
    this.#doneCount = doneCount;
    this.#bar.show(
      `${doneCount} of ${total} ${this.unit} ${label}`,
      total === 0 ? 1 : Math.min(1, doneCount / total),
    );
  }

  /** Ends the progress line with a newline, and resets the count to 0. */
  end(): void {
    this.#bar.end();
    this.#doneCount = 0;
  }
}

const WAIT_REPORT_INTERVAL_MS = 2000;

/**
 * Calls `onWait` every two seconds until `pending` settles, so that the user can tell a slow command from a
 * hanging one.
 */
export async function withProgress<T>(onWait: (seconds: number) => void, pending: Promise<T>): Promise<T> {
  let seconds = 0;
  const timer = setInterval(() => {
    seconds += WAIT_REPORT_INTERVAL_MS / 1000;
    onWait(seconds);
  }, WAIT_REPORT_INTERVAL_MS);
  try {
    return await pending;
  } finally {
    clearInterval(timer);
  }
}

/**
 * Prints a progress message to standard error, but only if standard error is a terminal, so that scripts
 * don't see the message.
 */
export function printIfTerminal(text: string): void {
  if (process.stderr.isTTY) console.error(text);
}
