import type { Revision } from "@quorate/mvcc";

/** With one more, the two smallest neighbours are joined. So a joined mark has at most an eighth of the history. */
const MARKS_MAX = 16;

/**
 * The size of a prefix's history, by revision. It tells what a compaction frees without reading a row, so the response doesn't depend on
 * how far a member has got with deleting them. A mark counts in full until its revision is compacted.
 */
export class HistoryMarks {
  /**
   * Two numbers for each mark, oldest first: a revision, and the bytes of the versions that were superseded after the mark before it and up to
   * that revision. With an object for each mark, a put would wait for memory when there are thousands of quotas.
   */
  readonly numbers: number[] = [];

  bytesAfter(compactRevision: Revision): number {
    const { numbers } = this;
    let sum = 0;
    for (let at = 0; at < numbers.length; at += 2)
      if (numbers[at]! > compactRevision) sum += numbers[at + 1]!;
    return sum;
  }

  /** The lowest compact revision that leaves at most `bytesMax`. */
  revisionLeaving(bytesMax: number): Revision | undefined {
    const { numbers } = this;
    for (let at = numbers.length - 2, left = 0; at >= 0; at -= 2)
      if ((left += numbers[at + 1]!) > bytesMax) return numbers[at] as Revision;
    return undefined;
  }

  add(revision: Revision, bytes: number, compactRevision: Revision): void {
    const { numbers } = this;
    if (numbers.at(-2) === revision) return void (numbers[numbers.length - 1]! += bytes);
    while (numbers.length > 0 && numbers[0]! <= compactRevision) this.#drop(0);
    if (numbers.length === 2 * MARKS_MAX) this.#joinSmallest();
    numbers.push(revision, bytes);
  }

  /** For a restore to `revision`. */
  dropAfter(revision: Revision): void {
    while ((this.numbers.at(-2) ?? 0) > revision) this.numbers.length -= 2;
  }

  #joinSmallest(): void {
    const { numbers } = this;
    let smallest = 0;
    for (let at = 2; at + 2 < numbers.length; at += 2)
      if (numbers[at + 1]! + numbers[at + 3]! < numbers[smallest + 1]! + numbers[smallest + 3]!)
        smallest = at;
    numbers[smallest + 3]! += numbers[smallest + 1]!;
    this.#drop(smallest);
  }

  #drop(mark: number): void {
    const { numbers } = this;
    for (let at = mark + 2; at < numbers.length; at += 1) numbers[at - 2] = numbers[at]!;
    numbers.pop();
    numbers.pop();
  }
}
