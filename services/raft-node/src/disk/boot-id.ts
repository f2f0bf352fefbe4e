import { readFileSync } from "node:fs";

/** Returns an id that changes with each boot of the machine, or `undefined` on systems other than Linux. */
export function bootId(): string | undefined {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- reading /proc doesn't touch a disk
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return undefined;
  }
}
