import { openSync, writeSync } from "node:fs";
import { ReadStream } from "node:tty";

/** Reads secrets from the terminal, without echoing them. */
export interface Terminal {
  promptSecret(prompt: string): Promise<string>;
}

const TERMINAL_PATH = "/dev/tty";
/** The keystrokes that end the input: carriage return, line feed and Ctrl-D. */
const ENTER_KEYS: ReadonlySet<string> = new Set(["\r", "\n", "\x04"]);
const BACKSPACE_KEYS: ReadonlySet<string> = new Set(["\b", "\x7f"]);
/** Ctrl-U. */
const ERASE_LINE_KEY = "\x15";
/** Ctrl-C. */
const INTERRUPT_KEY = "\x03";

/**
 * Runs `action` with the terminal of this process, even if standard input and output are redirected.
 *
 * @returns `undefined` if there is no terminal.
 */
export async function withTerminal<T>(action: (terminal: Terminal) => Promise<T>): Promise<T | undefined> {
  let terminalDescriptor: number;
  try {
    terminalDescriptor = openSync(TERMINAL_PATH, "r+");
  } catch {
    return undefined;
  }
  const terminalInput = new ReadStream(terminalDescriptor);
  terminalInput.setRawMode(true);
  const reader = new SecretReader({
    write: (text) => void writeSync(terminalDescriptor, text),
    interrupt: () => {
      terminalInput.setRawMode(false);
      process.kill(process.pid, "SIGINT");
    },
  });
  terminalInput.setEncoding("utf8").on("data", (text: string) => reader.onInput(text));
  try {
    return await action(reader);
  } finally {
    terminalInput.setRawMode(false);
    terminalInput.destroy();
  }
}

export interface SecretReaderDependencies {
  readonly write: (text: string) => void;
  /** Called for Ctrl-C. */
  readonly interrupt: () => void;
}

/** Turns keystrokes into lines. Keystrokes that arrive before a prompt are kept for the next prompt. */
export class SecretReader implements Terminal {
  #pendingKeystrokes: string[] = [];
  #typedCharacters: string[] = [];
  #resolvePrompt: ((secret: string) => void) | undefined;

  constructor(private readonly dependencies: SecretReaderDependencies) {}

  promptSecret(prompt: string): Promise<string> {
    this.dependencies.write(prompt);
    return new Promise((resolve) => {
      this.#resolvePrompt = resolve;
      this.#processKeystrokes();
    });
  }

  onInput(text: string): void {
    for (const keystroke of text) this.#pendingKeystrokes.push(keystroke);
    this.#processKeystrokes();
  }

  #processKeystrokes(): void {
    while (this.#resolvePrompt !== undefined && this.#pendingKeystrokes.length > 0) {
      const keystroke = this.#pendingKeystrokes.shift()!;
      if (ENTER_KEYS.has(keystroke)) this.#finishPrompt();
      else if (keystroke === INTERRUPT_KEY) this.dependencies.interrupt();
      else if (keystroke === ERASE_LINE_KEY) this.#typedCharacters = [];
      else if (BACKSPACE_KEYS.has(keystroke)) this.#typedCharacters.pop();
      else this.#typedCharacters.push(keystroke);
    }
  }

  #finishPrompt(): void {
    const resolve = this.#resolvePrompt;
    const secret = this.#typedCharacters.join("");
    this.#resolvePrompt = undefined;
    this.#typedCharacters = [];
    this.dependencies.write("\n");
    resolve?.(secret);
  }
}
