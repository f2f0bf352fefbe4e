import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { CapturedOutput, killAndWait } from "./child-process";
import { eventually } from "./eventually";

const WITHIN_MS = 20_000;

/** A command that runs until it gets a signal, with its output. */
export class RunningCommand implements AsyncDisposable {
  readonly output: CapturedOutput;

  constructor(readonly child: ChildProcess) {
    this.output = new CapturedOutput(child);
  }

  async untilPrinted(text: string): Promise<void> {
    const printed = (): boolean => this.output.stdout.includes(text);
    await eventually(`"${text}" to be printed`, { withinMs: WITHIN_MS }, printed);
  }

  /** Sends the signal, if there is one, and returns the exit code once all output was read. */
  async end(signal?: NodeJS.Signals): Promise<number | null> {
    const closed = once(this.child, "close");
    if (signal !== undefined) this.child.kill(signal);
    const [exitCode] = (await closed) as [number | null];
    return exitCode;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await killAndWait(this.child);
  }
}

/**
 * Runs a program in a terminal of its own. All that it prints is in `stdout`. No argument may have a single
 * quote.
 */
export function inTerminal(args: readonly string[]): RunningCommand {
  const line = `exec ${args.map((arg) => `'${arg}'`).join(" ")}`;
  return new RunningCommand(spawn("script", ["-qec", line, "/dev/null"]));
}
