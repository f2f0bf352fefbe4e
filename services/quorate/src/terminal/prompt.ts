import { openSync, writeSync } from "node:fs";
import { ReadStream } from "node:tty";

/** Reads secrets, which the terminal doesn't show. */
export interface Terminal {
  askSecret(prompt: string): Promise<string>;
}

const TERMINAL = "/dev/tty";
const ENTER: ReadonlySet<string> = new Set(["\r", "\n", "\x04"]);
const ERASE: ReadonlySet<string> = new Set(["\b", "\x7f"]);
const ERASE_LINE = "\x15";
const INTERRUPT = "\x03";

/**
 * Runs `work` with the terminal of this process, also if standard input and output lead elsewhere.
 *
 * @returns `undefined` if there is no terminal.
 */
export async function withTerminal<T>(work: (terminal: Terminal) => Promise<T>): Promise<T | undefined> {
  let file: number;
  try {
    file = openSync(TERMINAL, "r+");
  } catch {
    return undefined;
  }
  const input = new ReadStream(file);
  input.setRawMode(true);
  const reader = new SecretReader({
    write: (text) => void writeSync(file, text),
    interrupt: () => {
      input.setRawMode(false);
      process.kill(process.pid, "SIGINT");
    },
  });
  input.setEncoding("utf8").on("data", (text: string) => reader.typed(text));
  try {
    return await work(reader);
  } finally {
    input.setRawMode(false);
    input.destroy();
  }
}

export interface SecretReaderDependencies {
  readonly write: (text: string) => void;
  /** Called for Ctrl-C. */
  readonly interrupt: () => void;
}

/** Turns the keys that are typed into lines. Keys that come before a question belong to the next one. */
export class SecretReader implements Terminal {
  #keys: string[] = [];
  #line: string[] = [];
  #answer: ((secret: string) => void) | undefined;

  constructor(private readonly dependencies: SecretReaderDependencies) {}

  askSecret(prompt: string): Promise<string> {
    this.dependencies.write(prompt);
    return new Promise((resolve) => {
      this.#answer = resolve;
      this.#read();
    });
  }

  typed(text: string): void {
    for (const key of text) this.#keys.push(key);
    this.#read();
  }

  #read(): void {
    while (this.#answer !== undefined && this.#keys.length > 0) {
      const key = this.#keys.shift()!;
      if (ENTER.has(key)) this.#finish();
      else if (key === INTERRUPT) this.dependencies.interrupt();
      else if (key === ERASE_LINE) this.#line = [];
      else if (ERASE.has(key)) this.#line.pop();
      else this.#line.push(key);
    }
  }

  #finish(): void {
    const answer = this.#answer;
    const secret = this.#line.join("");
    this.#answer = undefined;
    this.#line = [];
    this.dependencies.write("\n");
    answer?.(secret);
  }
}
