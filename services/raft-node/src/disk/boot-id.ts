import { readFileSync } from "node:fs";

/** Returns a text that changes with each boot of the machine. `undefined`: only Linux has it. */
export function bootId(): string | undefined {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- /proc is no disk
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return undefined;
  }
}
