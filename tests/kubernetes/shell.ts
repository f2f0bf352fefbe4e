import { run } from "../harness/child-process";
import { eventually } from "../harness/eventually";

/** The longest time for one command or one wait. Several control planes may share two cores. */
export const STEP_MS = 600_000;

/**
 * Runs lines of bash as an operator types them.
 *
 * @returns Their output.
 * @throws {Error} One has failed.
 */
export async function shell(lines: string, input = "", prefix: readonly string[] = []): Promise<string> {
  const [program, ...args] = [...prefix, "bash", "-eo", "pipefail", "-c", lines];
  const { exitCode, stdout, stderr } = await run(program, args, { timeoutMs: STEP_MS, input });
  if (exitCode !== 0) throw new Error(`${lines}\nended with ${exitCode}:\n${(stdout + stderr).slice(-6000)}`);
  return stdout.trim();
}

export function until<T>(what: string, look: () => Promise<T | undefined | false> | T | false): Promise<T> {
  return eventually(what, { withinMs: STEP_MS / 2, everyMs: 1000 }, look);
}

/** Prints a figure or a step at once. Jest would hold it back until the end of the file. */
export function report(text: string): void {
  process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);
}
