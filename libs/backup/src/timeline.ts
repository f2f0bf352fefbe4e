import type { Manifest, RevisionTimestamp } from "./manifest";

/** With `isLeaderless` the revision has existed at that time, but may not have been the newest. */
type TimelinePoint = RevisionTimestamp & Pick<Manifest, "isLeaderless">;

/** Maps between times and revisions of a cluster, using the timestamps in its backups. */
export class Timeline {
  /** Oldest first, with rising times and revisions. */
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
   * Returns the last point at or before `time`, and the next one after it. `undefined` if there is none
   * before.
   */
  at(
    time: number,
  ): (Omit<TimelinePoint, "index"> & { readonly next: RevisionTimestamp | undefined }) | undefined {
    const position = this.#points.findLastIndex((point) => point.time <= time);
    const current = this.#points[position];
    if (current === undefined) return undefined;
    // At the exact time of a point, the revision is certain.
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
   * Returns the times between which a revision was written. `undefined` unless there are points on both sides
   * of it.
   */
  periodOf(revision: number): { revision: number; earliest: number; latest: number } | undefined {
    let low = 0;
    for (let high = this.#points.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#points[middle]!.revision < revision) low = middle + 1;
      else high = middle;
    }
    const next = this.#points[low];
    let position = low - 1;
    while (this.#points[position]?.isLeaderless === true) position -= 1;
    const before = this.#points[position];
    return before && next && { revision, earliest: before.time, latest: next.time };
  }

  /** The first known time at which a revision existed. */
  writtenBy(revision: number): number | undefined {
    return this.#points.find((mark) => mark.revision >= revision)?.time;
  }
}

/**
 * Drops the points that came from a clock that was ahead. A higher revision is always written later. If its
 * point has an earlier time, the clock was set back between the two, so the point of the lower revision is
 * wrong.
 */
function withoutClockJumps(points: readonly TimelinePoint[]): readonly TimelinePoint[] {
  let earliest = Infinity;
  const kept: TimelinePoint[] = [];
  for (const point of points.toReversed()) {
    if (point.time > earliest) continue;
    earliest = point.time;
    kept.push(point);
  }
  return kept.reverse();
}
