import type { Clock } from "@quorate/base";

/** Smaller responses get a newly allocated buffer, which is cheap. */
export const REUSED_BYTES_MIN = 1024 * 1024;
/**
 * Buffer sizes are rounded up to a multiple of this, so that a pooled buffer usually fits the next response.
 */
const STEP_BYTES = 256 * 1024;
/** The most bytes that the pool keeps, unless the memory budget sets a lower limit. */
const POOLED_BYTES_MAX = 32 * 1024 * 1024;
/** Unused memory is dropped after one to two of these intervals. */
const UNUSED_MS = 5000;

/** A pool of buffers for large responses. The main thread returns a buffer after it has sent the response. */
export class ResponseBufferPool {
  /** The free buffers. The most recently returned one is last. */
  #buffers: ArrayBuffer[] = [];
  #pooledBytes = 0;
  #isUsed = false;
  #isScheduled = false;

  constructor(
    private readonly dependencies: { readonly clock: Clock },
    private readonly pooledBytesMax = POOLED_BYTES_MAX,
  ) {}

  /** @returns Memory with undefined content, for the caller alone. Its buffer may be larger. */
  readonly take = (bytes: number): Uint8Array => {
    if (bytes < REUSED_BYTES_MIN) return Buffer.allocUnsafeSlow(bytes);
    // Take the smallest buffer that fits, because a gateway keeps a slice in its buffer only if the slice
    // fills that buffer.
    const bestFitBytes = this.#buffers.reduce(
      (least, { byteLength }) => (byteLength < bytes ? least : Math.min(least, byteLength)),
      Infinity,
    );
    const index = this.#buffers.findLastIndex(({ byteLength }) => byteLength === bestFitBytes);
    if (index < 0)
      return Buffer.allocUnsafeSlow(Math.ceil(bytes / STEP_BYTES) * STEP_BYTES).subarray(0, bytes);
    const [memory] = this.#buffers.splice(index, 1);
    this.#pooledBytes -= memory!.byteLength;
    this.#isUsed = true;
    return new Uint8Array(memory!, 0, bytes);
  };

  release(memory: ArrayBuffer): void {
    this.#buffers.push(memory);
    this.#pooledBytes += memory.byteLength;
    while (this.#pooledBytes > this.pooledBytesMax) {
      const oldest = this.#buffers.shift()!;
      this.#pooledBytes -= oldest.byteLength;
      oldest.transfer(0); // frees it now, and not at the next full collection
    }
    this.#scheduleCleanup();
  }

  #scheduleCleanup(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#isUsed = false;
    this.dependencies.clock.setTimer(UNUSED_MS, () => {
      this.#isScheduled = false;
      if (this.#isUsed) return this.#scheduleCleanup();
      this.#buffers = [];
      this.#pooledBytes = 0;
    });
  }
}
