import { MemoryAnchorDisk } from "../../libs/storage/testing/memory-anchor";
import { SlottedAnchor } from "@quorate/storage";
import type { Boundary } from "./schedule";

/** The disk of an anchor. The process may end before a write, or in the middle of it. */
export class CrashingAnchorDisk extends MemoryAnchorDisk {
  /** @param cross Throws if the process must end at this point. */
  constructor(private readonly cross: (boundary: Boundary) => void) {
    super();
  }

  override write(offset: number, bytes: Uint8Array): void {
    this.cross("anchor-write");
    super.write(offset, bytes);
    try {
      this.cross("anchor-torn");
    } catch (error) {
      this.flip(offset + bytes.length / 2);
      throw error;
    }
  }

  /**
   * Corrupts one of the anchor's two slots.
   *
   * @returns False if the other slot is empty. Then this one stays intact.
   */
  loseSlot(slot: number): boolean {
    const { length } = this.read();
    if (length === 0) return false;
    const middle = ((slot + 0.5) * length) / 2;
    this.flip(middle);
    if (SlottedAnchor.open(this).recordAtOpen !== undefined) return true;
    this.flip(middle);
    return false;
  }
}
