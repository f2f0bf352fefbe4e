import { setTimeout as pause } from "node:timers/promises";

import { processUsage } from "../harness/process-usage";

const WITHIN_MS = 4000;

/**
 * Waits some seconds at most for the background work that a load has left behind: until the processes use
 * less than `cores` for `stepMs`.
 */
export async function untilQuiet(pids: readonly number[], { cores = 0.3, stepMs = 200 } = {}): Promise<void> {
  for (let waitedMs = 0; waitedMs < WITHIN_MS; waitedMs += stepMs) {
    const before = processUsage(pids).cpuSeconds;
    await pause(stepMs);
    if (processUsage(pids).cpuSeconds - before < (cores * stepMs) / 1000) return;
  }
}
