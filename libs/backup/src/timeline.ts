import type { Manifest, RevisionMark } from "./manifest";

/** With `isLeaderless` the revision has existed at that time, but may not have been the newest. */
type Mark = RevisionMark & Pick<Manifest, "isLeaderless">;

/** The newest revision of a cluster over time, from the marks of its backups. */
export class Timeline {
  /** Oldest first, with rising times and revisions. */
  readonly #marks: readonly Mark[];

  constructor(manifests: readonly Pick<Manifest, "createdAt" | "revision" | "marks" | "isLeaderless">[]) {
    this.#marks = withoutJumps(
      manifests
        .flatMap(({ createdAt: time, revision, marks, isLeaderless }): Mark[] => [
          ...marks,
          { time, revision, isLeaderless },
        ])
        .toSorted((one, other) => one.revision - other.revision || one.time - other.time),
    );
  }

  /** The last mark at or before `time`, and the next one after it. `undefined` if there is none before. */
  at(time: number): (Omit<Mark, "index"> & { readonly next: RevisionMark | undefined }) | undefined {
    const at = this.#marks.findLastIndex((mark) => mark.time <= time);
    const mark = this.#marks[at];
    if (mark === undefined) return undefined;
    // At the exact time of a mark the revision is certain.
    const next = this.#marks.slice(at).find((one) => one.time >= time && one.isLeaderless !== true);
    return {
      time: mark.time,
      revision: mark.revision,
      ...(mark.isLeaderless === true && { isLeaderless: true }),
      next: next && { time: next.time, revision: next.revision },
    };
  }

  /** The times between which a revision was written. `undefined` unless there are marks on both sides of it. */
  periodOf(revision: number): { revision: number; earliest: number; latest: number } | undefined {
    let low = 0;
    for (let high = this.#marks.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#marks[middle]!.revision < revision) low = middle + 1;
      else high = middle;
    }
    const next = this.#marks[low];
    let at = low - 1;
    while (this.#marks[at]?.isLeaderless === true) at -= 1;
    const before = this.#marks[at];
    return before && next && { revision, earliest: before.time, latest: next.time };
  }

  /** The first known time at which a revision existed. */
  writtenBy(revision: number): number | undefined {
    return this.#marks.find((mark) => mark.revision >= revision)?.time;
  }
}

/**
 * Drops marks of a clock that was ahead. A higher revision is always written later. If its mark has an earlier time, the clock was
 * set back between the two, so the mark of the lower revision is wrong.
 */
function withoutJumps(marks: readonly Mark[]): readonly Mark[] {
  let earliest = Infinity;
  const kept: Mark[] = [];
  for (const mark of marks.toReversed()) {
    if (mark.time > earliest) continue;
    earliest = mark.time;
    kept.push(mark);
  }
  return kept.reverse();
}
