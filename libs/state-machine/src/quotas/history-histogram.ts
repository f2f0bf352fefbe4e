import type { Revision } from "@quorate/mvcc";

/**
 * The maximum number of buckets. With one more, the two smallest neighbours are merged. So a merged bucket
 * has at most an eighth of the history.
 */
const BUCKETS_MAX = 16;

/**
 * A histogram of the size of a prefix's history, by revision. It shows what a compaction frees without
 * reading a row, so the result doesn't depend on how far a member's physical compaction has got. A bucket
 * counts in full until its revision is compacted.
 */
export class HistoryHistogram {
  /**
   * Two numbers for each bucket, oldest first: its last revision, and the bytes of the versions that were
   * superseded after the previous bucket and up to that revision. The array is flat, because with thousands
   * of quotas an object for each bucket would cost each put CPU cache misses.
   */
  readonly flatBuckets: number[] = [];

  bytesAfter(compactRevision: Revision): number {
    const { flatBuckets } = this;
    let sum = 0;
    for (let offset = 0; offset < flatBuckets.length; offset += 2)
      if (flatBuckets[offset]! > compactRevision) sum += flatBuckets[offset + 1]!;
    return sum;
  }

  /** The lowest compact revision that leaves at most `bytesMax`. */
  revisionLeaving(bytesMax: number): Revision | undefined {
    const { flatBuckets } = this;
    let bytesLeft = 0;
    for (let offset = flatBuckets.length - 2; offset >= 0; offset -= 2) {
      bytesLeft += flatBuckets[offset + 1]!;
      if (bytesLeft > bytesMax) return flatBuckets[offset] as Revision;
    }
    return undefined;
  }

  add(revision: Revision, bytes: number, compactRevision: Revision): void {
    const { flatBuckets } = this;
    if (flatBuckets.at(-2) === revision) {
      flatBuckets[flatBuckets.length - 1]! += bytes;
      return;
    }
    while (flatBuckets.length > 0 && flatBuckets[0]! <= compactRevision) this.#drop(0);
    if (flatBuckets.length === 2 * BUCKETS_MAX) this.#joinSmallest();
    flatBuckets.push(revision, bytes);
  }

  /** Drops the buckets after `revision`, for a restore to that revision. */
  dropAfter(revision: Revision): void {
    while ((this.flatBuckets.at(-2) ?? 0) > revision) this.flatBuckets.length -= 2;
  }

  #joinSmallest(): void {
    const { flatBuckets } = this;
    let smallest = 0;
    for (let offset = 2; offset + 2 < flatBuckets.length; offset += 2)
      if (
        flatBuckets[offset + 1]! + flatBuckets[offset + 3]! <
        flatBuckets[smallest + 1]! + flatBuckets[smallest + 3]!
      )
        smallest = offset;
    flatBuckets[smallest + 3]! += flatBuckets[smallest + 1]!;
    this.#drop(smallest);
  }

  #drop(bucketOffset: number): void {
    const { flatBuckets } = this;
    for (let offset = bucketOffset + 2; offset < flatBuckets.length; offset += 1)
      flatBuckets[offset - 2] = flatBuckets[offset]!;
    flatBuckets.pop();
    flatBuckets.pop();
  }
}
