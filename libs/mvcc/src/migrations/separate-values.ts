/**
 * The rows of state format 2, which stored a value above 4 KiB *separately*: in `history` from the start, and
 * not in `latest`.
 *
 *    latest     the usual header, with 80 as the first byte of its version field; then the length of the value (8 bytes)
 *    history    the usual row with the value. It never changes, so its superseding revision is 0
 *    end row    added to `history` when the version is superseded. Its key is that of the version with a zero byte at the end, and its
 *               value is the superseding revision (8 bytes)
 *
 * Such rows arrive in data directories, in backups and in the snapshots of other members. A conversion on
 * each of these paths would take as much code as reading them. So the rows stay in this format until their
 * keys change and are compacted. No new value is stored like this.
 */
import { type Allocator, UNPOOLED_ALLOCATOR, readUint64, writeUint64 } from "@quorate/base";
import type { Revision } from "../model/types";

const HEADER_BYTES = 32;
const VERSION_OFFSET = 16;
/** In the first byte of the version field, this marks a `latest` row whose value is in `history`. */
const SEPARATE_VALUE_FLAG = 0x80;
const UINT64_BYTES = 8;

/**
 * The size of the value of an end row, the row in which state format 2 records the revision that superseded a
 * version.
 */
export const END_ROW_BYTES = UINT64_BYTES;

/** True if this row of `latest` has its value in `history`, as state format 2 stored large values. */
export function hasSeparateValue(latestRow: Uint8Array): boolean {
  return latestRow[VERSION_OFFSET] === SEPARATE_VALUE_FLAG;
}

export function separateValueBytes(latestRow: Uint8Array): number {
  return readUint64(latestRow, HEADER_BYTES);
}

/** Converts a row of `latest` with an inline value to the form whose value is in `history`. */
export function toSeparateLatestRow(inlineRow: Uint8Array): Uint8Array {
  const row = new Uint8Array(HEADER_BYTES + UINT64_BYTES);
  row.set(inlineRow.subarray(0, HEADER_BYTES));
  row[VERSION_OFFSET] = SEPARATE_VALUE_FLAG;
  writeUint64(row, HEADER_BYTES, inlineRow.length - HEADER_BYTES);
  return row;
}

/**
 * Returns the key of a version's end row: the `history` row in which state format 2 records the revision that
 * superseded the version.
 */
export function endRowKey(rowKey: Uint8Array, allocator = UNPOOLED_ALLOCATOR): Uint8Array {
  const key = allocator.allocate(rowKey.length + 1);
  key.set(rowKey);
  key[rowKey.length] = 0;
  return key;
}

/**
 * True if this key of `history` belongs to an end row, which records the revision that superseded a version.
 * A version's key ends with the bytes 00 01 and an 8-byte revision, so its tenth byte from the end is 00. An
 * end row's key is one byte longer, so it has 01 there.
 */
export function isEndRowKey(rowKey: Uint8Array): boolean {
  return rowKey[rowKey.length - UINT64_BYTES - 2] === 0x01;
}

export function encodeEndRow(supersedingRevision: Revision, allocator: Allocator): Uint8Array {
  const row = allocator.allocate(END_ROW_BYTES);
  writeUint64(row, 0, supersedingRevision);
  return row;
}

export function decodeEndRow(row: Uint8Array): Revision {
  return readUint64(row, 0) as Revision;
}
