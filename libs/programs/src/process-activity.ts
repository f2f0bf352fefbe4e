import { readdir, readFile } from "node:fs/promises";

/** What the system knows about a process that doesn't answer. */
export interface ProcessActivity {
  /** One of its threads runs, or waits for a processor or for its memory. */
  readonly wantsToRun: boolean;
  /** Processor time since its start, in milliseconds. */
  readonly usedMs: number;
}

/** Linux reports times in these units on every architecture that Node supports. */
const TICK_MS = 10;

/** @returns `undefined` if the system doesn't tell. Only Linux does. */
export async function processActivity(pid: number): Promise<ProcessActivity | undefined> {
  try {
    const whole = await statOf(`/proc/${pid}`);
    const usedMs = (Number(whole[11]) + Number(whole[12])) * TICK_MS;
    for (const thread of await readdir(`/proc/${pid}/task`)) {
      const [state] = await statOf(`/proc/${pid}/task/${thread}`);
      if (state === "R" || state === "D") return { wantsToRun: true, usedMs };
    }
    return { wantsToRun: false, usedMs };
  } catch {
    return undefined;
  }
}

/** Returns the fields after the program's name, which may hold spaces. */
async function statOf(folder: string): Promise<string[]> {
  const text = await readFile(`${folder}/stat`, "latin1");
  return text.slice(text.lastIndexOf(")") + 2).split(" ");
}
