import { setAlignedInterval, type Clock } from "@quorate/base";
import type { QuietMs } from "./quiet-time";

/**
 * The interval between two `malloc_trim` calls, for an idle and for a busy process. A busy process is trimmed
 * less often, because it would need the pages again at once, which multiplies its page faults.
 */
const TRIM_INTERVAL_MS = { quiet: 5000, busy: 60_000 };
/** A process counts as quiet once its CPU usage has been low for this long. */
const QUIET_AFTER_MS = 15_000;

/**
 * Periodically returns free pages to the system, until the process exits. V8's compilers and RocksDB's
 * compactions leave tens of MiB free, even under a light load.
 */
export function returnFreePages(clock: Clock, msSinceBusy: QuietMs, trim: () => void): void {
  let msSinceLastTrim = 0;
  setAlignedInterval(clock, TRIM_INTERVAL_MS.quiet, () => {
    msSinceLastTrim += TRIM_INTERVAL_MS.quiet;
    if (msSinceBusy() < QUIET_AFTER_MS && msSinceLastTrim < TRIM_INTERVAL_MS.busy) return;
    msSinceLastTrim = 0;
    trim();
  });
}
