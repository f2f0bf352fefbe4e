import type { Manifest, RevisionTimestamp } from "./manifest";

/**
 * A revision, and a time at which it was the newest. `isLeaderless` means that the revision was read without
 * confirmation by a quorum. It then existed at that time, but may not have been the newest.
 */
type TimelinePoint = RevisionTimestamp & Pick<Manifest, "isLeaderless">;

/** Maps between times and revisions of a cluster, using the timestamps in its backups. */
export class Timeline {
  /** The known pairs of time and revision, oldest first. Both values rise. */
  readonly #points: readonly TimelinePoint[];

  constructor(manifests: readonly Pick<Manifest, "createdAt" | "revision" | "marks" | "isLeaderless">[]) {
    this.#points = withoutClockJumps(
      manifests
        .flatMap(({ createdAt: time, revision, marks, isLeaderless }): TimelinePoint[] => [
          ...marks,
          { time, revision, isLeaderless },
        ])
        .toSorted((a, b) => a.revision - b.revision || a.time - b.time),
    );
  }

  /**
   * Returns the last known revision at or before `time`, and the next known revision after it. Returns
   * `undefined` if no revision is known at or before `time`.
   */
  at(
    time: number,
  ): (Omit<TimelinePoint, "index"> & { readonly next: RevisionTimestamp | undefined }) | undefined {
    const position = this.#points.findLastIndex((point) => point.time <= time);
    const current = this.#points[position];
    if (current === undefined) return undefined;
    // If `time` is exactly the time of a point, that point is also `next`, which tells the caller that the
    // revision is certain.
    const next = this.#points
      .slice(position)
      .find((point) => point.time >= time && point.isLeaderless !== true);
    return {
      time: current.time,
      revision: current.revision,
      ...(current.isLeaderless === true && { isLeaderless: true }),
      next: next && { time: next.time, revision: next.revision },
    };
  }

  /**
   * Returns the earliest and the latest time at which a revision can have been written. Returns `undefined`
   * unless the timeline has points both before and after the revision.
   */
  periodOf(revision: number): { revision: number; earliest: number; latest: number } | undefined {
    let low = 0;
    for (let high = this.#points.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#points[middle]!.revision < revision) low = middle + 1;
      else high = middle;
    }
    const nextPoint = this.#points[low];
    let position = low - 1;
    while (this.#points[position]?.isLeaderless === true) position -= 1;
    const previousPoint = this.#points[position];
    return previousPoint && nextPoint && { revision, earliest: previousPoint.time, latest: nextPoint.time };
  }

  /** The first known time at which a revision existed. */
  writtenBy(revision: number): number | undefined {
    return this.#points.find((point) => point.revision >= revision)?.time;
  }
}

/**
 * Drops the timeline points that came from a clock that was ahead. A higher revision is always written later.
 * If a higher revision has an earlier time, the clock was set back in between, so the time of the lower
 * revision is wrong.
 */
function withoutClockJumps(points: readonly TimelinePoint[]): readonly TimelinePoint[] {
  let earliestTimeSoFar = Infinity;
  const consistentPoints: TimelinePoint[] = [];
  for (const point of points.toReversed()) {
    if (point.time > earliestTimeSoFar) continue;
    earliestTimeSoFar = point.time;
    consistentPoints.push(point);
  }
  return consistentPoints.reverse();
}
