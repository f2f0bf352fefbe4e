// Isolates failures of auditing, metrics and tracing. These only observe, so a bug in them must not crash a
// process: the same request would then crash every member that it is sent to. Their exceptions are caught at
// the call site, because a process-wide handler would come too late to respond to the request, and could not
// tell them from a broken invariant. So wrap only the observation, never the work itself or the callback that
// responds.
import { asError } from "@quorate/base";

export type TelemetryPart = "auditing" | "metrics" | "tracing";
export type TelemetryFailureListener = (part: TelemetryPart, error: Error) => void;

let listener: TelemetryFailureListener | undefined;

/** Sets the listener for the telemetry exceptions of this thread. `startLog` does so for each service. */
export function onTelemetryFailure(newListener: TelemetryFailureListener | undefined): void {
  listener = newListener;
}

export function telemetryFailureListener(): TelemetryFailureListener | undefined {
  return listener;
}

/**
 * Reports an exception from telemetry code. Without a listener it is rethrown, so that specs and simulations
 * still find the bug.
 */
export function telemetryFailed(part: TelemetryPart, error: unknown): undefined {
  if (listener === undefined) throw error;
  listener(part, asError(error));
}

/**
 * Runs telemetry code, and returns its result, or `undefined` if it throws. Code that runs for every request
 * uses its own `try` instead, to save the closure.
 */
export function guardTelemetry<T>(part: TelemetryPart, observe: () => T): T | undefined {
  try {
    return observe();
  } catch (error) {
    return telemetryFailed(part, error);
  }
}
