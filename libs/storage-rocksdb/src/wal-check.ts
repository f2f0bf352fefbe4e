/* eslint-disable quorate/no-blocking-calls -- a service opens its databases in worker threads */
import { crc32c } from "@quorate/base";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** A position at which a write-ahead log is corrupt. */
export interface WalCorruption {
  readonly file: string;
  readonly offset: number;
  /**
   * "rot" (bit rot) means that valid records follow, so the corrupt record was once complete. "torn" means
   * that none follow, as after a crash during a write. A truncated log also counts as "torn".
   */
  readonly kind: "rot" | "torn";
  /**
   * The number of valid records after the corrupt one. RocksDB silently drops them all when it opens the
   * database.
   */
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
/**
 * The highest record type. Types 1 to 8 hold batches or parts of them, the others hold settings of the log.
 */
const RECORD_TYPE_MAX = 11;
const CRC_MASK_DELTA = 0xa282ead8;

/**
 * Reads the write-ahead logs of a closed database, oldest first, and finds records with a wrong checksum.
 * Must be called before the database is opened, because opening silently drops everything after the first
 * corrupt record.
 *
 * @returns An empty list if all records are valid.
 */
export function checkWal(directory: string): readonly WalCorruption[] {
  const files = readdirSync(directory)
    .filter((name) => /^\d+\.log$/.test(name))
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
  const scanResults = files.map((file) => ({ file, ...scanRecords(readFileSync(join(directory, file))) }));
  return scanResults.flatMap(({ file, firstCorruptOffset, soundAfter: validRecordsAfter }, position) => {
    if (firstCorruptOffset === undefined) return [];
    const validRecordsInLaterFiles = scanResults
      .slice(position + 1)
      .reduce((sum, { validRecords }) => sum + validRecords, 0);
    const followingValidRecords = validRecordsAfter + validRecordsInLaterFiles;
    return [
      {
        file,
        offset: firstCorruptOffset,
        kind: followingValidRecords > 0 ? "rot" : "torn",
        soundAfter: followingValidRecords,
      },
    ];
  });
}

/** The types of a whole record, and of the parts of one that spans blocks. */
export const RECORD_TYPE = { whole: 1, first: 2, middle: 3, last: 4 } as const;

/**
 * Returns the payloads in a write-ahead log or a manifest, which have the same format. Like RocksDB, it
 * ignores a torn record at the end.
 *
 * @returns `undefined` if valid records follow a corrupt one.
 */
export function parseRecords(bytes: Buffer): Buffer[] | undefined {
  const records: Buffer[] = [];
  let parts: Buffer[] = [];
  const { soundAfter: validRecordsAfter } = scanRecords(bytes, (offset, length) => {
    const type = bytes[offset + HEADER_BYTES - 1];
    const payload = bytes.subarray(offset + HEADER_BYTES, offset + length);
    if (type === RECORD_TYPE.whole) records.push(payload);
    else if (type === RECORD_TYPE.first) parts = [payload];
    else if (type === RECORD_TYPE.middle) parts.push(payload);
    else if (type === RECORD_TYPE.last) records.push(Buffer.concat([...parts, payload]));
  });
  return validRecordsAfter === 0 ? records : undefined;
}

interface ScanResult {
  /** The number of valid records. */
  readonly validRecords: number;
  /** The start of the first corrupt record. */
  readonly firstCorruptOffset: number | undefined;
  /** The number of valid records after the first corrupt record. */
  readonly soundAfter: number;
}

function scanRecords(bytes: Uint8Array, onRecord?: (offset: number, length: number) => void): ScanResult {
  let validRecords = 0;
  let validRecordsAfter = 0;
  let firstCorruptOffset: number | undefined;
  for (let blockOffset = 0; blockOffset < bytes.length; blockOffset += BLOCK_BYTES) {
    const end = endWithoutPadding(bytes, blockOffset, Math.min(blockOffset + BLOCK_BYTES, bytes.length));
    let offset = blockOffset;
    while (offset < end) {
      const length = validRecordLength(bytes, offset, Math.min(blockOffset + BLOCK_BYTES, bytes.length));
      if (length !== undefined) {
        onRecord?.(offset, length);
        validRecords += 1;
        if (firstCorruptOffset !== undefined) validRecordsAfter += 1;
        offset += length;
      } else {
        firstCorruptOffset ??= offset;
        // The corrupt record's length may be wrong too, so the next valid record may begin anywhere.
        offset += 1;
      }
    }
  }
  return { validRecords, firstCorruptOffset, soundAfter: validRecordsAfter };
}

/** Returns the length of the valid record at `offset`, or `undefined` if there is none. */
export function validRecordLength(bytes: Uint8Array, offset: number, end: number): number | undefined {
  if (offset + HEADER_BYTES > end) return undefined;
  const type = bytes[offset + 6]!;
  if (type === 0 || type > RECORD_TYPE_MAX) return undefined;
  const headerBytes = RECYCLABLE_TYPES.includes(type) ? RECYCLABLE_HEADER_BYTES : HEADER_BYTES;
  const length = headerBytes + (bytes[offset + 4]! | (bytes[offset + 5]! << 8));
  if (offset + length > end) return undefined;
  const storedChecksum =
    (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24)) >>>
    0;
  return storedChecksum === maskCrc(crc32c(bytes.subarray(offset + 6, offset + length))) ? length : undefined;
}

/** RocksDB masks checksums, because a checksum over bytes that contain their own checksum would be weak. */
function maskCrc(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + CRC_MASK_DELTA) >>> 0;
}

/**
 * Returns the end offset of the data in a range, without the trailing zeros that pad a block or a
 * preallocated file.
 */
function endWithoutPadding(bytes: Uint8Array, from: number, to: number): number {
  let end = to;
  while (end > from && bytes[end - 1] === 0) end -= 1;
  return end;
}
