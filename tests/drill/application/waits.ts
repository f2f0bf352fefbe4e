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
  readonly hasFailed: boolean;
}

/**
 * The wait after a fault at `from`. A failed call counts from the fault, however late it is, and so does trouble that begins soon after the
 * fault. A slow call after a calm time counts only from its own start, because a backup or a busy disk can cause one too.
 */
export function waitAfterFault(calls: readonly Call[], period: Period): number {
  const spans = spansOf(calls, period, PROMPT_MS);
  const lastFailure = spans.findLast(({ hasFailed }) => hasFailed);
  const sinceFault = { from: period.from, to: lastFailure?.to ?? period.from };
  return longestStretch([{ ...sinceFault, isTroubled: true, hasFailed: true }, ...spans]);
}

/** The longest stretch of trouble, or else the longest call. It is for events that have several faults, or none at a known time. */
export function longestWait(calls: readonly Call[], period: Period, promptMs = PROMPT_MS): number {
  return longestStretch(spansOf(calls, period, promptMs));
}

function longestStretch(spans: readonly Span[]): number {
  let longest = 0;
  let since = 0;
  let until = -Infinity;
  for (const { from, to, isTroubled } of spans) {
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
      hasFailed,
    }))
    .filter(({ from, to }) => from < period.to && to > period.from);
}
