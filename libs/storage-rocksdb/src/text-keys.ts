import { compareBytes, concatBytes, decodeUtf8 } from "@quorate/base";
import type { NamedRows, NamedScan } from "@quorate/storage";
import type * as binding from "@nxtedition/rocksdb/binding";

/*
 * The binding decodes keys as UTF-8 if it returns them as strings. That loses bytes, so only ASCII is accepted.
 */

const AFTER_ASCII = Uint8Array.of(0x80);
const NOT_ASCII = /[\u0080-\uffff]/;

/**
 * The end of the rows that may be read as text. The shared bytes can end within a character, which would
 * swallow the next byte unless that is ASCII.
 */
export function textRangeEnd({ from, to, sharedBytes }: NamedScan): Uint8Array | undefined {
  if (sharedBytes === 0) return to;
  const end = concatBytes([from.subarray(0, sharedBytes), AFTER_ASCII]);
  return to !== undefined && compareBytes(to, end) <= 0 ? to : end;
}

/**
 * Converts a chunk to rows whose keys are strings without the shared prefix.
 *
 * @returns `undefined` if a key isn't ASCII after the shared bytes.
 */
export function toNamedRows(
  { rows }: binding.IteratorChunk<string | Uint8Array>,
  { from, sharedBytes, keysOnly }: NamedScan,
): Omit<NamedRows, "isLast"> | undefined {
  const sharedLength = decodeUtf8(from.subarray(0, sharedBytes)).length;
  const names: string[] = [];
  const values: Uint8Array[] = [];
  for (let position = 0; position < rows.length; position += 2) {
    const name = (rows[position] as string).slice(sharedLength);
    if (NOT_ASCII.test(name)) return undefined;
    names.push(name);
    if (!keysOnly) values.push(rows[position + 1] as Uint8Array);
  }
  return { names, values };
}
