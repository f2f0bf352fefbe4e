/** Time between two updates of the line, in milliseconds. */
const EVERY_MS = 200;

/** Shows the progress of a command in one line of the terminal. Writes nothing if the output is not a terminal. */
export class ProgressLine {
  #what = "";
  #done = 0;
  #total = 0;
  #shownAt = -Infinity;

  constructor(
    private readonly output: Pick<NodeJS.WriteStream, "isTTY" | "write">,
    private readonly unit = "keys",
  ) {}

  add(what: string, count: number, total: number): void {
    this.#what = what;
    this.#done += count;
    this.#total = total;
    const now = performance.now();
    if (now - this.#shownAt < EVERY_MS) return;
    this.#shownAt = now;
    this.#show();
  }

  /** Completes the line. The next count starts at 0. */
  end(): void {
    if (this.#done > 0) this.#show("\n");
    this.#done = 0;
  }

  #show(after = ""): void {
    if (!this.output.isTTY) return;
    const percent = this.#total === 0 ? 100 : Math.floor((this.#done * 100) / this.#total);
    this.output.write(`\r${this.#done} of ${this.#total} ${this.unit} ${this.#what} (${percent} %)${after}`);
  }
}

const BAR_WIDTH = 30;
/** Time between two lines in a log, in milliseconds. */
const LOGGED_EVERY_MS = 10_000;

/** Shows how far a long command has come: as a bar on a terminal, and as a line now and then in a log. */
export class ProgressBar {
  #shownAt = performance.now();
  #isOpen = false;

  constructor(private readonly output: Pick<NodeJS.WriteStream, "isTTY" | "write">) {}

  /** @param share From 0 to 1; 0 if it is unknown. */
  show(what: string, share: number): void {
    const { isTTY } = this.output;
    const now = performance.now();
    const isDue = now - this.#shownAt >= (isTTY ? EVERY_MS : LOGGED_EVERY_MS);
    if (!isDue && (!isTTY || (this.#isOpen && share < 1))) return;
    this.#shownAt = now;
    this.#isOpen = isTTY;
    const bar = "#".repeat(Math.floor(share * BAR_WIDTH)).padEnd(BAR_WIDTH, "-");
    const text = share === 0 ? what : `[${bar}] ${String(Math.floor(share * 100)).padStart(3)} % ${what}`;
    this.output.write(isTTY ? `\r${text}\x1b[K` : `${text}\n`);
  }

  /** Must come before other output. */
  end(): void {
    if (this.#isOpen) this.output.write("\n");
    this.#isOpen = false;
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
