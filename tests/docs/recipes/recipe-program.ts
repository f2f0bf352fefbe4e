import { spawn, type ChildProcess } from "node:child_process";
import { killAndWait } from "../../harness/child-process";
import type { RecipeLanguage } from "./recipe-pages";

/** A program from a page of recipes, and the lines that it prints. */
export class RecipeProgram {
  readonly lines: string[] = [];
  /** How often the program has ended by itself, without an error. */
  ended = 0;
  /** What the program wrote to stderr. */
  errors = "";
  #child: ChildProcess | undefined;
  #shouldRun = true;

  constructor(
    readonly language: RecipeLanguage,
    private readonly command: readonly string[],
  ) {
    this.#spawn();
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  toString(): string {
    return `${this.command.slice(1).join(" ")}: ${this.lines.slice(-3).join(" | ")}\n${this.errors}`;
  }

  /** Lets the program end by itself, and doesn't start it again. */
  async finish(): Promise<void> {
    this.#shouldRun = false;
    const child = this.#child;
    if (child !== undefined) await new Promise((resolve) => child.once("close", resolve));
  }

  async kill(): Promise<void> {
    this.#shouldRun = false;
    if (this.#child !== undefined) await killAndWait(this.#child);
  }

  /** Starts it, and again each time when it has ended without an error. */
  #spawn(): void {
    const [program, ...args] = this.command as [string, ...string[]];
    const child = spawn(program, args, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...this.language.environment },
    });
    this.#child = child;
    let rest = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      this.lines.push(...lines);
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => (this.errors += text));
    child.once("close", (code) => {
      this.#child = undefined;
      if (code !== 0) return;
      this.ended += 1;
      if (this.#shouldRun) this.#spawn();
    });
  }
}
