import { everyBeat, type Clock } from "@quorate/base";
import type { QuietMs } from "./quiet-time";

/** The time between two returns of free pages. A busy process would take them back at once, with several times as many page faults. */
const TRIM_MS = { quiet: 5000, busy: 60_000 };
const QUIET_AFTER_MS = 15_000;

/** Returns free pages to the system until the process ends. V8's compilers and RocksDB's merges leave tens of MiB, even under a light load. */
export function returnFreePages(clock: Clock, quietMs: QuietMs, trim: () => void): void {
  let waitedMs = 0;
  everyBeat(clock, TRIM_MS.quiet, () => {
    waitedMs += TRIM_MS.quiet;
    if (quietMs() < QUIET_AFTER_MS && waitedMs < TRIM_MS.busy) return;
    waitedMs = 0;
    trim();
  });
}
