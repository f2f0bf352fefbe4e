/**
 * The size of a chunk. Frames written in one turn of the event loop share chunks; a large payload is written
 * on its own.
 */
export const CHUNK_BYTES = 32 * 1024;

const FREE_CHUNKS_MAX = 64;

/** A pool of output buffers. Allocating a chunk costs more than filling it. */
export class ChunkPool {
  readonly #free: Buffer[] = [];

  /** Returns a buffer of {@link CHUNK_BYTES} bytes. Its content is undefined. */
  take(): Buffer {
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(CHUNK_BYTES);
  }

  /** @param chunk A buffer from {@link take}. The caller must not use it afterwards. */
  release(chunk: Buffer): void {
    if (this.#free.length < FREE_CHUNKS_MAX) this.#free.push(chunk);
  }
}
