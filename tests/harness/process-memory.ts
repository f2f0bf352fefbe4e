import { readFileSync, writeFileSync } from "node:fs";

/**
 * The peak resident memory of a running process in MiB, since its start or the last `forgetPeakMemory`. Linux
 * only.
 */
export function peakMemoryMib(pid: number): number {
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;
}

/** Resets the peak. */
export function forgetPeakMemory(pid: number): void {
  writeFileSync(`/proc/${pid}/clear_refs`, "5");
}
