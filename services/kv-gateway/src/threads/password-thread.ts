import { parentPort } from "node:worker_threads";
import { compareSync, hashSync } from "bcryptjs";
import type { PasswordTask } from "../middleware/auth/password-hasher";

// A worker thread that hashes and compares passwords. bcrypt is slow on purpose, and would delay other
// requests on the main thread.

parentPort!.on("message", ({ password, hash, cost }: PasswordTask) => {
  parentPort!.postMessage(hash === undefined ? hashSync(password, cost) : matchesHash(password, hash));
});

/** Whether the password matches the hash. It is false also for a hash that isn't valid bcrypt. */
function matchesHash(password: string, hash: string): boolean {
  try {
    return compareSync(password, hash);
  } catch {
    return false;
  }
}
