// Converts keys to readable text and back. A member may escape a key of a megabyte on its event loop, so
// these functions allocate no object per byte.

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

const PERCENT = 0x25;
const DIGITS = "0123456789abcdef";
/** The value of each byte as a hexadecimal digit, or -1. */
const DIGIT_VALUES = Int8Array.from({ length: 256 }, (_, byte) =>
  DIGITS.indexOf(String.fromCharCode(byte).toLowerCase()),
);
const NEEDS_NO_ESCAPE = /^[ -$&-~]*$/;
const PRINTABLE = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;
/** The smallest valid code point for each length of a UTF-8 sequence. Overlong encodings are invalid. */
const CODE_POINT_MIN = { 2: 0x80, 3: 0x800, 4: 0x10000 };
const CODE_POINT_MAX = 0x10ffff;

/**
 * Percent-encodes a key for display. Letters, digits, symbols and spaces stay, and all other bytes and `%`
 * become `%` and two hexadecimal digits. Two different keys never have the same text.
 */
export function keyText(key: Uint8Array): string {
  const text = DECODER.decode(key);
  if (NEEDS_NO_ESCAPE.test(text)) return text;
  const escaped = new Uint8Array(3 * key.length);
  let length = 0;
  for (let offset = 0, printableEnd = 0; offset < key.length; offset += 1) {
    const byte = key[offset]!;
    if (offset >= printableEnd) printableEnd = offset + printableCharLength(key, offset);
    if (offset < printableEnd) {
      escaped[length++] = byte;
    } else {
      escaped[length++] = PERCENT;
      escaped[length++] = DIGITS.charCodeAt(byte >> 4);
      escaped[length++] = DIGITS.charCodeAt(byte & 0x0f);
    }
  }
  return DECODER.decode(escaped.subarray(0, length));
}

/** Spaces that a reader would overlook: at an end, beside a slash, or beside another space. */
const HIDDEN_SPACE = /(?<=^|[ /]) | (?=$|[ /])/g;

/**
 * Prepares a {@link keyText} for a list. Spaces that are easy to overlook become `%20`, which still denotes
 * the same key. A long key loses its middle, because the keys of a list mostly differ at their ends.
 */
export function keyLabel(text: string, lengthMax = 120): string {
  const label = text.replace(HIDDEN_SPACE, "%20");
  if (label.length <= lengthMax) return label;
  const half = Math.floor(lengthMax / 2);
  return `${label.slice(0, half)}…${label.slice(-half)}`;
}

/** Decodes a {@link keyText}. A `%` without two hexadecimal digits stands for itself. */
export function parseKeyText(text: string): Uint8Array {
  const bytes = ENCODER.encode(text);
  if (!text.includes("%")) return bytes;
  const digitAt = (offset: number): number => DIGIT_VALUES[bytes[offset] ?? 0]!;
  let length = 0;
  for (let offset = 0; offset < bytes.length;) {
    const isEscape = bytes[offset] === PERCENT && digitAt(offset + 1) >= 0 && digitAt(offset + 2) >= 0;
    bytes[length++] = isEscape ? 16 * digitAt(offset + 1) + digitAt(offset + 2) : bytes[offset]!;
    offset += isEscape ? 3 : 1;
  }
  return bytes.subarray(0, length);
}

/** Returns the byte length of the UTF-8 character at `offset`, or 0 if it is invalid or must be escaped. */
function printableCharLength(key: Uint8Array, offset: number): number {
  const first = key[offset]!;
  if (first < 0xc0 || first >= 0xf8) return first >= 0x20 && first < 0x7f && first !== PERCENT ? 1 : 0;
  const length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  let codePoint = first & (0x7f >> length);
  for (let next = offset + 1; next < offset + length; next += 1) {
    const byte = key[next] ?? 0;
    if (byte >> 6 !== 0b10) return 0;
    codePoint = (codePoint << 6) | (byte & 0x3f);
  }
  const isValid = codePoint >= CODE_POINT_MIN[length] && codePoint <= CODE_POINT_MAX;
  return isValid && PRINTABLE.test(String.fromCodePoint(codePoint)) ? length : 0;
}
