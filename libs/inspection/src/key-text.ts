// Converts keys to readable text and back. The conversions allocate no object per byte, because a member may
// have to convert a key of a megabyte on its event loop.

const UTF8_ENCODER = new TextEncoder();
const UTF8_DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

const PERCENT_SIGN_BYTE = 0x25;
const HEX_DIGITS = "0123456789abcdef";
/**
 * Maps each ASCII code to its value as a hexadecimal digit, or to -1 if the character is not such a digit.
 */
const HEX_DIGIT_VALUES = Int8Array.from({ length: 256 }, (_, byte) =>
  HEX_DIGITS.indexOf(String.fromCharCode(byte).toLowerCase()),
);
const NEEDS_NO_ESCAPE = /^[ -$&-~]*$/;
const PRINTABLE_CHAR_PATTERN = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;
/** The smallest valid code point for each length of a UTF-8 sequence. Overlong encodings are invalid. */
const CODE_POINT_MIN = { 2: 0x80, 3: 0x800, 4: 0x10000 };
const CODE_POINT_MAX = 0x10ffff;

/**
 * Percent-encodes a key for display. Letters, digits, symbols and spaces stay unchanged. Every other byte,
 * and the percent sign itself, is written as `%XX` in hexadecimal. Two different keys never have the same
 * text.
 */
export function keyText(key: Uint8Array): string {
  const text = UTF8_DECODER.decode(key);
  if (NEEDS_NO_ESCAPE.test(text)) return text;
  const escaped = new Uint8Array(3 * key.length);
  let escapedLength = 0;
  for (let offset = 0, printableEnd = 0; offset < key.length; offset += 1) {
    const byte = key[offset]!;
    if (offset >= printableEnd) printableEnd = offset + printableCharLength(key, offset);
    if (offset < printableEnd) {
      escaped[escapedLength++] = byte;
    } else {
      escaped[escapedLength++] = PERCENT_SIGN_BYTE;
      escaped[escapedLength++] = HEX_DIGITS.charCodeAt(byte >> 4);
      escaped[escapedLength++] = HEX_DIGITS.charCodeAt(byte & 0x0f);
    }
  }
  return UTF8_DECODER.decode(escaped.subarray(0, escapedLength));
}

/**
 * Matches spaces that are easy to overlook: at the start or end of the text, beside a slash, or beside
 * another space.
 */
const HIDDEN_SPACE = /(?<=^|[ /]) | (?=$|[ /])/g;

/**
 * Formats a percent-encoded key (see {@link keyText}) for display in a list. Spaces that are easy to overlook
 * become `%20`, which still denotes the same key. A long key is shortened in the middle, because the keys in
 * a list mostly differ at their ends.
 */
export function keyLabel(text: string, lengthMax = 120): string {
  const label = text.replace(HIDDEN_SPACE, "%20");
  if (label.length <= lengthMax) return label;
  const half = Math.floor(lengthMax / 2);
  return `${label.slice(0, half)}…${label.slice(-half)}`;
}

/**
 * Decodes a percent-encoded key (see {@link keyText}). A `%` that isn't followed by two hexadecimal digits is
 * taken literally.
 */
export function parseKeyText(text: string): Uint8Array {
  const bytes = UTF8_ENCODER.encode(text);
  if (!text.includes("%")) return bytes;
  const digitAt = (offset: number): number => HEX_DIGIT_VALUES[bytes[offset] ?? 0]!;
  let decodedLength = 0;
  for (let offset = 0; offset < bytes.length;) {
    const isEscape =
      bytes[offset] === PERCENT_SIGN_BYTE && digitAt(offset + 1) >= 0 && digitAt(offset + 2) >= 0;
    bytes[decodedLength++] = isEscape ? 16 * digitAt(offset + 1) + digitAt(offset + 2) : bytes[offset]!;
    offset += isEscape ? 3 : 1;
  }
  return bytes.subarray(0, decodedLength);
}

/** Returns the byte length of the UTF-8 character at `offset`, or 0 if it is invalid or must be escaped. */
function printableCharLength(key: Uint8Array, offset: number): number {
  const firstByte = key[offset]!;
  if (firstByte < 0xc0 || firstByte >= 0xf8)
    return firstByte >= 0x20 && firstByte < 0x7f && firstByte !== PERCENT_SIGN_BYTE ? 1 : 0;
  const length = firstByte < 0xe0 ? 2 : firstByte < 0xf0 ? 3 : 4;
  let codePoint = firstByte & (0x7f >> length);
  for (let byteOffset = offset + 1; byteOffset < offset + length; byteOffset += 1) {
    const byte = key[byteOffset] ?? 0;
    if (byte >> 6 !== 0b10) return 0;
    codePoint = (codePoint << 6) | (byte & 0x3f);
  }
  const isValid = codePoint >= CODE_POINT_MIN[length] && codePoint <= CODE_POINT_MAX;
  return isValid && PRINTABLE_CHAR_PATTERN.test(String.fromCodePoint(codePoint)) ? length : 0;
}
