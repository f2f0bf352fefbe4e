import { constants } from "node:os";
import { asError } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";

/**
 * Calls `end` for each error that nothing caught. It must end the process, because the state after such an error is unknown.
 *
 * @returns Ends this, for another part of the process that takes over.
 */
export function onUnexpectedError(end: (error: Error) => void): () => void {
  const report = (reason: unknown): void => end(asError(reason));
  process.on("uncaughtException", report);
  process.on("unhandledRejection", report);
  return () => void process.off("uncaughtException", report).off("unhandledRejection", report);
}

/** Logs an error that was caught while the request of a client was read. It ends only that request, or its connection. */
export function logRequestBug(logger: Pick<Logger, "error">, error: unknown): void {
  logger.error("a request has met a bug, and was ended", { error: asError(error) });
}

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
