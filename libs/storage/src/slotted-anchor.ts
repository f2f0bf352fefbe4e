import type { Anchor, AnchorRecord } from "./anchor";
import {
  ANCHOR_FORMAT,
  ANCHOR_SLOT_BYTES,
  decodeAnchorSlot,
  encodeAnchorSlot,
  type AnchorSlot,
} from "./anchor-slot";
import { StorageFormatError } from "./errors";

/**
 * The storage, usually a file, for the two slots of the anchor (the record of a member's term, vote and log
 * end).
 */
export interface AnchorMedium extends Disposable {
  /** Where the anchor is stored, for error messages: usually a file path. */
  readonly location: string;
  /** Returns all stored bytes, or an empty array if nothing was ever written. */
  read(): Uint8Array;
  /**
   * Writes bytes at an offset. The bytes are durable when the call returns.
   *
   * @throws {StorageWriteError}
   */
  write(offset: number, bytes: Uint8Array): void;
}

const SLOT_INDEXES = [0, 1] as const;

/**
 * An {@link Anchor} file with two slots that are written alternately. A crash during a write corrupts only
 * the older slot. The newer slot still holds the last record that other members could rely on.
 */
export class SlottedAnchor implements Anchor {
  readonly recordAtOpen: AnchorRecord | undefined;
  readonly corruptSlots: number;
  readonly #medium: AnchorMedium;
  #lastWriteSequence: number;
  /** The slot to write next. */
  #nextSlot: number;

  private constructor(medium: AnchorMedium, slots: readonly AnchorSlot[]) {
    this.#medium = medium;
    let newestSlotIndex = -1;
    let newestSequence = 0;
    let newestRecord: AnchorRecord | undefined;
    slots.forEach((slot, slotIndex) => {
      if (slot.kind === "record" && slot.sequence > newestSequence) {
        newestSlotIndex = slotIndex;
        newestSequence = slot.sequence;
        newestRecord = slot.record;
      }
    });
    this.recordAtOpen = newestRecord;
    this.corruptSlots = slots.filter(({ kind }) => kind === "damaged").length;
    this.#lastWriteSequence = newestSequence;
    this.#nextSlot = newestSlotIndex === 0 ? 1 : 0;
  }

  /**
   * Opens the anchor file by reading both of its slots.
   *
   * @throws {StorageFormatError} A newer version wrote the file. Nothing was changed.
   */
  static open(medium: AnchorMedium): SlottedAnchor {
    const bytes = medium.read();
    const slots = SLOT_INDEXES.map((slot) =>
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
    this.#lastWriteSequence += 1;
    this.#medium.write(this.#nextSlot * ANCHOR_SLOT_BYTES, encodeAnchorSlot(this.#lastWriteSequence, record));
    this.#nextSlot = 1 - this.#nextSlot;
  }

  [Symbol.dispose](): void {
    this.#medium[Symbol.dispose]();
  }
}
