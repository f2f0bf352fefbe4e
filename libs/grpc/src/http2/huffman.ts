/**
 * The length in bits of the HPACK Huffman code for each byte value (RFC 7541, appendix B). The Huffman code
 * is canonical, so the lengths determine the codes.
 */
const CODE_LENGTHS = [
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
const CODE_LENGTH_MIN = 5;
const CODE_LENGTH_MAX = 30;
/** A Huffman-encoded string is padded to a whole byte with up to seven 1 bits. */
const PADDING_BITS_MAX = 7;

/** All 256 byte values, sorted by their Huffman code. */
const SYMBOLS = CODE_LENGTHS.map((_length, byte) => byte).sort(
  (a, b) => CODE_LENGTHS[a]! - CODE_LENGTHS[b]! || a - b,
);
/**
 * Three tables indexed by code length: the first code of that length, that code's index in {@link SYMBOLS},
 * and the number of codes of that length.
 */
const FIRST_CODE_BY_LENGTH: number[] = [];
const FIRST_SYMBOL_BY_LENGTH: number[] = [];
const CODE_COUNT_BY_LENGTH: number[] = [];
for (let length = 1, code = 0, symbolIndex = 0; length <= CODE_LENGTH_MAX; length += 1) {
  const codeCount = CODE_LENGTHS.filter((bits) => bits === length).length;
  FIRST_CODE_BY_LENGTH[length] = code;
  FIRST_SYMBOL_BY_LENGTH[length] = symbolIndex;
  CODE_COUNT_BY_LENGTH[length] = codeCount;
  symbolIndex += codeCount;
  code = (code + codeCount) * 2;
}

/**
 * Decodes an HPACK Huffman string.
 *
 * @returns The string with one character for each decoded byte, or `undefined` if the input is invalid.
 */
export function decodeHuffman(bytes: Uint8Array, from: number, to: number): string | undefined {
  const decoded: number[] = [];
  let code = 0;
  let codeBits = 0;
  for (let index = from; index < to; index += 1) {
    const byte = bytes[index]!;
    for (let bit = 7; bit >= 0; bit -= 1) {
      code = code * 2 + ((byte >> bit) & 1);
      codeBits += 1;
      if (codeBits < CODE_LENGTH_MIN) continue;
      if (codeBits > CODE_LENGTH_MAX) return undefined;
      const indexAmongSameLength = code - FIRST_CODE_BY_LENGTH[codeBits]!;
      if (indexAmongSameLength >= CODE_COUNT_BY_LENGTH[codeBits]!) continue;
      decoded.push(SYMBOLS[FIRST_SYMBOL_BY_LENGTH[codeBits]! + indexAmongSameLength]!);
      code = 0;
      codeBits = 0;
    }
  }
  const isValidPadding = codeBits <= PADDING_BITS_MAX && code === 2 ** codeBits - 1;
  return isValidPadding ? Buffer.from(decoded).toString("latin1") : undefined;
}
