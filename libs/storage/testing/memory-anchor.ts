import { copyBytes } from "@quorate/base";
import type { AnchorMedium } from "../src/slotted-anchor";
import { ANCHOR_SLOT_BYTES } from "../src/anchor-slot";

/** The slots of an anchor in memory. They survive every crash. */
export class MemoryAnchorDisk implements AnchorMedium {
  readonly location = "the memory disk";
  #bytes = new Uint8Array(0);

  read(): Uint8Array {
    return copyBytes(this.#bytes);
  }

  write(offset: number, bytes: Uint8Array): void {
    if (this.#bytes.length === 0) this.#bytes = new Uint8Array(2 * ANCHOR_SLOT_BYTES);
    this.#bytes.set(bytes, offset);
  }

  /** Changes one bit, like failing hardware. Something must have been written before. */
  flip(offset: number): void {
    this.#bytes[offset]! ^= 1;
  }

  [Symbol.dispose](): void {}
}
