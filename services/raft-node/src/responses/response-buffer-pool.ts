import type { Clock } from "@quorate/base";

/**
 * The minimum response size for which a pooled buffer is used. Smaller responses get a newly allocated
 * buffer, which is cheap.
 */
export const REUSED_BYTES_MIN = 1024 * 1024;
/**
 * Buffer sizes are rounded up to a multiple of this, so that a pooled buffer usually fits the next response.
 */
const SIZE_GRANULARITY_BYTES = 256 * 1024;
/** The maximum total size of the pooled buffers, unless the memory budget sets a lower limit. */
const POOLED_BYTES_MAX = 32 * 1024 * 1024;
/** The pool drops its buffers if none was taken for a whole interval of this length. */
const IDLE_CLEANUP_INTERVAL_MS = 5000;

/** A pool of buffers for large responses. The main thread returns a buffer after it has sent the response. */
export class ResponseBufferPool {
  /** The free buffers. The most recently returned one is last. */
  #freeBuffers: ArrayBuffer[] = [];
  #pooledBytes = 0;
  #wasReusedSinceLastCleanup = false;
  #isCleanupScheduled = false;

  constructor(
    private readonly dependencies: { readonly clock: Clock },
    private readonly pooledBytesMax = POOLED_BYTES_MAX,
  ) {}

  /**
   * Returns uninitialized memory of the given size, which the caller owns. The underlying `ArrayBuffer` may
   * be larger.
   */
  readonly take = (sizeBytes: number): Uint8Array => {
    if (sizeBytes < REUSED_BYTES_MIN) return Buffer.allocUnsafeSlow(sizeBytes);
    // Take the smallest buffer that fits. A gateway can keep a range result in its buffer without copying it
    // only if the result fills that buffer.
    const bestFitBytes = this.#freeBuffers.reduce(
      (smallestFit, { byteLength }) =>
        byteLength < sizeBytes ? smallestFit : Math.min(smallestFit, byteLength),
      Infinity,
    );
    const index = this.#freeBuffers.findLastIndex(({ byteLength }) => byteLength === bestFitBytes);
    if (index < 0)
      return Buffer.allocUnsafeSlow(
        Math.ceil(sizeBytes / SIZE_GRANULARITY_BYTES) * SIZE_GRANULARITY_BYTES,
      ).subarray(0, sizeBytes);
    const [reusedBuffer] = this.#freeBuffers.splice(index, 1);
    this.#pooledBytes -= reusedBuffer!.byteLength;
    this.#wasReusedSinceLastCleanup = true;
    return new Uint8Array(reusedBuffer!, 0, sizeBytes);
  };

  release(returnedBuffer: ArrayBuffer): void {
    this.#freeBuffers.push(returnedBuffer);
    this.#pooledBytes += returnedBuffer.byteLength;
    while (this.#pooledBytes > this.pooledBytesMax) {
      const oldest = this.#freeBuffers.shift()!;
      this.#pooledBytes -= oldest.byteLength;
      oldest.transfer(0); // frees the memory now, instead of at the next full garbage collection
    }
    this.#scheduleCleanup();
  }

  #scheduleCleanup(): void {
    if (this.#isCleanupScheduled) return;
    this.#isCleanupScheduled = true;
    this.#wasReusedSinceLastCleanup = false;
    this.dependencies.clock.setTimer(IDLE_CLEANUP_INTERVAL_MS, () => {
      this.#isCleanupScheduled = false;
      if (this.#wasReusedSinceLastCleanup) return this.#scheduleCleanup();
      this.#freeBuffers = [];
      this.#pooledBytes = 0;
    });
  }
}
