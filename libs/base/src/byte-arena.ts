import { EMPTY_BYTES } from "./bytes";

const CHUNK_BYTES = 32 << 10;

/** Allocates zeroed byte arrays. */
export interface Allocator {
  allocate(length: number): Uint8Array;
}

/** An allocator that gives each array its own `ArrayBuffer`. */
export const UNPOOLED_ALLOCATOR: Allocator = { allocate: (length) => new Uint8Array(length) };

/**
 * An arena allocator: it cuts zeroed arrays from larger chunks. Allocating an array for each small row would
 * cost several times as much as filling it. One live array keeps its whole chunk in memory, and posting it to
 * another thread copies the whole chunk.
 */
export class ByteArena implements Allocator {
  #chunk = EMPTY_BYTES;
  #usedBytes = 0;

  allocate(length: number): Uint8Array {
    if (length > CHUNK_BYTES / 4) return new Uint8Array(length);
    if (this.#usedBytes + length > this.#chunk.length) {
      this.#chunk = new Uint8Array(CHUNK_BYTES);
      this.#usedBytes = 0;
    }
    const start = this.#usedBytes;
    this.#usedBytes += length;
    return this.#chunk.subarray(start, this.#usedBytes);
  }

  copy(bytes: Uint8Array): Uint8Array {
    const copy = this.allocate(bytes.length);
    copy.set(bytes);
    return copy;
  }
}
