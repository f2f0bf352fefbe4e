import { hasValueReference, liveKeyValueBytes } from "../rows/latest-row";
import type { ChangedLatestRow } from "../changes/sorted-rows";
import type { Revision, ValueLocation } from "../model/types";

/** A key that the batch has read or changed. Its row is never changed in place. */
export class LatestEntry implements ChangedLatestRow {
  row: Uint8Array | undefined;
  largeValue: Uint8Array | undefined;
  /** Bytes of the row in the store, key included; 0 if the store has none. */
  storedBytes = 0;
  liveBytesBefore = 0;
  changed = false;
  /** The last main revision that changed the key; 0 if this batch hasn't changed it. */
  changedIn = 0 as Revision;
  /** The key's mod revision before `changedIn`; 0 if the key didn't exist. */
  supersededRevision = 0 as Revision;
  /** Size of the `history` row that the last change made; 0 if it made none. */
  historyBytes = 0;
  /**
   * The sub revision of an earlier put of the same revision whose large value the last change has made
   * unreferenced. See `ValueChange`.
   */
  droppedSub: number | undefined;
  supersededValue: ValueLocation | undefined;
  /** The key's row before `changedIn`. */
  supersededRow: Uint8Array | undefined;
  /** True if a bulk deletion has already put the deletion of the stored row into the engine's batch. */
  isWritten = false;

  constructor(
    readonly key: Uint8Array,
    row: Uint8Array | undefined,
  ) {
    this.setStoredRow(row);
  }

  /** True if the store has a row for the key, so that a delete must be written. */
  get stored(): boolean {
    return this.storedBytes > 0;
  }

  /** True if the current version has a large value, which is stored in its event's row. */
  get holdsValue(): boolean {
    return this.row !== undefined && hasValueReference(this.row);
  }

  /** Sets the row that the store has. Must be called before the first change. */
  setStoredRow(row: Uint8Array | undefined): void {
    this.row = row;
    this.storedBytes = row === undefined ? 0 : this.key.length + row.length;
    this.liveBytesBefore = liveKeyValueBytes(this.key, row);
  }
}
