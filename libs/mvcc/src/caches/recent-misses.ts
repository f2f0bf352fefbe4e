import { crc32 } from "@quorate/base";

const HASH_SLOT_COUNT = 8192;

/**
 * Tracks the recent misses of a full cache, for the cache's admission policy. Rows are worth caching only if
 * they are read again before the cache would have evicted them. This is never true for a scan that is larger
 * than the cache, so such a scan evicts nothing.
 */
export class RecentMisses {
  /**
   * The total bytes of all misses so far. It starts at 1, because 0 marks an empty slot in the hash table.
   */
  #missedBytes = 1;
  /**
   * A hash table that tells when each read last missed. "When" is the value that `#missedBytes` had at that
   * miss, or 0 for never. The table is indexed by the hash of the read's first key. A hash collision is
   * harmless: the read's rows are only cached too early.
   */
  #missedBytesAtLastMiss: Float64Array | undefined;

  /**
   * Records a miss, and returns whether it repeats a recent one.
   *
   * @param missKind Distinguishes reads that begin at the same key.
   * @returns True if the same read has missed before, and that miss and all later ones add up to at most
   *   `withinBytes`.
   */
  recordMiss(firstKey: Uint8Array, missKind: number, bytes: number, withinBytes: number): boolean {
    const missedBytesAtLastMiss = (this.#missedBytesAtLastMiss ??= new Float64Array(HASH_SLOT_COUNT));
    const slot = crc32(firstKey, missKind) % HASH_SLOT_COUNT;
    const missedBytesAtPreviousMiss = missedBytesAtLastMiss[slot]!;
    const isRepeated =
      missedBytesAtPreviousMiss > 0 && this.#missedBytes - missedBytesAtPreviousMiss <= withinBytes;
    missedBytesAtLastMiss[slot] = this.#missedBytes;
    this.#missedBytes += bytes;
    return isRepeated;
  }
}
