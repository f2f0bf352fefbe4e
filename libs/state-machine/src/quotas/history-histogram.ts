import type { Revision } from "@quorate/mvcc";

/**
 * The maximum number of buckets. Before another bucket is added, the two adjacent buckets with the smallest
 * sum are merged. So a merged bucket holds at most an eighth of the history.
 */
const BUCKETS_MAX = 16;

/**
 * A histogram, by revision, of the bytes that old key versions under a prefix occupy. It tells how much a
 * compaction would free, without reading any row. So the result is the same on all members, however far each
 * has got with deleting compacted rows. A bucket counts in full until its last revision is compacted.
 */
export class HistoryHistogram {
  /**
   * Two numbers for each bucket, oldest first. The first number is the bucket's last revision. The second is
   * the bytes of the key versions that were superseded within the bucket's revisions. The array is flat for
   * speed: with thousands of quotas, an object per bucket would cause CPU cache misses on every put.
   */
  readonly flatBuckets: number[] = [];

  bytesAfter(compactRevision: Revision): number {
    const { flatBuckets } = this;
    let sum = 0;
    for (let offset = 0; offset < flatBuckets.length; offset += 2)
      if (flatBuckets[offset]! > compactRevision) sum += flatBuckets[offset + 1]!;
    return sum;
  }

  /**
   * Returns the lowest revision to compact at so that at most `bytesMax` bytes of history remain. Returns
   * `undefined` if the history is that small already.
   */
  compactRevisionToFit(bytesMax: number): Revision | undefined {
    const { flatBuckets } = this;
    let remainingHistoryBytes = 0;
    for (let offset = flatBuckets.length - 2; offset >= 0; offset -= 2) {
      remainingHistoryBytes += flatBuckets[offset + 1]!;
      if (remainingHistoryBytes > bytesMax) return flatBuckets[offset] as Revision;
    }
    return undefined;
  }

  add(revision: Revision, bytes: number, compactRevision: Revision): void {
    const { flatBuckets } = this;
    if (flatBuckets.at(-2) === revision) {
      flatBuckets[flatBuckets.length - 1]! += bytes;
      return;
    }
    while (flatBuckets.length > 0 && flatBuckets[0]! <= compactRevision) this.#removeBucket(0);
    if (flatBuckets.length === 2 * BUCKETS_MAX) this.#mergeSmallestNeighbours();
    flatBuckets.push(revision, bytes);
  }

  /** Drops the buckets after `revision`, for a restore to that revision. */
  dropAfter(revision: Revision): void {
    while ((this.flatBuckets.at(-2) ?? 0) > revision) this.flatBuckets.length -= 2;
  }

  #mergeSmallestNeighbours(): void {
    const { flatBuckets } = this;
    let smallestPairOffset = 0;
    for (let offset = 2; offset + 2 < flatBuckets.length; offset += 2)
      if (
        flatBuckets[offset + 1]! + flatBuckets[offset + 3]! <
        flatBuckets[smallestPairOffset + 1]! + flatBuckets[smallestPairOffset + 3]!
      )
        smallestPairOffset = offset;
    flatBuckets[smallestPairOffset + 3]! += flatBuckets[smallestPairOffset + 1]!;
    this.#removeBucket(smallestPairOffset);
  }

  #removeBucket(bucketOffset: number): void {
    const { flatBuckets } = this;
    for (let offset = bucketOffset + 2; offset < flatBuckets.length; offset += 1)
      flatBuckets[offset - 2] = flatBuckets[offset]!;
    flatBuckets.pop();
    flatBuckets.pop();
  }
}
