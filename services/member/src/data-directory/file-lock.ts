/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { closeSync, openSync } from "node:fs";

/**
 * The operations of `flock`: `LOCK_SH` is a shared lock, `LOCK_EX` an exclusive lock, and `LOCK_NB` means
 * don't wait.
 */
const LOCK_SH = 1;
const LOCK_EX = 2;
const LOCK_NB = 4;

let flock: ((descriptor: number, operation: number) => number) | undefined;

/** Loads `flock` from the C library, because Node has no file locks. */
export async function loadFileLocks(): Promise<void> {
  flock ??= (await import("koffi")).load(null).func("int flock(int, int)") as NonNullable<typeof flock>;
}

/**
 * Locks a file with `flock`, as etcd locks its database. The lock is released when the process ends, at the
 * latest. Processes in other containers see the lock too.
 *
 * @param kind With "exclusive", the file is created if it is missing.
 * @returns `undefined` if another process has the lock.
 */
export async function tryLock(path: string, kind: "shared" | "exclusive"): Promise<Disposable | undefined> {
  await loadFileLocks();
  const descriptor = kind === "shared" ? openSync(path, "r") : openSync(path, "a", 0o600);
  if (flock!(descriptor, (kind === "shared" ? LOCK_SH : LOCK_EX) | LOCK_NB) === 0)
    return { [Symbol.dispose]: () => closeSync(descriptor) };
  closeSync(descriptor);
  return undefined;
}
