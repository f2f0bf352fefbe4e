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
