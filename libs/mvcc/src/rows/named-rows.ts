import { binaryString, EMPTY_BYTES, type Allocator } from "@quorate/base";
import type { NamedRows, NamedScan, ReadView } from "../model/view";

/**
 * Long scans return keys as binary strings (called "names" here), because the storage engine creates a string
 * in a tenth of the time that it needs for a byte array.
 */

/** The most bytes of keys and values that one call reads. */
const READ_BYTES_MAX = 512 * 1024;

/**
 * Reads the first rows of a range, with their keys as binary strings. It uses the view's fast path if there
 * is one, and a scan otherwise.
 */
export function readNamed<Column extends string>(
  view: ReadView<Column>,
  column: Column,
  scan: NamedScan,
): NamedRows {
  const fastResult = view.readNamed?.(column, scan);
  if (fastResult !== undefined) return fastResult;
  const { from, to, sharedBytes, keysOnly, rowsMax } = scan;
  const keyStrings: string[] = [];
  const values: Uint8Array[] = [];
  using rows = view.scan(column, from, to, { keysOnly });
  for (let bytes = 0; keyStrings.length < rowsMax && bytes < READ_BYTES_MAX;) {
    const row = rows.next();
    if (row === undefined) return { names: keyStrings, values, isLast: true };
    keyStrings.push(binaryString(sharedBytes === 0 ? row.key : row.key.subarray(sharedBytes)));
    if (!keysOnly) values.push(row.value);
    bytes += row.key.length + row.value.length;
  }
  return { names: keyStrings, values, isLast: false };
}

/** Converts a binary string to the bytes of a key, with `prefix` in front. */
export function keyFromBinaryString(
  keyString: string,
  allocator: Allocator,
  prefix = EMPTY_BYTES,
): Uint8Array {
  const prefixLength = prefix.length;
  const key = allocator.allocate(prefixLength + keyString.length);
  if (prefixLength > 0) key.set(prefix);
  for (let index = 0; index < keyString.length; index += 1)
    key[prefixLength + index] = keyString.charCodeAt(index);
  return key;
}
