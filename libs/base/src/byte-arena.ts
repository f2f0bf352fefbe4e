import { EMPTY_BYTES } from "./bytes";

const CHUNK_BYTES = 32 << 10;
/** Longer bytes get memory of their own. */
const SHARED_BYTES_MAX = CHUNK_BYTES / 4;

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
    if (length > SHARED_BYTES_MAX) return new Uint8Array(length);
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
   * Returns the bytes in a form that a cache may count by its length. A view keeps all of its buffer alive, such as 64 KiB of Node's
   * pool, so it is copied unless it nearly fills that buffer. The cache must own this arena, and drop its oldest bytes first.
   */
  keep(bytes: Uint8Array): Uint8Array {
    const fillsBuffer = bytes.length > SHARED_BYTES_MAX && bytes.length > 0.9 * bytes.buffer.byteLength;
    return fillsBuffer ? bytes : this.copy(bytes);
  }
}
