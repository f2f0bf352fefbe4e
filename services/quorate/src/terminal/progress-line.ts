import { durationText } from "@quorate/inspection";

type Output = Pick<NodeJS.WriteStream, "isTTY" | "write">;

/** Time between two updates of a terminal's line, and between two lines in a log, in milliseconds. */
const EVERY_MS = 200;
const LOGGED_EVERY_MS = 10_000;
/** The pace of a shorter time says too little about the rest. */
const ESTIMATE_AFTER_MS = 1000;
const BAR_WIDTH = 20;

/** Shows how far a long command has come, and the time left: as a bar on a terminal, and as a line now and then in a log. */
export class ProgressBar {
  #shownAt: number;
  #isOpen = false;
  /** The first report of the current step, and the share of the last one. */
  #start: { readonly at: number; readonly share: number } | undefined;
  #share = 0;

  constructor(
    private readonly output: Output,
    private readonly now = (): number => performance.now(),
  ) {
    this.#shownAt = now();
  }

  /** @param share From 0 to 1; 0 if it is unknown. If it falls, another step has begun. */
  show(what: string, share: number): void {
    const { isTTY } = this.output;
    const now = this.now();
    if (this.#start === undefined || share < this.#share || this.#share === 0)
      this.#start = { at: now, share };
    const isEnding = share >= 1 && this.#share < 1 && this.#isOpen;
    this.#share = share;
    if (now - this.#shownAt < (isTTY ? EVERY_MS : LOGGED_EVERY_MS) && !isEnding) return;
    this.#shownAt = now;
    this.#isOpen = isTTY;
    const bar = "#".repeat(Math.floor(share * BAR_WIDTH)).padEnd(BAR_WIDTH, "-");
    const percent = String(Math.floor(share * 100)).padStart(3);
    const text = share === 0 ? what : `[${bar}] ${percent} % ${what}${this.#timeLeft(now)}`;
    this.output.write(isTTY ? `\r${text}\x1b[K` : `${text}\n`);
  }

  /** Completes the line. This or {@link clear} must come before other output. */
  end(): void {
    if (this.#isOpen) this.output.write("\n");
    this.#isOpen = false;
  }

  /** Takes the line away until the next report. */
  clear(): void {
    if (this.#isOpen) this.output.write("\r\x1b[K");
    this.#isOpen = false;
  }

  #timeLeft(now: number): string {
    const tookMs = now - this.#start!.at;
    const gained = this.#share - this.#start!.share;
    if (tookMs < ESTIMATE_AFTER_MS || gained <= 0 || this.#share >= 1) return "";
    return `, about ${durationText(Math.max(1, (tookMs * (1 - this.#share)) / gained / 1000))} left`;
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

  add(what: string, count: number, total: number): void {
    this.reach(what, this.#done + count, total);
  }

  reach(what: string, done: number, total: number): void {
    this.#done = done;
    this.#bar.show(`${done} of ${total} ${this.unit} ${what}`, total === 0 ? 1 : Math.min(1, done / total));
  }

  /** Completes the line. The next count starts at 0. */
  end(): void {
    this.#bar.end();
    this.#done = 0;
  }
}

const NOTICE_MS = 2000;

/** Calls `notice` every two seconds until `work` has ended, so that nobody takes a slow command for one that hangs. */
export async function withProgress<T>(notice: (seconds: number) => void, work: Promise<T>): Promise<T> {
  let seconds = 0;
  const timer = setInterval(() => notice((seconds += NOTICE_MS / 1000)), NOTICE_MS);
  try {
    return await work;
  } finally {
    clearInterval(timer);
  }
}

/** Prints progress for people. Scripts that read standard error don't get it. */
export function tellTerminal(text: string): void {
  if (process.stderr.isTTY) console.error(text);
}
