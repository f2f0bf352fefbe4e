import { readdirSync, readFileSync } from "node:fs";

export interface ThreadUsage {
  /** CPU time since the thread's start. */
  readonly cpuMs: number;
  /** Time in which it was ready to run, but had no core. */
  readonly waitMs: number;
  /** How often it has slept, and was woken by a timer or a message. */
  readonly wakeUps: number;
}

const UNUSED: ThreadUsage = { cpuMs: 0, waitMs: 0, wakeUps: 0 };

/**
 * The CPU usage of each thread of some processes, by thread id and name. Empty on other systems than Linux.
 */
export function threadUsage(pids: readonly number[]): ReadonlyMap<string, ThreadUsage> {
  const usage = new Map<string, ThreadUsage>();
  for (const pid of pids) {
    for (const thread of namesIn(`/proc/${pid}/task`)) {
      const directory = `/proc/${pid}/task/${thread}`;
      const [nanoseconds = "", waited] = readOrEmpty(`${directory}/schedstat`).split(" ");
      const switches = /^voluntary_ctxt_switches:\s+(\d+)$/m.exec(readOrEmpty(`${directory}/status`))?.[1];
      if (nanoseconds === "" || switches === undefined) continue;
      const name = `${thread} ${readOrEmpty(`${directory}/comm`).trim()}`;
      usage.set(name, {
        cpuMs: Number(nanoseconds) / 1e6,
        waitMs: Number(waited) / 1e6,
        wakeUps: Number(switches),
      });
    }
  }
  return usage;
}

/**
 * The slowdown of the busiest thread since `before`: its CPU time plus its time waiting for a core, divided
 * by its CPU time. It is 1 if that is unknown.
 */
export function slowdownSince(
  before: ReadonlyMap<string, ThreadUsage>,
  now: ReadonlyMap<string, ThreadUsage>,
): number {
  let busiest = { cpuMs: 0, waitMs: 0 };
  for (const [thread, { cpuMs, waitMs }] of now) {
    const earlier = before.get(thread) ?? UNUSED;
    if (cpuMs - earlier.cpuMs > busiest.cpuMs)
      busiest = { cpuMs: cpuMs - earlier.cpuMs, waitMs: waitMs - earlier.waitMs };
  }
  return busiest.cpuMs === 0 ? 1 : 1 + busiest.waitMs / busiest.cpuMs;
}

/** What the threads have used since `before`, added up by their names, and for "all". */
export function usedSince(
  before: ReadonlyMap<string, ThreadUsage>,
  now: ReadonlyMap<string, ThreadUsage>,
): ReadonlyMap<string, ThreadUsage> {
  const sums = new Map<string, ThreadUsage>();
  for (const [thread, { cpuMs, waitMs, wakeUps }] of now) {
    const earlier = before.get(thread) ?? UNUSED;
    for (const name of ["all", thread.replace(/^\d+ /, "")]) {
      const sum = sums.get(name) ?? UNUSED;
      sums.set(name, {
        cpuMs: sum.cpuMs + cpuMs - earlier.cpuMs,
        waitMs: sum.waitMs + waitMs - earlier.waitMs,
        wakeUps: sum.wakeUps + wakeUps - earlier.wakeUps,
      });
    }
  }
  return sums;
}

function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}

/** Reads a file of a thread. The text is empty if the thread has ended. */
function readOrEmpty(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
