import { constants } from "node:os";
import { asError } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";

/**
 * Calls `exit` for each uncaught exception and unhandled rejection. `exit` must end the process, because the
 * state after such an error is unknown.
 *
 * @returns A function that removes the handlers, so that another part of the process can install its own.
 */
export function onUnexpectedError(exit: (error: Error) => void): () => void {
  const report = (reason: unknown): void => exit(asError(reason));
  process.on("uncaughtException", report);
  process.on("unhandledRejection", report);
  return () => void process.off("uncaughtException", report).off("unhandledRejection", report);
}

/**
 * Logs an unexpected exception that was caught while a client's request was being read. Such an exception
 * ends only that request or its connection, and not the process.
 */
export function logRequestBug(logger: Pick<Logger, "error">, error: unknown): void {
  logger.error("a request has met a bug, and was ended", { error: asError(error) });
}

/**
 * A second signal within this time is a duplicate of the first one. Ctrl-C reaches the whole process group,
 * and the parent process (npm, a supervisor) may pass it on as well.
 */
const DUPLICATE_SIGNAL_MS = 500;

/**
 * Calls `stop` at the first SIGTERM or SIGINT. A later one ends the process at once, with the exit code 128
 * plus the signal's number.
 *
 * @param stop Called once.
 */
export function onStopSignals(logger: Logger, stop: (signal: NodeJS.Signals) => void): void {
  let firstSignalAt: number | undefined;
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    process.on(signal, () => {
      const now = performance.now();
      if (firstSignalAt === undefined) {
        firstSignalAt = now;
        return stop(signal);
      }
      if (now - firstSignalAt < DUPLICATE_SIGNAL_MS) return;
      logger.warn("ending at once: asked a second time", { signal });
      process.exit(128 + constants.signals[signal]);
    });
  }
}
