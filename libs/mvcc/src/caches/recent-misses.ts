import { crc32 } from "@quorate/base";

const SLOTS = 8192;

/**
 * Remembers reads that a full cache couldn't answer. Rows are worth their memory only if they are read again before the cache would have
 * dropped them. A scan that is larger than the cache never is, so it displaces nothing.
 */
export class RecentMisses {
  /** The bytes of all misses so far. */
  #missedBytes = 1;
  /** By the hash of a read's first key: `#missedBytes` at its last miss, or 0. A collision only admits a read too early. */
  #missedAt: Float64Array | undefined;

  /**
   * Notes a miss.
   *
   * @param kind Tells apart reads that begin at the same key.
   * @returns True if the same read has missed before, and it and the misses since have at most `withinBytes`.
   */
  isRepeated(firstKey: Uint8Array, kind: number, bytes: number, withinBytes: number): boolean {
    const missedAt = (this.#missedAt ??= new Float64Array(SLOTS));
    const slot = crc32(firstKey, kind) % SLOTS;
    const before = missedAt[slot]!;
    const isRepeated = before > 0 && this.#missedBytes - before <= withinBytes;
    missedAt[slot] = this.#missedBytes;
    this.#missedBytes += bytes;
    return isRepeated;
  }
}
