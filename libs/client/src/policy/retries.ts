import { backOffMs } from "@quorate/base";

export const BACK_OFF = { firstMs: 25, maxMs: 500 };

/** Returns the delay after the given number of failed attempts. */
export function retryDelayMs(attempts: number): number {
  return backOffMs(BACK_OFF, attempts);
}

/**
 * The key of an internal call option: the time after which a step (one of the library's internal calls) may
 * count as lost. The key is a symbol, so that applications can't set this option.
 */
export const LOST_AFTER_MS = Symbol("lostAfterMs");

export interface StepOptions {
  readonly timeoutMs?: number | undefined;
  readonly [LOST_AFTER_MS]?: number | undefined;
}

/** No call counts as lost before this time. */
export const LOST_AFTER_MS_MIN = 1000;
const LOST_AFTER_MS_MAX = 5000;
/**
 * The default timeout of a step (one of the library's internal calls). It is longer than the time for which a
 * gateway works on a call before it gives up.
 */
const STEP_TIMEOUT_MS = 10_000;

/**
 * Returns the options of a *step*: a call that the library makes within a larger operation, and retries if
 * its response is lost. A step doesn't queue behind all of the application's calls. It fails before its
 * timeout only if the concurrency limiter considers it lost, not merely slow.
 *
 * @param attemptNumber Which attempt this is, counted from 1. Later ones wait longer, because the response
 *   may be large and the link slow.
 * @param timeoutMs The time that the operation has left.
 */
export function stepOptions(attemptNumber = 1, timeoutMs = STEP_TIMEOUT_MS): StepOptions {
  const lostAfterMs = backOffMs(
    { firstMs: LOST_AFTER_MS_MIN, maxMs: Math.max(LOST_AFTER_MS_MAX, timeoutMs / 2) },
    attemptNumber,
  );
  return { timeoutMs: Math.max(lostAfterMs, timeoutMs), [LOST_AFTER_MS]: lostAfterMs };
}
