import type { RevisionSpan, RevisionTime } from "@quorate/inspection";
import type { Revision } from "@quorate/mvcc";

const SECOND_MS = 1000;
const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
/**
 * A revision span is a range of revisions, with the time range in which they were written. This table says
 * how precise spans stay as they age: spans younger than `ageMs` are merged into one span per `stepMs`. The
 * age is measured from the newest span and not from the clock, so that all members merge alike.
 */
const RESOLUTION_BY_AGE = [
  { ageMs: 5 * MINUTE_MS, stepMs: SECOND_MS },
  { ageMs: HOUR_MS, stepMs: 10 * SECOND_MS },
  { ageMs: DAY_MS, stepMs: 5 * MINUTE_MS },
  { ageMs: 30 * DAY_MS, stepMs: HOUR_MS },
  { ageMs: Infinity, stepMs: DAY_MS },
];
/**
 * The maximum number of revision spans that are kept, which is enough for more than two years of constant
 * writing.
 */
export const SPANS_MAX = 2500;

/**
 * Merges revision spans, which may come from different members, into one list, oldest first. Merging and
 * dropping spans makes a revision's time less precise, but never wrong.
 */
export function mergeSpans(spans: readonly RevisionSpan[]): RevisionSpan[] {
  const sorted = spans.toSorted((a, b) => a[1] - b[1] || a[0] - b[0] || a[3] - b[3]);
  const newestTime = sorted.at(-1)?.[3] ?? 0;
  const merged: RevisionSpan[] = [];
  for (const span of sorted) {
    const [firstRevision, lastRevision, earliest, latest] = span;
    const previousSpan = merged.at(-1);
    const { stepMs } = RESOLUTION_BY_AGE.find(({ ageMs }) => newestTime - latest < ageMs)!;
    if (previousSpan !== undefined && previousSpan[0] <= firstRevision && previousSpan[1] === lastRevision)
      continue;
    // Never extend a span whose start time is unknown (0). The revisions that are merged into it would lose
    // their start time too.
    const isInSameTimeStep =
      previousSpan !== undefined &&
      previousSpan[2] > 0 &&
      Math.floor(previousSpan[3] / stepMs) === Math.floor(latest / stepMs);
    if (!isInSameTimeStep) merged.push(span);
    else if (firstRevision < previousSpan[0])
      merged[merged.length - 1] = [firstRevision, lastRevision, earliest, latest];
    else
      merged[merged.length - 1] = [
        previousSpan[0],
        lastRevision,
        previousSpan[2],
        Math.max(previousSpan[3], latest),
      ];
  }
  return merged.slice(-SPANS_MAX);
}

/**
 * Returns the time range in which each revision was written, where known. A revision that is in no span gets
 * its range from the neighbouring spans.
 */
export function findRevisionTimes(
  spans: readonly RevisionSpan[],
  revisions: readonly number[],
): RevisionTime[] {
  const spansWithStartTime = spans.filter(([, , earliest]) => earliest > 0);
  return revisions.flatMap((revision) => {
    const index = findFirstSpanFrom(spansWithStartTime, revision);
    const earliest = (
      (spansWithStartTime[index]?.[0] ?? Infinity) <= revision
        ? spansWithStartTime[index]
        : spansWithStartTime[index - 1]
    )?.[2];
    const latest = spans[findFirstSpanFrom(spans, revision)]?.[3];
    if (earliest === undefined || latest === undefined) return [];
    // The two times may be in reverse order, because the clocks of two leaders may differ.
    return [{ revision, earliest: Math.min(earliest, latest), latest: Math.max(earliest, latest) }];
  });
}

/**
 * Returns the time range, by the leader's clock, in which a member's newest revision was written. If
 * `isCovered` is false, the revision is newer than all spans, and `latest` is only the time of an earlier
 * revision.
 */
export function newestWrite(
  spans: readonly RevisionSpan[],
  revision: number,
): { readonly earliest: number; readonly latest: number | undefined; readonly isCovered: boolean } {
  const coveringSpan = spans[findFirstSpanFrom(spans, revision)];
  const earliest =
    spans.findLast(([first, , earliestTime]) => first <= revision && earliestTime > 0)?.[2] ?? 0;
  return { earliest, latest: (coveringSpan ?? spans.at(-1))?.[3], isCovered: coveringSpan !== undefined };
}

/** Truncates the spans, so that they end at `revision`. */
export function spansUpTo(spans: readonly RevisionSpan[], revision: number): RevisionSpan[] {
  return spans
    .filter(([first]) => first <= revision)
    .map(([first, last, earliest, latest]) => [first, Math.min(last, revision), earliest, latest]);
}

/** Returns how long ago the store had reached the end of each span, oldest first. */
export function revisionAges(
  spans: readonly RevisionSpan[],
  now: number,
): { revision: Revision; ageMs: number }[] {
  let ageMs = Infinity;
  return spans
    .filter(([, last], index) => last !== spans[index + 1]?.[1])
    .map(([, revision, , latest]) => ({
      revision: revision as Revision,
      ageMs: (ageMs = Math.min(ageMs, Math.max(0, now - latest))),
    }));
}

/** Returns the array index of the first span that ends at `revision` or later. */
function findFirstSpanFrom(spans: readonly RevisionSpan[], revision: number): number {
  let low = 0;
  let high = spans.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (spans[middle]![1] < revision) low = middle + 1;
    else high = middle;
  }
  return low;
}
