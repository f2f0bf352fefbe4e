const EVERY_MS = 2000;

/** Calls `notice` every two seconds until `work` has ended, so that nobody takes a slow command for one that hangs. */
export async function withProgress<T>(notice: (seconds: number) => void, work: Promise<T>): Promise<T> {
  let seconds = 0;
  const timer = setInterval(() => notice((seconds += EVERY_MS / 1000)), EVERY_MS);
  try {
    return await work;
  } finally {
    clearInterval(timer);
  }
}

/** Prints progress for people. Scripts that read standard error don't get it. */
export function tellTerminal(text: string): void {
  if (process.stderr.isTTY) console.error(text);
}
