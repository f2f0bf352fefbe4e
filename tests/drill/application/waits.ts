/**
 * How long a client has waited.
 *
 * The time between two successes would hide a client that loses every second call. So each call counts. A call is _troubled_ if it fails, or
 * if it isn't prompt. A slow call troubles its client until it ends. A failed call does so until the client begins the next one, because
 * that one shows whether the client works again. When the error arrives doesn't matter: a write to a silent process ends only with its
 * timeout, even if the client has long found another process.
 */
import type { Call } from "./progress";

/** A call that succeeds within this time is prompt. */
export const PROMPT_MS = 1000;
/** A client works again only after this time without trouble. One that loses a third of its calls rarely has so much luck. */
export const CALM_MS = 2000;

/** The calls that count are those which were under way at some time between `from` and `to`. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

interface Span extends Period {
  readonly isTroubled: boolean;
}

/** The time from a fault at `from` until the last trouble has ended. If a prompt call took longer than that, it is the time of that call. */
export function waitAfterFault(calls: readonly Call[], period: Period): number {
  return spansOf(calls, period, PROMPT_MS).reduce(
    (longest, { from, to, isTroubled }) => Math.max(longest, to - (isTroubled ? period.from : from)),
    0,
  );
}

/** The longest stretch of trouble, or else the longest call. It is for events that have several faults, or none at a known time. */
export function longestWait(calls: readonly Call[], period: Period, promptMs = PROMPT_MS): number {
  let [longest, since, until] = [0, 0, -Infinity];
  for (const { from, to, isTroubled } of spansOf(calls, period, promptMs)) {
    if (isTroubled && from - until >= CALM_MS) since = from;
    if (isTroubled) until = Math.max(until, to);
    longest = Math.max(longest, to - (isTroubled ? since : from));
  }
  return longest;
}

export function failedCalls(calls: readonly Call[], { from, to }: Period): number {
  return calls.filter(({ beganAt, hasFailed = false }) => hasFailed && beganAt >= from && beganAt < to)
    .length;
}

function spansOf(calls: readonly Call[], period: Period, promptMs: number): Span[] {
  const now = performance.now();
  return calls
    .toSorted((one, other) => one.beganAt - other.beganAt)
    .map(({ beganAt, endedAt = now, hasFailed = false }, at, sorted) => ({
      from: Math.max(beganAt, period.from),
      to: hasFailed ? (sorted[at + 1]?.beganAt ?? now) : endedAt,
      isTroubled: hasFailed || endedAt - beganAt > promptMs,
    }))
    .filter(({ from, to }) => from < period.to && to > period.from);
}
