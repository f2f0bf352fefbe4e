/**
 * The code length of each byte in bits (RFC 7541, appendix B). The code is canonical, so the lengths define
 * it.
 */
const LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28,
  28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7,
  8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19,
  13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13,
  28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21,
  22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23,
  22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25,
  25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];
const LENGTH_MIN = 5;
const LENGTH_MAX = 30;
/** A string is padded to a whole byte with up to seven ones. */
const PADDING_BITS_MAX = 7;

/** All bytes, ordered by code. */
const SYMBOLS = LENGTHS.map((_length, byte) => byte).sort((a, b) => LENGTHS[a]! - LENGTHS[b]! || a - b);
/** For each code length: the first code, its index in {@link SYMBOLS} and the number of codes. */
const FIRST_CODES: number[] = [];
const FIRST_SYMBOLS: number[] = [];
const COUNTS: number[] = [];
for (let length = 1, code = 0, symbol = 0; length <= LENGTH_MAX; length += 1) {
  const count = LENGTHS.filter((bits) => bits === length).length;
  FIRST_CODES[length] = code;
  FIRST_SYMBOLS[length] = symbol;
  COUNTS[length] = count;
  symbol += count;
  code = (code + count) * 2;
}

/** @returns The string with one character for each byte, or `undefined` if the code is invalid. */
export function decodeHuffman(bytes: Uint8Array, from: number, to: number): string | undefined {
  const decoded: number[] = [];
  let code = 0;
  let length = 0;
  for (let index = from; index < to; index += 1) {
    const byte = bytes[index]!;
    for (let bit = 7; bit >= 0; bit -= 1) {
      code = code * 2 + ((byte >> bit) & 1);
      length += 1;
      if (length < LENGTH_MIN) continue;
      if (length > LENGTH_MAX) return undefined;
      const offset = code - FIRST_CODES[length]!;
      if (offset >= COUNTS[length]!) continue;
      decoded.push(SYMBOLS[FIRST_SYMBOLS[length]! + offset]!);
      code = 0;
      length = 0;
    }
  }
  const isPadding = length <= PADDING_BITS_MAX && code === 2 ** length - 1;
  return isPadding ? Buffer.from(decoded).toString("latin1") : undefined;
}
