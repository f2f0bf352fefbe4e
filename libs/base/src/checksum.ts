import { crc32 as nativeCrc32 } from "node:zlib";

/** CRC-32 (IEEE 802.3). With the checksum of earlier data as `seed`, the result covers both. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  if (bytes.length > HEAP_ARRAY_BYTES_MAX) return nativeCrc32(bytes, seed);
  crc32Tables ??= buildCrcTables(IEEE_POLYNOMIAL);
  return slicedCrc(crc32Tables, bytes, seed);
}

/**
 * Arrays up to this length get their CRC in JavaScript. V8 keeps such small typed arrays inside its heap, and
 * Node's native `crc32` would move them out of the heap. That move can start a garbage collection in the
 * middle of a V8 fast API call, after which V8 may abort the process.
 */
const HEAP_ARRAY_BYTES_MAX = 64;
const IEEE_POLYNOMIAL = 0xedb88320;
let crc32Tables: Int32Array | undefined;

/**
 * CRC-32C (Castagnoli), which etcd uses for hashes of its store. `seed` works as in {@link crc32}. Written in
 * JavaScript, because Node has only CRC-32.
 */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  crc32cTables ??= buildCrcTables(CASTAGNOLI_POLYNOMIAL);
  return slicedCrc(crc32cTables, bytes, seed);
}

const CASTAGNOLI_POLYNOMIAL = 0x82f63b78;
let crc32cTables: Int32Array | undefined;

/**
 * Returns the CRC-32C of two concatenated chunks, given the CRC of each, like zlib's `crc32_combine`. A CRC
 * is the remainder of a polynomial division, and each byte of the second chunk multiplies the first chunk's
 * polynomial by x^8.
 */
export function joinCrc32c(firstCrc: number, secondCrc: number, secondChunkLength: number): number {
  let crc = firstCrc;
  for (
    let bit = 0, remainingBytes = secondChunkLength;
    remainingBytes > 0;
    bit += 1, remainingBytes = Math.floor(remainingBytes / 2)
  ) {
    crcShiftFactors[bit] ??= multiplyPolynomials(crcShiftFactors[bit - 1]!, crcShiftFactors[bit - 1]!);
    if (remainingBytes % 2 === 1) crc = multiplyPolynomials(crc, crcShiftFactors[bit]!);
  }
  return (crc ^ secondCrc) >>> 0;
}

/**
 * The polynomials by which a CRC is multiplied to account for 1, 2, 4, 8… appended bytes. They are computed
 * on demand. In each number, the highest bit stands for x^0.
 */
const crcShiftFactors = [1 << (31 - 8)];

/** Multiplies two polynomials modulo the polynomial of CRC-32C. */
function multiplyPolynomials(left: number, right: number): number {
  let product = 0;
  for (
    let remainingBitsOfLeft = left | 0, shiftedRight = right | 0;
    remainingBitsOfLeft !== 0;
    remainingBitsOfLeft <<= 1
  ) {
    product ^= shiftedRight & (remainingBitsOfLeft >> 31);
    shiftedRight = (shiftedRight >>> 1) ^ (CASTAGNOLI_POLYNOMIAL & -(shiftedRight & 1));
  }
  return product;
}

/** Shorter inputs are processed byte by byte, because a `DataView` would cost more than it saves. */
const SLICED_BYTES_MIN = 64;

/**
 * Computes a CRC by slicing-by-16: sixteen bytes per round, each with its own lookup table. This is six times
 * as fast as byte by byte.
 */
function slicedCrc(tables: Int32Array, bytes: Uint8Array, seed: number): number {
  let crc = ~seed;
  let offset = 0;
  if (bytes.length >= SLICED_BYTES_MIN) {
    const wordView = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (const end = bytes.length - 15; offset < end; offset += 16)
      // Only one of the four words depends on the previous round's CRC. That word is looked up last, so that
      // the CPU can process the other three without waiting.
      crc =
        lookUpWord(tables, 0x800, wordView.getInt32(offset + 4, true)) ^
        lookUpWord(tables, 0x400, wordView.getInt32(offset + 8, true)) ^
        lookUpWord(tables, 0, wordView.getInt32(offset + 12, true)) ^
        lookUpWord(tables, 0xc00, crc ^ wordView.getInt32(offset, true));
  }
  for (; offset < bytes.length; offset += 1) crc = tables[(crc ^ bytes[offset]!) & 0xff]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

/**
 * Returns what a 32-bit word contributes to the CRC of a round.
 *
 * @param tableOffset Where the table for the word's last byte begins in `tables`.
 */
function lookUpWord(tables: Int32Array, tableOffset: number, word: number): number {
  return (
    tables[tableOffset + 0x300 + (word & 0xff)]! ^
    tables[tableOffset + 0x200 + ((word >>> 8) & 0xff)]! ^
    tables[tableOffset + 0x100 + ((word >>> 16) & 0xff)]! ^
    tables[tableOffset + (word >>> 24)]!
  );
}

/**
 * Builds the sixteen lookup tables for slicing-by-16, in one array. Table n gives the CRC contribution of a
 * byte that is followed by n more bytes in its 16-byte block.
 */
function buildCrcTables(polynomial: number): Int32Array {
  const tables = new Int32Array(16 * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ polynomial;
    tables[byte] = crc;
  }
  for (let index = 256; index < tables.length; index += 1) {
    const previous = tables[index - 256]!;
    tables[index] = tables[previous & 0xff]! ^ (previous >>> 8);
  }
  return tables;
}
