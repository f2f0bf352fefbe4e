import { openSync, writeSync } from "node:fs";
import { ReadStream } from "node:tty";

/** Reads secrets from the terminal, without echoing them. */
export interface Terminal {
  promptSecret(prompt: string): Promise<string>;
}

const TERMINAL = "/dev/tty";
const ENTER: ReadonlySet<string> = new Set(["\r", "\n", "\x04"]);
const ERASE: ReadonlySet<string> = new Set(["\b", "\x7f"]);
const ERASE_LINE = "\x15";
const INTERRUPT = "\x03";

/**
 * Runs `action` with the terminal of this process, even if standard input and output are redirected.
 *
 * @returns `undefined` if there is no terminal.
 */
export async function withTerminal<T>(action: (terminal: Terminal) => Promise<T>): Promise<T | undefined> {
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
  input.setEncoding("utf8").on("data", (text: string) => reader.onInput(text));
  try {
    return await action(reader);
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

/** Turns keystrokes into lines. Keystrokes that arrive before a prompt are kept for the next prompt. */
export class SecretReader implements Terminal {
  #keys: string[] = [];
  #line: string[] = [];
  #resolvePrompt: ((secret: string) => void) | undefined;

  constructor(private readonly dependencies: SecretReaderDependencies) {}

  promptSecret(prompt: string): Promise<string> {
    this.dependencies.write(prompt);
    return new Promise((resolve) => {
      this.#resolvePrompt = resolve;
      this.#read();
    });
  }

  onInput(text: string): void {
    for (const key of text) this.#keys.push(key);
    this.#read();
  }

  #read(): void {
    while (this.#resolvePrompt !== undefined && this.#keys.length > 0) {
      const key = this.#keys.shift()!;
      if (ENTER.has(key)) this.#finish();
      else if (key === INTERRUPT) this.dependencies.interrupt();
      else if (key === ERASE_LINE) this.#line = [];
      else if (ERASE.has(key)) this.#line.pop();
      else this.#line.push(key);
    }
  }

  #finish(): void {
    const resolve = this.#resolvePrompt;
    const secret = this.#line.join("");
    this.#resolvePrompt = undefined;
    this.#line = [];
    this.dependencies.write("\n");
    resolve?.(secret);
  }
}
