import { hasValueReference, liveKeyValueBytes } from "../rows/latest-row";
import type { ChangedLatestRow } from "../changes/sorted-rows";
import type { Revision, ValueLocation } from "../model/types";

/**
 * The in-memory state of a key that the current apply batch has read or changed. A change replaces `row`, and
 * never modifies its bytes.
 */
export class LatestEntry implements ChangedLatestRow {
  /** The key's current row of `latest`; `undefined` if the key doesn't exist. */
  row: Uint8Array | undefined;
  /** The large value that this batch has put, if `row` refers to one. */
  largeValue: Uint8Array | undefined;
  /** Bytes of the row in the store, key included; 0 if the store has none. */
  storedBytes = 0;
  /** The bytes of the key and its value before this batch; 0 if the key didn't exist. */
  liveBytesBefore = 0;
  /** True once this batch has put or deleted the key. */
  changed = false;
  /** The last main revision that changed the key; 0 if this batch hasn't changed it. */
  changedAtRevision = 0 as Revision;
  /** The key's mod revision before the revision that last changed it; 0 if the key didn't exist then. */
  supersededRevision = 0 as Revision;
  /**
   * The size of the `history` row that the key's last change created; 0 if the change created no such row.
   */
  historyBytes = 0;
  /**
   * Set if the key's last change replaced a large value that was put in the same main revision: the
   * sub-revision of that put. Nothing refers to its value any more. See `ValueChange`.
   */
  droppedSub: number | undefined;
  /**
   * Where the value that the key's last change replaced is stored, if the change's event row is to record
   * that.
   */
  supersededValue: ValueLocation | undefined;
  /** The key's `latest` row from before the revision that last changed it. */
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
