import { durationText } from "@quorate/inspection";

type Output = Pick<NodeJS.WriteStream, "isTTY" | "write">;

/** Time between two updates of a terminal's line, and between two lines in a log, in milliseconds. */
const TERMINAL_INTERVAL_MS = 200;
const LOG_INTERVAL_MS = 10_000;
/** The time left is estimated only after this long. A shorter sample says too little about the rate. */
const ESTIMATE_AFTER_MS = 1000;
const BAR_WIDTH = 20;

/**
 * Shows the progress of a long command and the time left: as a bar on a terminal, and as an occasional line
 * in a log.
 */
export class ProgressBar {
  #shownAt: number;
  #isLineOpen = false;
  /**
   * The time and progress of the first update in the current step. The estimate of the time left starts
   * there.
   */
  #start: { readonly at: number; readonly fraction: number } | undefined;
  #fraction = 0;

  constructor(
    private readonly output: Output,
    private readonly now = (): number => performance.now(),
  ) {
    this.#shownAt = now();
  }

  /**
   * Updates the progress.
   *
   * @param fraction From 0 to 1; 0 if it is unknown. If it decreases, a new step has begun.
   */
  show(label: string, fraction: number): void {
    const { isTTY } = this.output;
    const now = this.now();
    if (this.#start === undefined || fraction < this.#fraction || this.#fraction === 0)
      this.#start = { at: now, fraction };
    const isEnding = fraction >= 1 && this.#fraction < 1 && this.#isLineOpen;
    this.#fraction = fraction;
    if (now - this.#shownAt < (isTTY ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS) && !isEnding) return;
    this.#shownAt = now;
    this.#isLineOpen = isTTY;
    const bar = "#".repeat(Math.floor(fraction * BAR_WIDTH)).padEnd(BAR_WIDTH, "-");
    const percent = String(Math.floor(fraction * 100)).padStart(3);
    const text = fraction === 0 ? label : `[${bar}] ${percent} % ${label}${this.#timeLeft(now)}`;
    this.output.write(isTTY ? `\r${text}\x1b[K` : `${text}\n`);
  }

  /** Completes the line. This or {@link clear} must come before other output. */
  end(): void {
    if (this.#isLineOpen) this.output.write("\n");
    this.#isLineOpen = false;
  }

  /** Erases the line until the next update. */
  clear(): void {
    if (this.#isLineOpen) this.output.write("\r\x1b[K");
    this.#isLineOpen = false;
  }

  #timeLeft(now: number): string {
    const tookMs = now - this.#start!.at;
    const gained = this.#fraction - this.#start!.fraction;
    if (tookMs < ESTIMATE_AFTER_MS || gained <= 0 || this.#fraction >= 1) return "";
    return `, about ${durationText(Math.max(1, (tookMs * (1 - this.#fraction)) / gained / 1000))} left`;
  }
}

/** A {@link ProgressBar} for work that can be counted. */
export class ProgressLine {
  readonly #bar: ProgressBar;
  #done = 0;

  constructor(
    output: Output,
    private readonly unit = "keys",
  ) {
    this.#bar = new ProgressBar(output);
  }

  add(label: string, count: number, total: number): void {
    this.set(label, this.#done + count, total);
  }

  set(label: string, done: number, total: number): void {
    this.#done = done;
    this.#bar.show(`${done} of ${total} ${this.unit} ${label}`, total === 0 ? 1 : Math.min(1, done / total));
  }

  /** Completes the line. The next count starts at 0. */
  end(): void {
    this.#bar.end();
    this.#done = 0;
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

/** Prints a progress message to standard error, but only if that is a terminal. Scripts don't get it. */
export function printIfTerminal(text: string): void {
  if (process.stderr.isTTY) console.error(text);
}
