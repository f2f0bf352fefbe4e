/**
 * Computes how long a client was without service.
 *
 * The time between two successes would hide a client that loses every second call. So each call counts. A
 * call is _disrupted_ if it fails or is slow. A slow call disrupts its client until it ends. A failed call
 * does so until the client begins the next one, because that one shows whether the client works again. When
 * the error arrives doesn't matter: a write to an unresponsive process ends only with its timeout, even if
 * the client has long found another process.
 */
import type { Call } from "./progress";

/** A call that takes longer than this is slow. */
export const SLOW_CALL_MS = 1000;
/**
 * A client counts as recovered only after this time without a disrupted call. One that loses a third of its
 * calls rarely has so much luck.
 */
export const STABLE_MS = 2000;

/** The calls that count are those which were under way at some time between `from` and `to`. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

interface Span extends Period {
  readonly isDisrupted: boolean;
  readonly hasFailed: boolean;
}

/**
 * Returns the downtime after a fault at `from`. A failed call counts from the fault, however late it is, and
 * so does a disruption that begins soon after the fault. A slow call after a stable time counts only from its
 * own start, because a backup or a busy disk can cause one too.
 */
export function waitAfterFault(calls: readonly Call[], period: Period): number {
  const spans = spansOf(calls, period, SLOW_CALL_MS);
  const lastFailure = spans.findLast(({ hasFailed }) => hasFailed);
  const sinceFault = { from: period.from, to: lastFailure?.to ?? period.from };
  return longestStretch([{ ...sinceFault, isDisrupted: true, hasFailed: true }, ...spans]);
}

/**
 * Returns the longest disruption, or else the longest call. It is for events that have several faults, or
 * none at a known time.
 */
export function longestWait(calls: readonly Call[], period: Period, slowCallMs = SLOW_CALL_MS): number {
  return longestStretch(spansOf(calls, period, slowCallMs));
}

function longestStretch(spans: readonly Span[]): number {
  let longest = 0;
  let since = 0;
  let until = -Infinity;
  for (const { from, to, isDisrupted } of spans) {
    if (isDisrupted && from - until >= STABLE_MS) since = from;
    if (isDisrupted) until = Math.max(until, to);
    longest = Math.max(longest, to - (isDisrupted ? since : from));
  }
  return longest;
}

export function failedCalls(calls: readonly Call[], { from, to }: Period): number {
  return calls.filter(({ beganAt, hasFailed = false }) => hasFailed && beganAt >= from && beganAt < to)
    .length;
}

function spansOf(calls: readonly Call[], period: Period, slowCallMs: number): Span[] {
  const now = performance.now();
  return calls
    .toSorted((a, b) => a.beganAt - b.beganAt)
    .map(({ beganAt, endedAt = now, hasFailed = false }, index, sorted) => ({
      from: Math.max(beganAt, period.from),
      to: hasFailed ? (sorted[index + 1]?.beganAt ?? now) : endedAt,
      isDisrupted: hasFailed || endedAt - beganAt > slowCallMs,
      hasFailed,
    }))
    .filter(({ from, to }) => from < period.to && to > period.from);
}
