import { EMPTY_BYTES } from "./bytes";

const CHUNK_BYTES = 32 << 10;

/** Provides zeroed bytes. */
export interface Allocator {
  take(length: number): Uint8Array;
}

/** Allocates separate memory for each call. */
export const OWN_MEMORY: Allocator = { take: (length) => new Uint8Array(length) };

/**
 * Cuts zeroed bytes from larger chunks, because allocating an array for each small row costs several times the work of
 * filling it. Bytes of one chunk stay in memory together. Posting any of them to another thread copies the whole
 * chunk.
 */
export class ByteArena implements Allocator {
  #chunk = EMPTY_BYTES;
  #used = 0;

  take(length: number): Uint8Array {
    if (length > CHUNK_BYTES / 4) return new Uint8Array(length);
    if (this.#used + length > this.#chunk.length) {
      this.#chunk = new Uint8Array(CHUNK_BYTES);
      this.#used = 0;
    }
    const start = this.#used;
    this.#used += length;
    return this.#chunk.subarray(start, this.#used);
  }

  copy(bytes: Uint8Array): Uint8Array {
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
  }

  /**
   * Returns the bytes for a cache. A view keeps all of its buffer alive, such as 64 KiB of Node's pool. So the view is copied unless the
   * cache counts nearly that much. The cache must own this arena, and drop its oldest bytes first.
   *
   * @param countedBytes What the cache counts for all its views of that buffer.
   */
  keep(bytes: Uint8Array, countedBytes: number): Uint8Array {
    return countedBytes > 0.9 * bytes.buffer.byteLength ? bytes : this.copy(bytes);
  }
}
