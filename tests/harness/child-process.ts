import { spawn, type ChildProcess } from "node:child_process";

/** The result of a program that has ended. */
export interface ProcessResult {
  /** `null` if a signal ended the program. */
  readonly exitCode: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  /** The text for the program's standard input. */
  readonly input?: string;
  /** Milliseconds after which the program is killed. */
  readonly timeoutMs: number;
  readonly environment?: Readonly<Record<string, string>>;
  /** Kills the program, and lets the call reject. */
  readonly signal?: AbortSignal;
}

/**
 * Returns the variables of this process without those that steer the tests, of which a member or a service
 * would warn.
 */
export function inheritedEnvironment(): NodeJS.ProcessEnv {
  const testVariables = /^QUORATE_(?:TIER|STEP|SEED|CONTAINERS|PROGRAM|MUTATION|MUTANT_REPORT)$/;
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !testVariables.test(name)));
}

/**
 * Runs a program until it ends. A failing program is a normal result. Only a program that can't be started
 * throws.
 */
export function run(program: string, args: readonly string[], options: RunOptions): Promise<ProcessResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      stdio: ["pipe", "pipe", "pipe"],
      env: { ...inheritedEnvironment(), ...options.environment },
      timeout: options.timeoutMs,
      signal: options.signal,
      killSignal: "SIGKILL",
    });
    const output = new CapturedOutput(child);
    child.once("error", reject);
    child.stdin.on("error", () => undefined); // the program may end without reading its input
    child.stdin.end(options.input ?? "");
    // "close" and not "exit", because only then all output has been read.
    child.once("close", (exitCode, signal) => {
      resolve({ exitCode, signal, stdout: output.stdout, stderr: output.stderr });
    });
  });
}

const buildMaxMs = 180_000;

/**
 * Runs a program that must succeed, such as a compiler, git or docker.
 *
 * @returns Its standard output.
 * @throws {Error} It failed. The message contains its output.
 */
export async function succeed(
  program: string,
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<string> {
  const { exitCode, stdout, stderr } = await run(program, args, { timeoutMs: buildMaxMs, environment });
  if (exitCode !== 0)
    throw new Error(`${program} ${args.join(" ")} failed (${exitCode})\n${stdout}${stderr}`);
  return stdout;
}

/**
 * Collects the output of a child process, to show it when a test fails. Keeps the last 256 KiB of each
 * stream.
 */
export class CapturedOutput {
  stdout = "";
  stderr = "";

  constructor(child: ChildProcess) {
    child.stdout
      ?.setEncoding("utf8")
      .on("data", (text: string) => (this.stdout = keepTail(this.stdout + text)));
    child.stderr
      ?.setEncoding("utf8")
      .on("data", (text: string) => (this.stderr = keepTail(this.stderr + text)));
  }
}

const tailLength = 256 * 1024;

function keepTail(text: string): string {
  return text.length > tailLength ? text.slice(-tailLength) : text;
}

/** Kills a process and waits until it has ended. Does nothing if it has already ended. */
export async function killAndWait(child: ChildProcess, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = new Promise((resolve) => child.once("exit", resolve));
  child.kill(signal);
  await exited;
}

/** True while a process with this id exists and isn't a zombie. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
