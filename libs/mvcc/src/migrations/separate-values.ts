/**
 * The rows of state format 2, which stored a value above 4 KiB *separately*: in `history` from the start, and
 * not in `latestRow`.
 *
 *    latest     the usual header, with 80 as the first byte of its version field; then the length of the value (8 bytes)
 *    history    the usual row with the value. It never changes, so its superseding revision is 0
 *    end row    added to `history` when the version is superseded. Its key is that of the version with a zero byte at the end, and its
 *               value is the superseding revision (8 bytes)
 *
 * Such rows arrive in data directories, in backups and in the snapshots of other members. A conversion on
 * each of these paths would take as much code as reading them. So they stay until their keys change and are
 * compacted. No new value is stored like this.
 */
import { type Allocator, UNPOOLED_ALLOCATOR, readUint64, writeUint64 } from "@quorate/base";
import type { Revision } from "../model/types";

const HEADER_BYTES = 32;
const VERSION_OFFSET = 16;
const SEPARATE_VALUE_FLAG = 0x80;
const NUMBER_BYTES = 8;

/**
 * The size of the value of an end row, the row in which state format 2 records the revision that superseded a
 * version.
 */
export const END_ROW_BYTES = NUMBER_BYTES;

/** True if the value of this row of `latestRow` is in `history`. */
export function hasSeparateValue(latestRow: Uint8Array): boolean {
  return latestRow[VERSION_OFFSET] === SEPARATE_VALUE_FLAG;
}

export function separateValueBytes(latestRow: Uint8Array): number {
  return readUint64(latestRow, HEADER_BYTES);
}

/** Converts a row of `latestRow` with an inline value to the form whose value is in `history`. */
export function toSeparateLatestRow(inlineRow: Uint8Array): Uint8Array {
  const row = new Uint8Array(HEADER_BYTES + NUMBER_BYTES);
  row.set(inlineRow.subarray(0, HEADER_BYTES));
  row[VERSION_OFFSET] = SEPARATE_VALUE_FLAG;
  writeUint64(row, HEADER_BYTES, inlineRow.length - HEADER_BYTES);
  return row;
}

/**
 * Returns the key of a version's end row: the `history` row in which state format 2 records the revision that
 * superseded the version.
 */
export function endRowKey(rowKey: Uint8Array, memory = UNPOOLED_ALLOCATOR): Uint8Array {
  const key = memory.allocate(rowKey.length + 1);
  key.set(rowKey);
  key[rowKey.length] = 0;
  return key;
}

/**
 * True if this key of `history` is that of an end row. A version's key ends with 00 01 and a revision, so its
 * tenth byte from the end is 00. An end row's key is one byte longer, so it has 01 there.
 */
export function isEndRowKey(rowKey: Uint8Array): boolean {
  return rowKey[rowKey.length - NUMBER_BYTES - 2] === 0x01;
}

export function encodeEndRow(supersedingRevision: Revision, memory: Allocator): Uint8Array {
  const row = memory.allocate(END_ROW_BYTES);
  writeUint64(row, 0, supersedingRevision);
  return row;
}

export function decodeEndRow(row: Uint8Array): Revision {
  return readUint64(row, 0) as Revision;
}
