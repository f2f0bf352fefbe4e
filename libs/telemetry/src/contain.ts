// Auditing, metrics and tracing only observe, so a bug in them must not end a process: the same request would then end every member that
// it is sent to. Their exceptions are caught where they are called, because a handler for the whole process would come too late to answer
// the call, and could not tell them from a broken invariant. So contain only the observing, never the work or the callback that answers.
import { asError } from "@quorate/base";

export type TelemetryPart = "auditing" | "metrics" | "tracing";
export type TelemetryFailureListener = (part: TelemetryPart, error: Error) => void;

let listener: TelemetryFailureListener | undefined;

/** Sets who hears of the contained exceptions of this thread. `startLog` does so for each service. */
export function onTelemetryFailure(next: TelemetryFailureListener | undefined): void {
  listener = next;
}

export function telemetryFailureListener(): TelemetryFailureListener | undefined {
  return listener;
}

/** Reports an exception that was caught. Without a listener it is thrown again, so that specs and simulations still find the bug. */
export function telemetryFailed(part: TelemetryPart, error: unknown): undefined {
  if (listener === undefined) throw error;
  listener(part, asError(error));
}

/** Returns the result of `observe`, or `undefined` if it throws. Code that runs for every request has its own `try`, to save the closure. */
export function contained<T>(part: TelemetryPart, observe: () => T): T | undefined {
  try {
    return observe();
  } catch (error) {
    return telemetryFailed(part, error);
  }
}
