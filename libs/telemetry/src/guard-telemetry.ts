// Isolates failures of auditing, metrics and tracing. Such code only observes, so a bug in it must not crash
// a process: the same request would then crash every member that receives it. Exceptions are caught at the
// call site. A process-wide handler would come too late to respond to the request, and could not distinguish
// a telemetry bug from a broken invariant. Wrap only the telemetry code, never the request's work or the
// callback that responds.
import { asError } from "@quorate/base";

export type TelemetryPart = "auditing" | "metrics" | "tracing";
export type TelemetryFailureListener = (part: TelemetryPart, error: Error) => void;

let failureListener: TelemetryFailureListener | undefined;

/** Sets the listener for the telemetry exceptions of this thread. `startLog` does so for each service. */
export function onTelemetryFailure(newListener: TelemetryFailureListener | undefined): void {
  failureListener = newListener;
}

export function telemetryFailureListener(): TelemetryFailureListener | undefined {
  return failureListener;
}

/**
 * Reports an exception from telemetry code to the listener. Without a listener the exception is rethrown, so
 * that tests and simulations still find the bug.
 */
export function telemetryFailed(part: TelemetryPart, error: unknown): undefined {
  if (failureListener === undefined) throw error;
  failureListener(part, asError(error));
}

/**
 * Runs telemetry code, and returns its result, or `undefined` if it throws. Code that runs for every request
 * uses its own `try` instead, to avoid allocating a closure.
 */
export function guardTelemetry<T>(part: TelemetryPart, telemetryCode: () => T): T | undefined {
  try {
    return telemetryCode();
  } catch (error) {
    return telemetryFailed(part, error);
  }
}
