import { readFileSync } from "node:fs";

/** Returns a text that changes with each boot of the machine. `undefined`: only Linux has it. */
export function bootId(): string | undefined {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return undefined;
  }
}
