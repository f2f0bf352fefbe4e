// A member spells keys of a megabyte while other work waits. So these functions make no object for a single byte.

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

const PERCENT = 0x25;
const DIGITS = "0123456789abcdef";
/** The value of each byte as a hexadecimal digit, or -1. */
const DIGIT_VALUES = Int8Array.from({ length: 256 }, (_, byte) =>
  DIGITS.indexOf(String.fromCharCode(byte).toLowerCase()),
);
const PLAIN = /^[ -$&-~]*$/;
const PRINTABLE = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;
/** UTF-8 forbids a longer form than a code point needs. This is the least code point for each length. */
const CODE_POINT_MIN = { 2: 0x80, 3: 0x800, 4: 0x10000 };
const CODE_POINT_MAX = 0x10ffff;

/**
 * Spells any bytes as readable text: letters, digits, signs and spaces stay, and all other bytes and `%` become `%` and two
 * hexadecimal digits. Two keys never have the same text.
 */
export function keyText(key: Uint8Array): string {
  const text = DECODER.decode(key);
  if (PLAIN.test(text)) return text;
  const spelled = new Uint8Array(3 * key.length);
  let length = 0;
  for (let at = 0, printableEnd = 0; at < key.length; at += 1) {
    const byte = key[at]!;
    if (at >= printableEnd) printableEnd = at + printableBytesAt(key, at);
    if (at < printableEnd) {
      spelled[length++] = byte;
    } else {
      spelled[length++] = PERCENT;
      spelled[length++] = DIGITS.charCodeAt(byte >> 4);
      spelled[length++] = DIGITS.charCodeAt(byte & 0x0f);
    }
  }
  return DECODER.decode(spelled.subarray(0, length));
}

/** Spaces that a reader would overlook: at an end, beside a slash, or beside another space. */
const HIDDEN_SPACE = /(?<=^|[ /]) | (?=$|[ /])/g;

/**
 * Prepares a {@link keyText} for a list. Spaces that can't be seen become `%20`, which still spells the same key. A long key loses its
 * middle, because the keys of a list mostly differ at their ends.
 */
export function keyLabel(text: string, lengthMax = 120): string {
  const label = text.replace(HIDDEN_SPACE, "%20");
  if (label.length <= lengthMax) return label;
  const half = Math.floor(lengthMax / 2);
  return `${label.slice(0, half)}…${label.slice(-half)}`;
}

/** Reads what {@link keyText} has written. A `%` without two hexadecimal digits stands for itself. */
export function keyOfText(text: string): Uint8Array {
  const bytes = ENCODER.encode(text);
  if (!text.includes("%")) return bytes;
  const digitAt = (at: number): number => DIGIT_VALUES[bytes[at] ?? 0]!;
  let length = 0;
  for (let at = 0; at < bytes.length;) {
    const isEscape = bytes[at] === PERCENT && digitAt(at + 1) >= 0 && digitAt(at + 2) >= 0;
    bytes[length++] = isEscape ? 16 * digitAt(at + 1) + digitAt(at + 2) : bytes[at]!;
    at += isEscape ? 3 : 1;
  }
  return bytes.subarray(0, length);
}

/** Returns the length of the character of UTF-8 that begins here, or 0 if it is invalid or doesn't stay as it is. */
function printableBytesAt(key: Uint8Array, at: number): number {
  const first = key[at]!;
  if (first < 0xc0 || first >= 0xf8) return first >= 0x20 && first < 0x7f && first !== PERCENT ? 1 : 0;
  const length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  let codePoint = first & (0x7f >> length);
  for (let next = at + 1; next < at + length; next += 1) {
    const byte = key[next] ?? 0;
    if (byte >> 6 !== 0b10) return 0;
    codePoint = (codePoint << 6) | (byte & 0x3f);
  }
  const isValid = codePoint >= CODE_POINT_MIN[length] && codePoint <= CODE_POINT_MAX;
  return isValid && PRINTABLE.test(String.fromCodePoint(codePoint)) ? length : 0;
}
