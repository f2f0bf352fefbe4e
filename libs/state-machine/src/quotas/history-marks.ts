import type { Revision } from "@quorate/mvcc";

/** Bytes of versions that were superseded after the mark before this one, and up to `revision`. */
export interface HistoryMark {
  revision: Revision;
  bytes: number;
}

/** With one more, the two smallest neighbours are joined. So a joined mark has at most an eighth of the history. */
const MARKS_MAX = 16;

/**
 * The size of a prefix's history, by revision. It tells what a compaction frees without reading a row, so the answer doesn't depend on
 * how far a member has got with deleting them. A mark counts in full until its last revision is compacted.
 */
export class HistoryMarks {
  /** @param marks Oldest first. */
  constructor(public marks: HistoryMark[] = []) {}

  bytesAfter(compactRevision: Revision): number {
    let sum = 0;
    for (const { revision, bytes } of this.marks) if (revision > compactRevision) sum += bytes;
    return sum;
  }

  /** The lowest compact revision that leaves at most `bytesMax`. */
  revisionLeaving(bytesMax: number): Revision | undefined {
    let left = 0;
    return this.marks.findLast(({ bytes }) => (left += bytes) > bytesMax)?.revision;
  }

  add(revision: Revision, bytes: number, compactRevision: Revision): void {
    const { marks } = this;
    const last = marks.at(-1);
    if (last?.revision === revision) return void (last.bytes += bytes);
    while (marks.length > 0 && marks[0]!.revision <= compactRevision) marks.shift();
    if (marks.length === MARKS_MAX) this.#joinSmallest();
    marks.push({ revision, bytes });
  }

  #joinSmallest(): void {
    const { marks } = this;
    let [smallest, smallestBytes] = [0, Infinity];
    for (let at = 0; at + 1 < marks.length; at += 1) {
      const bytes = marks[at]!.bytes + marks[at + 1]!.bytes;
      if (bytes >= smallestBytes) continue;
      smallest = at;
      smallestBytes = bytes;
    }
    marks[smallest + 1]!.bytes = smallestBytes;
    marks.splice(smallest, 1);
  }
}
