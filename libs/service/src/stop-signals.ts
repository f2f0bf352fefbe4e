import { constants } from "node:os";
import type { Logger } from "./telemetry/logger";

/**
 * A further signal within this time, in milliseconds, belongs to the first one. Ctrl-C reaches the whole process group, and the parent
 * process (npm, a supervisor) may pass it on as well.
 */
const SAME_REQUEST_MS = 500;

/**
 * Calls `stop` at the first SIGTERM or SIGINT. A later one ends the process at once, with the exit code 128 plus the signal's number.
 *
 * @param stop Called once.
 */
export function onStopSignals(logger: Logger, stop: (signal: NodeJS.Signals) => void): void {
  let stoppedAt: number | undefined;
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    process.on(signal, () => {
      const now = performance.now();
      if (stoppedAt === undefined) {
        stoppedAt = now;
        return stop(signal);
      }
      if (now - stoppedAt < SAME_REQUEST_MS) return;
      logger.warn("ending at once: asked a second time", { signal });
      process.exit(128 + constants.signals[signal]);
    });
  }
}
