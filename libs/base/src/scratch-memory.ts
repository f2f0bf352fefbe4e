import type { Allocator } from "./byte-arena";

/**
 * The maximum length of a scratch array that is reused. Longer arrays are rare, and are allocated for each
 * call.
 */
const REUSED_BYTES_MAX = 1024;

/**
 * Allocates scratch arrays, each valid only until the next call with the same length. Their content is
 * undefined. Allocating a new array for each row would cost more than filling it.
 */
export class ScratchMemory implements Allocator {
  readonly #arraysByLength: Uint8Array[] = [];

  allocate(length: number): Uint8Array {
    if (length > REUSED_BYTES_MAX) return new Uint8Array(length);
    return (this.#arraysByLength[length] ??= new Uint8Array(length));
  }
}
