import type { Clock } from "@quorate/base";
import { cancelledError, QuorateError } from "../errors";
import { OutageWarning } from "./outage-warning";
import { retryDelayMs } from "../policy/retries";

export interface RetryOptions {
  readonly clock: Clock;
  /** Ends the attempts. The promise rejects with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** Milliseconds after which no new attempt starts. Default: no limit. */
  readonly retryForMs?: number | undefined;
  /** Returns true if the call is retried after this failure. Default: {@link isTemporary}. */
  readonly shouldRetry?: (error: unknown) => boolean;
}

/**
 * Retries a call with exponential backoff while the cluster is unavailable or doesn't answer. Use this only
 * for idempotent calls, because an earlier attempt with an unknown outcome may still take effect.
 *
 * @param call Gets the number of the attempt, counted from 1.
 * @throws {QuorateError} A failure that is not retried, or the last failure when the time limit is reached.
 */
export async function retryWithBackoff<T>(
  call: (attemptNumber: number) => Promise<T>,
  { clock, signal, retryForMs = Infinity, shouldRetry = isTemporary }: RetryOptions,
): Promise<T> {
  const deadline = clock.now() + retryForMs;
  const outageWarning =
    retryForMs === Infinity ? new OutageWarning("A lock, an election or a queue", clock) : undefined;
  for (let attemptNumber = 1; ; attemptNumber += 1) {
    try {
      return await call(attemptNumber);
    } catch (error) {
      const delayMs = retryDelayMs(attemptNumber);
      if (!shouldRetry(error) || clock.now() + delayMs >= deadline) throw error;
      outageWarning?.failed(error);
      await delay(clock, delayMs, signal);
    }
  }
}

/** Returns whether a failure is temporary, so that a later attempt may succeed. */
export function isTemporary(error: unknown): boolean {
  return (
    error instanceof QuorateError && (error.code === "UNAVAILABLE" || error.code === "DEADLINE_EXCEEDED")
  );
}

/** Resolves after `delayMs` milliseconds. Rejects with CANCELLED when the signal is aborted. */
export function delay(clock: Clock, delayMs: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.cancel();
      reject(cancelledError(signal!));
    };
    const timer = clock.setTimer(delayMs, () => {
      signal?.removeEventListener("abort", abort);
      resolve();
    });
    signal?.addEventListener("abort", abort, { once: true });
    if (signal?.aborted === true) abort();
  });
}
