import type { Manifest, RevisionMark } from "./manifest";

/** The newest revision of a cluster over time, from the marks of its backups. */
export class Timeline {
  /** Oldest first, with rising times and revisions. */
  readonly #marks: readonly RevisionMark[];

  constructor(manifests: readonly Pick<Manifest, "createdAt" | "revision" | "marks">[]) {
    this.#marks = withoutJumps(
      manifests
        .flatMap(({ createdAt, revision, marks }) => [...marks, { time: createdAt, revision }])
        .toSorted((one, other) => one.revision - other.revision || one.time - other.time),
    );
  }

  /** The last mark at or before `time`, and the next one after it. `undefined` if there is none before. */
  at(
    time: number,
  ):
    | { readonly revision: number; readonly time: number; readonly next: RevisionMark | undefined }
    | undefined {
    const at = this.#marks.findLastIndex((mark) => mark.time <= time);
    const mark = this.#marks[at];
    if (mark === undefined) return undefined;
    // At the exact time of a mark the revision is certain.
    const next = mark.time === time ? mark : this.#marks[at + 1];
    return {
      time: mark.time,
      revision: mark.revision,
      next: next && { time: next.time, revision: next.revision },
    };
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
function withoutJumps(marks: readonly RevisionMark[]): readonly RevisionMark[] {
  let earliest = Infinity;
  const kept: RevisionMark[] = [];
  for (const mark of marks.toReversed()) {
    if (mark.time > earliest) continue;
    earliest = mark.time;
    kept.push(mark);
  }
  return kept.reverse();
}
