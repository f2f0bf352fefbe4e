export interface RevisionMark {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly revision: number;
  /** Set where a piece of a merged backup ends: its last log entry. */
  readonly index?: number;
}

/*
 * A continuous backup has a mark for each second, and a restore reads those of days. So manifests hold each mark as three short numbers:
 * how far the time, the revision and the index are from the last ones. The third is 0 for a mark without an index.
 */

export const PACKED_MARK_LENGTH = 3;

export function packMarks(marks: readonly RevisionMark[]): number[] {
  let last = { time: 0, revision: 0, index: 0 };
  return marks.flatMap(({ time, revision, index = last.index }) => {
    const steps = [time - last.time, revision - last.revision, index - last.index];
    last = { time, revision, index };
    return steps;
  });
}

/** @param kept Chooses marks by their places. */
export function unpackMarks(steps: readonly number[], kept?: ReadonlySet<number>): RevisionMark[] {
  const marks: RevisionMark[] = [];
  let time = 0;
  let revision = 0;
  let index = 0;
  for (let at = 0; at + PACKED_MARK_LENGTH <= steps.length; at += PACKED_MARK_LENGTH) {
    time += steps[at]!;
    revision += steps[at + 1]!;
    index += steps[at + 2]!;
    if (kept?.has(at) !== false)
      marks.push(steps[at + 2] === 0 ? { time, revision } : { time, revision, index });
  }
  return marks;
}

export const COARSE_MARKS_MAX = 6;

/** Unpacks the first and the last of all marks, of the ends of pieces, and by the clock. Even as garbage, the others would take 100 MiB. */
export function coarseMarks(steps: readonly number[]): RevisionMark[] {
  let time = 0;
  let earliest = Infinity;
  let latest = -Infinity;
  const places = { first: 0, last: 0, firstEnd: -1, lastEnd: -1, earliest: 0, latest: 0 };
  for (let at = 0; at + PACKED_MARK_LENGTH <= steps.length; at += PACKED_MARK_LENGTH) {
    time += steps[at]!;
    places.last = at;
    if (steps[at + 2] !== 0) places.lastEnd = at;
    if (places.firstEnd < 0) places.firstEnd = places.lastEnd;
    if (time < earliest) places.earliest = at;
    if (time >= latest) places.latest = at;
    earliest = Math.min(earliest, time);
    latest = Math.max(latest, time);
  }
  return unpackMarks(steps, new Set(Object.values(places)));
}
