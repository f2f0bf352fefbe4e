import type { RevisionSpan, RevisionTime } from "@quorate/inspection";
import type { Revision } from "@quorate/mvcc";

const SECOND = 1000;
const MINUTE = 60_000;
const HOUR = 3_600_000;
const DAY = 86_400_000;
/**
 * The time resolution of spans by their age: older spans are merged into coarser steps. The age counts from
 * the newest span, so that all members merge alike.
 */
const RESOLUTIONS = [
  { ageMs: 5 * MINUTE, stepMs: SECOND },
  { ageMs: HOUR, stepMs: 10 * SECOND },
  { ageMs: DAY, stepMs: 5 * MINUTE },
  { ageMs: 30 * DAY, stepMs: HOUR },
  { ageMs: Infinity, stepMs: DAY },
];
/** The most spans that are kept, which is enough for more than two years of constant writing. */
export const SPANS_MAX = 2500;

/**
 * Merges spans of any members, oldest first. Joining and dropping make a time less exact, but never wrong.
 */
export function mergeSpans(spans: readonly RevisionSpan[]): RevisionSpan[] {
  const sorted = spans.toSorted((a, b) => a[1] - b[1] || a[0] - b[0] || a[3] - b[3]);
  const newest = sorted.at(-1)?.[3] ?? 0;
  const merged: RevisionSpan[] = [];
  for (const span of sorted) {
    const [first, last, earliest, latest] = span;
    const before = merged.at(-1);
    const { stepMs } = RESOLUTIONS.find(({ ageMs }) => newest - latest < ageMs)!;
    if (before !== undefined && before[0] <= first && before[1] === last) continue;
    // A span without a beginning would take the times from the revisions after it.
    const isSameStep =
      before !== undefined && before[2] > 0 && Math.floor(before[3] / stepMs) === Math.floor(latest / stepMs);
    if (!isSameStep) merged.push(span);
    else if (first < before[0]) merged[merged.length - 1] = [first, last, earliest, latest];
    else merged[merged.length - 1] = [before[0], last, before[2], Math.max(before[3], latest)];
  }
  return merged.slice(-SPANS_MAX);
}

/** Returns the times that are known. A revision that no span has lies between its neighbours. */
export function findRevisionTimes(
  spans: readonly RevisionSpan[],
  revisions: readonly number[],
): RevisionTime[] {
  const spansWithStart = spans.filter(([, , earliest]) => earliest > 0);
  return revisions.flatMap((revision) => {
    const index = findFirstSpanFrom(spansWithStart, revision);
    const earliest = (
      (spansWithStart[index]?.[0] ?? Infinity) <= revision ? spansWithStart[index] : spansWithStart[index - 1]
    )?.[2];
    const latest = spans[findFirstSpanFrom(spans, revision)]?.[3];
    if (earliest === undefined || latest === undefined) return [];
    // The clocks of two leaders may differ.
    return [{ revision, earliest: Math.min(earliest, latest), latest: Math.max(earliest, latest) }];
  });
}

/**
 * Returns what is known of the time of a copy's newest revision, by the leader's clock. It was written after
 * `earliest`. Without `isCovered` it is newer than all spans, and `latest` is only the time of an earlier
 * revision.
 */
export function newestWrite(
  spans: readonly RevisionSpan[],
  revision: number,
): { readonly earliest: number; readonly latest: number | undefined; readonly isCovered: boolean } {
  const covering = spans[findFirstSpanFrom(spans, revision)];
  const earliest =
    spans.findLast(([first, , earliestTime]) => first <= revision && earliestTime > 0)?.[2] ?? 0;
  return { earliest, latest: (covering ?? spans.at(-1))?.[3], isCovered: covering !== undefined };
}

/** Forgets the revisions after `revision`. */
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

/** Returns the position of the first span that ends at `revision` or later. */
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
