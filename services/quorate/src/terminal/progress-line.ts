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
