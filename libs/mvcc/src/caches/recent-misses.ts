import { crc32 } from "@quorate/base";

const SLOTS = 8192;

/**
 * Tracks the recent misses of a full cache, for its admission policy. Rows are worth their memory only if
 * they are read again before the cache would have evicted them. That never holds for a scan that is larger
 * than the cache, so such a scan displaces nothing.
 */
export class RecentMisses {
  /** The bytes of all misses so far. */
  #missedBytes = 1;
  /**
   * The value of `#missedBytes` at each read's last miss, or 0, by the hash of the read's first key. A hash
   * collision only admits a read too early.
   */
  #missedAt: Float64Array | undefined;

  /**
   * Records a miss, and returns whether it repeats a recent one.
   *
   * @param kind Distinguishes reads that begin at the same key.
   * @returns True if the same read has missed before, and that miss and all later ones add up to at most
   *   `withinBytes`.
   */
  recordMiss(firstKey: Uint8Array, kind: number, bytes: number, withinBytes: number): boolean {
    const missedAt = (this.#missedAt ??= new Float64Array(SLOTS));
    const slot = crc32(firstKey, kind) % SLOTS;
    const previousMiss = missedAt[slot]!;
    const isRepeated = previousMiss > 0 && this.#missedBytes - previousMiss <= withinBytes;
    missedAt[slot] = this.#missedBytes;
    this.#missedBytes += bytes;
    return isRepeated;
  }
}
