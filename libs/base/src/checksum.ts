import { crc32 as nativeCrc32 } from "node:zlib";

/**
 * CRC-32 (IEEE 802.3) of `bytes`. With the checksum of earlier data as `seed`, the result covers both. Applications run the client
 * library on Node 20 before 20.15, too, which doesn't have it.
 */
export function crc32(bytes: Uint8Array, seed?: number): number {
  return (chosenCrc32 ??= (nativeCrc32 as typeof nativeCrc32 | undefined) ?? portableCrc32)(bytes, seed);
}

let chosenCrc32: typeof crc32 | undefined;

/** The same in JavaScript. */
export function portableCrc32(bytes: Uint8Array, seed = 0): number {
  crc32Tables ??= tablesFor(0xedb88320);
  return slicedCrc(crc32Tables, bytes, seed);
}

let crc32Tables: Int32Array | undefined;

/**
 * CRC-32C (Castagnoli), which etcd uses for hashes of its store. `seed` works as in {@link crc32}. Written in
 * JavaScript, because Node has only CRC-32.
 */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  crc32cTables ??= tablesFor(0x82f63b78);
  return slicedCrc(crc32cTables, bytes, seed);
}

let crc32cTables: Int32Array | undefined;

/** Handles eight bytes per round, each with its own table. This is three times as fast as one by one. */
function slicedCrc(tables: Int32Array, bytes: Uint8Array, seed: number): number {
  let crc = ~seed;
  let at = 0;
  for (const end = bytes.length - 7; at < end; at += 8) {
    const low = crc ^ (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24));
    crc =
      tables[0x700 + (low & 0xff)]! ^
      tables[0x600 + ((low >>> 8) & 0xff)]! ^
      tables[0x500 + ((low >>> 16) & 0xff)]! ^
      tables[0x400 + (low >>> 24)]! ^
      tables[0x300 + bytes[at + 4]!]! ^
      tables[0x200 + bytes[at + 5]!]! ^
      tables[0x100 + bytes[at + 6]!]! ^
      tables[bytes[at + 7]!]!;
  }
  for (; at < bytes.length; at += 1) crc = tables[(crc ^ bytes[at]!) & 0xff]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Makes eight tables in one array. Table n gives the effect of a byte that is followed by n more bytes of the round. */
function tablesFor(polynomial: number): Int32Array {
  const tables = new Int32Array(8 * 256);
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
