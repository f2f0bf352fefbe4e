/**
 * The size of a pooled output buffer. Small frames that are written in one turn of the event loop share a
 * buffer. A large payload is written on its own.
 */
export const CHUNK_BYTES = 32 * 1024;

const FREE_CHUNKS_MAX = 64;

/** A pool of output buffers. They are reused because allocating a buffer costs more than filling it. */
export class ChunkPool {
  readonly #freeChunks: Buffer[] = [];

  /** Returns a buffer of {@link CHUNK_BYTES} bytes. Its content is undefined. */
  take(): Buffer {
    return this.#freeChunks.pop() ?? Buffer.allocUnsafeSlow(CHUNK_BYTES);
  }

  /** @param chunk A buffer from {@link take}. The caller must not use it afterwards. */
  release(chunk: Buffer): void {
    if (this.#freeChunks.length < FREE_CHUNKS_MAX) this.#freeChunks.push(chunk);
  }
}
