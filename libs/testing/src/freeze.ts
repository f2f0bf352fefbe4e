import { readdirSync, readFileSync } from "node:fs";

/**
 * Sends SIGSTOP, and returns when every thread of the process stands still. The signal alone wakes only one thread, and on a busy
 * machine the others go on until that one runs. Systems without `/proc` get only the signal.
 */
export function freeze(pid: number): void {
  process.kill(pid, "SIGSTOP");
  const never = new Int32Array(new SharedArrayBuffer(4));
  while (threadStates(pid).some((state) => !"TtZX".includes(state))) Atomics.wait(never, 0, 0, 1);
}

/** Returns the letter of each thread's state, as `ps` shows it. */
function threadStates(pid: number): string[] {
  const threads = unlessGone(() => readdirSync(`/proc/${pid}/task`)) ?? [];
  return threads.flatMap((thread) => {
    const stat = unlessGone(() => readFileSync(`/proc/${pid}/task/${thread}/stat`, "latin1"));
    return stat?.charAt(stat.lastIndexOf(")") + 2) ?? [];
  });
}

function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}
