/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { crc32c } from "@quorate/base";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** A place where a write-ahead log is corrupt. */
export interface WalDamage {
  readonly file: string;
  readonly offset: number;
  /**
   * "rot": sound records follow, so the corrupt record was once complete. "torn": none follow, as after a crash during a write. A log
   * that has lost its end looks the same.
   */
  readonly kind: "rot" | "torn";
  /** Sound records after a corrupt one. RocksDB silently drops them all when it opens the database. */
  readonly soundAfter: number;
}

// The format of RocksDB's log files (its wiki: "Write Ahead Log File Format"). Numbers are little endian.
//
//   block    32 KiB; a record never crosses its end, and at most 6 zeros fill it up
//   record   crc32c, masked (4), over type and payload; length of the payload (2); type (1); payload
//   recyclable record: types 5 to 8 and 11, the number of the log file (4) between type and payload
export const BLOCK_BYTES = 32 * 1024;
export const HEADER_BYTES = 7;
const RECYCLABLE_HEADER_BYTES = 11;
const RECYCLABLE_TYPES: readonly number[] = [5, 6, 7, 8, 11];
/** The highest record type. Types 1 to 8 hold batches or parts of them, the others hold settings of the log. */
const TYPE_MAX = 11;
const MASK_DELTA = 0xa282ead8;

/**
 * Reads the write-ahead logs of a closed database, oldest first, and finds records with a wrong checksum. Must be called before the
 * database is opened, because opening silently drops everything after the first corrupt record.
 *
 * @returns An empty list if all records are sound.
 */
export function checkWal(directory: string): readonly WalDamage[] {
  const files = readdirSync(directory)
    .filter((name) => /^\d+\.log$/.test(name))
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
  const scans = files.map((file) => ({ file, ...scan(readFileSync(join(directory, file))) }));
  return scans.flatMap(({ file, badAt, soundAfter }, at) => {
    if (badAt === undefined) return [];
    const later = scans.slice(at + 1).reduce((sum, { sound }) => sum + sound, 0);
    const following = soundAfter + later;
    return [{ file, offset: badAt, kind: following > 0 ? "rot" : "torn", soundAfter: following }];
  });
}

/** The types of a whole record, and of the parts of one that spans blocks. */
export const PART = { whole: 1, first: 2, middle: 3, last: 4 } as const;

/**
 * Returns the payloads in a write-ahead log or a manifest, which have the same format. Like RocksDB, it ignores a torn record at the end.
 *
 * @returns `undefined` if sound records follow a corrupt one.
 */
export function recordsOf(bytes: Buffer): Buffer[] | undefined {
  const records: Buffer[] = [];
  let parts: Buffer[] = [];
  const { soundAfter } = scan(bytes, (at, length) => {
    const type = bytes[at + HEADER_BYTES - 1];
    const payload = bytes.subarray(at + HEADER_BYTES, at + length);
    if (type === PART.whole) records.push(payload);
    else if (type === PART.first) parts = [payload];
    else if (type === PART.middle) parts.push(payload);
    else if (type === PART.last) records.push(Buffer.concat([...parts, payload]));
  });
  return soundAfter === 0 ? records : undefined;
}

interface Scan {
  /** The number of sound records. */
  readonly sound: number;
  /** The start of the first corrupt record. */
  readonly badAt: number | undefined;
  readonly soundAfter: number;
}

function scan(bytes: Uint8Array, found?: (at: number, length: number) => void): Scan {
  let sound = 0;
  let soundAfter = 0;
  let badAt: number | undefined;
  for (let block = 0; block < bytes.length; block += BLOCK_BYTES) {
    const end = endOfBytes(bytes, block, Math.min(block + BLOCK_BYTES, bytes.length));
    let at = block;
    while (at < end) {
      const length = recordAt(bytes, at, Math.min(block + BLOCK_BYTES, bytes.length));
      if (length !== undefined) {
        found?.(at, length);
        sound += 1;
        if (badAt !== undefined) soundAfter += 1;
        at += length;
      } else {
        badAt ??= at;
        at += 1; // its length may be wrong too, so the next sound record may begin anywhere
      }
    }
  }
  return { sound, badAt, soundAfter };
}

/** The length of the sound record at `at`; `undefined` if there is none. */
export function recordAt(bytes: Uint8Array, at: number, end: number): number | undefined {
  if (at + HEADER_BYTES > end) return undefined;
  const type = bytes[at + 6]!;
  if (type === 0 || type > TYPE_MAX) return undefined;
  const header = RECYCLABLE_TYPES.includes(type) ? RECYCLABLE_HEADER_BYTES : HEADER_BYTES;
  const length = header + (bytes[at + 4]! | (bytes[at + 5]! << 8));
  if (at + length > end) return undefined;
  const stored = (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
  return stored === masked(crc32c(bytes.subarray(at + 6, at + length))) ? length : undefined;
}

/** RocksDB masks checksums, because a checksum over bytes that contain their own checksum would be weak. */
function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
}

/** The end without the zeros that fill up a block or a preallocated file. */
function endOfBytes(bytes: Uint8Array, from: number, to: number): number {
  let end = to;
  while (end > from && bytes[end - 1] === 0) end -= 1;
  return end;
}
