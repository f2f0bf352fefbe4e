import { readdir, readFile } from "node:fs/promises";

/** What the operating system knows about an unresponsive process. */
export interface ProcessActivity {
  /**
   * True if one of the process's threads is running, runnable, or in uninterruptible sleep, such as while it
   * waits for a page of its memory.
   */
  readonly isRunnable: boolean;
  /** The CPU time that the process has used, in milliseconds. */
  readonly cpuTimeMs: number;
}

/** The length of a clock tick in `/proc`. It is the same on every architecture that Node supports. */
const PROC_CLOCK_TICK_MS = 10;

/**
 * Reads the activity of a process from `/proc`. Returns `undefined` if that fails, as it does on all systems
 * but Linux.
 */
export async function processActivity(pid: number): Promise<ProcessActivity | undefined> {
  try {
    const statFields = await readStatFields(`/proc/${pid}`);
    const cpuTimeMs = (Number(statFields[11]) + Number(statFields[12])) * PROC_CLOCK_TICK_MS;
    for (const threadId of await readdir(`/proc/${pid}/task`)) {
      const [threadState] = await readStatFields(`/proc/${pid}/task/${threadId}`);
      if (threadState === "R" || threadState === "D") return { isRunnable: true, cpuTimeMs };
    }
    return { isRunnable: false, cpuTimeMs };
  } catch {
    return undefined;
  }
}

/**
 * Reads a `stat` file of `/proc`, and returns the fields that follow the program's name. The name is cut off
 * first, because it may contain spaces.
 */
async function readStatFields(directory: string): Promise<string[]> {
  const text = await readFile(`${directory}/stat`, "latin1");
  return text.slice(text.lastIndexOf(")") + 2).split(" ");
}
