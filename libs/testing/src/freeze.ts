import { readdirSync, readFileSync } from "node:fs";

/**
 * Sends SIGSTOP, and returns once every thread of the process has stopped. The kernel delivers the signal to
 * one thread, and on a busy machine the other threads keep running until that thread is scheduled. On systems
 * without `/proc` the function doesn't wait.
 */
export function freeze(pid: number): void {
  process.kill(pid, "SIGSTOP");
  const sleepCell = new Int32Array(new SharedArrayBuffer(4));
  while (threadStates(pid).some((state) => !"TtZX".includes(state))) Atomics.wait(sleepCell, 0, 0, 1);
}

/** Returns the letter of each thread's state, as `ps` shows it. */
function threadStates(pid: number): string[] {
  const threads = unlessExited(() => readdirSync(`/proc/${pid}/task`)) ?? [];
  return threads.flatMap((thread) => {
    const stat = unlessExited(() => readFileSync(`/proc/${pid}/task/${thread}/stat`, "latin1"));
    return stat?.charAt(stat.lastIndexOf(")") + 2) ?? [];
  });
}

/** Returns the result of `read`, or `undefined` if the process or thread has exited. */
function unlessExited<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}
