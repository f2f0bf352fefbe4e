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
}
