import { crc32 as nativeCrc32 } from "node:zlib";

/** CRC-32 (IEEE 802.3). With the checksum of earlier data as `seed`, the result covers both. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  if (bytes.length > HEAP_ARRAY_BYTES_MAX) return nativeCrc32(bytes, seed);
  crc32Tables ??= tablesFor(IEEE);
  return slicedCrc(crc32Tables, bytes, seed);
}

/**
 * V8 keeps arrays up to this length in its heap, and Node's function would move them out. That can start a garbage collection in the middle of
 * a fast API call, after which V8 may abort the process.
 */
const HEAP_ARRAY_BYTES_MAX = 64;
const IEEE = 0xedb88320;
let crc32Tables: Int32Array | undefined;

/**
 * CRC-32C (Castagnoli), which etcd uses for hashes of its store. `seed` works as in {@link crc32}. Written in
 * JavaScript, because Node has only CRC-32.
 */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  crc32cTables ??= tablesFor(CASTAGNOLI);
  return slicedCrc(crc32cTables, bytes, seed);
}

const CASTAGNOLI = 0x82f63b78;
let crc32cTables: Int32Array | undefined;

/**
 * The CRC-32C of two pieces after each other, from that of each. A CRC is the remainder of a polynomial, and each further byte multiplies
 * the first piece by x^8.
 */
export function joinCrc32c(first: number, second: number, secondBytes: number): number {
  let crc = first;
  for (let bit = 0, rest = secondBytes; rest > 0; bit += 1, rest = Math.floor(rest / 2)) {
    byteFactors[bit] ??= product(byteFactors[bit - 1]!, byteFactors[bit - 1]!);
    if (rest % 2 === 1) crc = product(crc, byteFactors[bit]!);
  }
  return (crc ^ second) >>> 0;
}

/** The factors for 1, 2, 4, 8… bytes. The highest bit stands for x^0. */
const byteFactors = [1 << (31 - 8)];

/** Multiplies two remainders of CRC-32C. */
function product(one: number, other: number): number {
  let sum = 0;
  for (let bits = one | 0, term = other | 0; bits !== 0; bits <<= 1) {
    sum ^= term & (bits >> 31);
    term = (term >>> 1) ^ (CASTAGNOLI & -(term & 1));
  }
  return sum;
}

/** A `DataView` costs more than it saves for fewer bytes. */
const SLICED_BYTES_MIN = 64;

/** Handles sixteen bytes per round, each with its own table. This is six times as fast as one by one. */
function slicedCrc(tables: Int32Array, bytes: Uint8Array, seed: number): number {
  let crc = ~seed;
  let at = 0;
  if (bytes.length >= SLICED_BYTES_MIN) {
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (const end = bytes.length - 15; at < end; at += 16)
      // The word that depends on the last round comes last, so that the CPU can work ahead on the others.
      crc =
        effectOf(tables, 0x800, words.getInt32(at + 4, true)) ^
        effectOf(tables, 0x400, words.getInt32(at + 8, true)) ^
        effectOf(tables, 0, words.getInt32(at + 12, true)) ^
        effectOf(tables, 0xc00, crc ^ words.getInt32(at, true));
  }
  for (; at < bytes.length; at += 1) crc = tables[(crc ^ bytes[at]!) & 0xff]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** @param table Where the table of the word's last byte begins. */
function effectOf(tables: Int32Array, table: number, word: number): number {
  return (
    tables[table + 0x300 + (word & 0xff)]! ^
    tables[table + 0x200 + ((word >>> 8) & 0xff)]! ^
    tables[table + 0x100 + ((word >>> 16) & 0xff)]! ^
    tables[table + (word >>> 24)]!
  );
}

/** Makes sixteen tables in one array. Table n gives the effect of a byte that is followed by n more bytes of the round. */
function tablesFor(polynomial: number): Int32Array {
  const tables = new Int32Array(16 * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ polynomial;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at += 1) {
    const before = tables[at - 256]!;
    tables[at] = tables[before & 0xff]! ^ (before >>> 8);
  }
  return tables;
}
