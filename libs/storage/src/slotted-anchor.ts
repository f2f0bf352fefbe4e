import type { Anchor, AnchorRecord } from "./anchor";
import {
  ANCHOR_FORMAT,
  ANCHOR_SLOT_BYTES,
  decodeAnchorSlot,
  encodeAnchorSlot,
  type AnchorSlot,
} from "./anchor-slot";
import { StorageFormatError } from "./errors";

/** Holds the two slots of an anchor, one after the other. */
export interface AnchorMedium extends Disposable {
  /** Where the anchor is, for error texts: usually a path. */
  readonly location: string;
  /**
   * Returns all bytes, or none if nothing was ever written.
   *
   * @returns All bytes; none if nothing was ever written.
   */
  read(): Uint8Array;
  /**
   * Writes bytes, which are durable when it returns.
   *
   * @throws {StorageWriteError}
   */
  write(offset: number, bytes: Uint8Array): void;
}

const SLOTS = [0, 1] as const;

/**
 * An {@link Anchor} of two slots that are written in turn. A crash during a write corrupts the older slot,
 * and the newer one still holds the last record that others could rely on.
 */
export class SlottedAnchor implements Anchor {
  readonly recordAtOpen: AnchorRecord | undefined;
  readonly corruptSlots: number;
  readonly #medium: AnchorMedium;
  #sequence: number;
  /** The slot to write next. */
  #nextSlot: number;

  private constructor(medium: AnchorMedium, slots: readonly AnchorSlot[]) {
    this.#medium = medium;
    let newest = -1;
    let sequence = 0;
    let newestRecord: AnchorRecord | undefined;
    slots.forEach((slot, slotIndex) => {
      if (slot.kind === "record" && slot.sequence > sequence) {
        newest = slotIndex;
        sequence = slot.sequence;
        newestRecord = slot.record;
      }
    });
    this.recordAtOpen = newestRecord;
    this.corruptSlots = slots.filter(({ kind }) => kind === "damaged").length;
    this.#sequence = sequence;
    this.#nextSlot = newest === 0 ? 1 : 0;
  }

  /**
   * Reads both slots, and opens the anchor.
   *
   * @throws {StorageFormatError} A newer version wrote it. Nothing was changed.
   */
  static open(medium: AnchorMedium): SlottedAnchor {
    const bytes = medium.read();
    const slots = SLOTS.map((slot) =>
      decodeAnchorSlot(bytes.subarray(slot * ANCHOR_SLOT_BYTES, (slot + 1) * ANCHOR_SLOT_BYTES)),
    );
    for (const slot of slots) {
      if (slot.kind !== "newer-format") continue;
      throw new StorageFormatError(
        `Cannot read the anchor in ${medium.location}: it has format ${slot.format}, this version reads up to format ` +
          `${ANCHOR_FORMAT}. Nothing was changed. Start the version that wrote it, or a newer one`,
      );
    }
    return new SlottedAnchor(medium, slots);
  }

  write(record: AnchorRecord): void {
    this.#sequence += 1;
    this.#medium.write(this.#nextSlot * ANCHOR_SLOT_BYTES, encodeAnchorSlot(this.#sequence, record));
    this.#nextSlot = 1 - this.#nextSlot;
  }

  [Symbol.dispose](): void {
    this.#medium[Symbol.dispose]();
  }
}
