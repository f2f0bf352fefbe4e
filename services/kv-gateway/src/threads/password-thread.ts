import { parentPort } from "node:worker_threads";
import { compareSync, hashSync } from "bcryptjs";
import type { PasswordTask } from "../middleware/auth/passwords";

// Hashes passwords, which takes so long on purpose that other requests would notice.

parentPort!.on("message", ({ password, hash, cost }: PasswordTask) => {
  parentPort!.postMessage(hash === undefined ? hashSync(password, cost) : isRight(password, hash));
});

/** False also for a hash that is none of bcrypt's. */
function isRight(password: string, hash: string): boolean {
  try {
    return compareSync(password, hash);
  } catch {
    return false;
  }
}
