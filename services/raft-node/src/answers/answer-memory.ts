import type { Clock } from "@quorate/base";

/** Smaller answers get new memory, which is cheap. */
export const REUSED_BYTES_MIN = 1024 * 1024;
/** Sizes are rounded up to a multiple of this, so that most memory fits the next response. */
const STEP_BYTES = 256 * 1024;
/** Memory that waits for the next response, unless the budget has less. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;
/** Unused memory is dropped after one to two of these intervals. */
const UNUSED_MS = 5000;

/** Memory for large responses. The main thread sends a response, and returns its memory then. */
export class AnswerMemory {
  /** The one that was returned last is at the end. */
  #kept: ArrayBuffer[] = [];
  #keptBytes = 0;
  #isUsed = false;
  #isScheduled = false;

  constructor(
    private readonly dependencies: { readonly clock: Clock },
    private readonly keptBytesMax = KEPT_BYTES_MAX,
  ) {}

  /** @returns Memory with undefined content, for the caller alone. Its buffer may be larger. */
  readonly take = (bytes: number): Uint8Array => {
    if (bytes < REUSED_BYTES_MIN) return Buffer.allocUnsafeSlow(bytes);
    // The smallest that fits, because a gateway keeps a slice in its buffer only if it fills that.
    const fitting = this.#kept.reduce(
      (least, { byteLength }) => (byteLength < bytes ? least : Math.min(least, byteLength)),
      Infinity,
    );
    const at = this.#kept.findLastIndex(({ byteLength }) => byteLength === fitting);
    if (at < 0) return Buffer.allocUnsafeSlow(Math.ceil(bytes / STEP_BYTES) * STEP_BYTES).subarray(0, bytes);
    const [memory] = this.#kept.splice(at, 1);
    this.#keptBytes -= memory!.byteLength;
    this.#isUsed = true;
    return new Uint8Array(memory!, 0, bytes);
  };

  giveBack(memory: ArrayBuffer): void {
    this.#kept.push(memory);
    this.#keptBytes += memory.byteLength;
    while (this.#keptBytes > this.keptBytesMax) {
      const oldest = this.#kept.shift()!;
      this.#keptBytes -= oldest.byteLength;
      oldest.transfer(0); // frees it now, and not at the next full collection
    }
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#isUsed = false;
    this.dependencies.clock.setTimer(UNUSED_MS, () => {
      this.#isScheduled = false;
      if (this.#isUsed) return this.#schedule();
      this.#kept = [];
      this.#keptBytes = 0;
    });
  }
}
