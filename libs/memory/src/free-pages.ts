import { setAlignedInterval, type Clock } from "@quorate/base";
import type { QuietMs } from "./quiet-time";

/**
 * The interval between two `malloc_trim` calls. A busy process would need the pages again at once, with
 * several times as many page faults.
 */
const TRIM_INTERVAL_MS = { quiet: 5000, busy: 60_000 };
const QUIET_AFTER_MS = 15_000;

/**
 * Periodically returns free pages to the system, until the process exits. V8's compilers and RocksDB's
 * compactions leave tens of MiB free, even under a light load.
 */
export function returnFreePages(clock: Clock, quietMs: QuietMs, trim: () => void): void {
  let waitedMs = 0;
  setAlignedInterval(clock, TRIM_INTERVAL_MS.quiet, () => {
    waitedMs += TRIM_INTERVAL_MS.quiet;
    if (quietMs() < QUIET_AFTER_MS && waitedMs < TRIM_INTERVAL_MS.busy) return;
    waitedMs = 0;
    trim();
  });
}
