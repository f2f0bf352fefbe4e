import { compareBytes, concatBytes, decodeUtf8 } from "@quorate/base";
import type { NamedRows, NamedScan } from "@quorate/storage";
import type * as binding from "@nxtedition/rocksdb/binding";

/**
 * Reads keys as strings. The binding decodes such keys as UTF-8, which corrupts bytes that aren't valid
 * UTF-8. So only keys that are ASCII after their common prefix are read this way.
 */

const FIRST_NON_ASCII_BYTE = Uint8Array.of(0x80);
const NOT_ASCII = /[\u0080-\uffff]/;

/**
 * Returns the end of the key range whose keys can safely be read as strings. The keys' common prefix may end
 * in the middle of a UTF-8 character. Decoding would then merge the next byte into that character, unless the
 * byte is ASCII. So the range ends before the first key whose next byte is not ASCII.
 */
export function textRangeEnd({ from, to, sharedBytes }: NamedScan): Uint8Array | undefined {
  if (sharedBytes === 0) return to;
  const end = concatBytes([from.subarray(0, sharedBytes), FIRST_NON_ASCII_BYTE]);
  return to !== undefined && compareBytes(to, end) <= 0 ? to : end;
}

/**
 * Converts a chunk to rows whose keys are strings without the common prefix.
 *
 * @returns `undefined` if a key has a non-ASCII character after the prefix.
 */
export function toNamedRows(
  { rows }: binding.IteratorChunk<string | Uint8Array>,
  { from, sharedBytes, keysOnly }: NamedScan,
): Omit<NamedRows, "isLast"> | undefined {
  const prefixLength = decodeUtf8(from.subarray(0, sharedBytes)).length;
  const names: string[] = [];
  const values: Uint8Array[] = [];
  for (let position = 0; position < rows.length; position += 2) {
    const name = (rows[position] as string).slice(prefixLength);
    if (NOT_ASCII.test(name)) return undefined;
    names.push(name);
    if (!keysOnly) values.push(rows[position + 1] as Uint8Array);
  }
  return { names, values };
}
