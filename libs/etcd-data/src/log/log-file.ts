import { crc32c } from "@quorate/base";
import { etcdlog } from "../../gen/log";
import { CorruptLogError } from "../file/errors";

/*
 * A file of etcd's log (WAL) is a sequence of frames, followed by zeros, because etcd allocates the whole file at first:
 *
 *    length   8 bytes, little endian. Bits 0 to 55: length of the record. If the highest bit is set, bits 56 to 58: length of the padding
 *    record   walpb.Record: type, checksum, data
 *    padding  up to a multiple of 8 bytes
 *
 * The checksum is a CRC-32C over the data of all records since the first file. Each file begins with a record that repeats the last
 * checksum of the file before it.
 */

export type LogRecordKind = "metadata" | "entry" | "state" | "checksum" | "snapshot";

export interface LogRecord {
  readonly kind: LogRecordKind;
  /** A view into the file. */
  readonly data: Uint8Array;
  /** Where `data` begins in the file. */
  readonly offset: number;
  /** Where the frame begins in the file, and the checksum before it. Reading can begin there. */
  readonly frame: number;
  readonly checksum: number;
}

/** The record kinds, indexed by their type number in `walpb.Record`. */
export const LOG_RECORD_KINDS: readonly (LogRecordKind | undefined)[] = [
  undefined,
  "metadata",
  "entry",
  "state",
  "checksum",
  "snapshot",
];
export const LENGTH_BYTES = 8;
const SECTOR_BYTES = 512;

export interface LogFileOptions {
  /** The file's name, for error messages. */
  readonly name: string;
  /** Only the last file may end in a torn record: etcd synced everything before it. */
  readonly isLast: boolean;
  /**
   * The checksum at the end of the file before it. `undefined`: this is the first file, whose checksum is
   * taken as it is.
   */
  readonly checksum: number | undefined;
  /**
   * The offset in the file of the frame with which the given bytes begin. `checksum` is then the checksum
   * before that frame. The default is 0.
   */
  readonly start?: number;
}

/**
 * Reads the records of one file. A torn record at the end of the last file ends it, as after a crash: etcd
 * had not acknowledged it.
 *
 * @returns The checksum at the end of the file.
 * @throws {CorruptLogError}
 */
export function* logRecords(
  file: Uint8Array,
  { name, isLast, checksum, start = 0 }: LogFileOptions,
): Generator<LogRecord, number, undefined> {
  const view = new DataView(file.buffer, file.byteOffset, file.byteLength);
  const corruptionError = (position: number, problem: string): CorruptLogError =>
    new CorruptLogError(`${name}, byte ${start + position}`, problem);
  let runningChecksum = checksum ?? 0;
  let position = 0;
  while (position + LENGTH_BYTES <= file.length) {
    const end = frameEnd(view, position);
    if (end === undefined) return runningChecksum;
    const length = recordLength(view, position);
    const from = position + LENGTH_BYTES;
    if (end > file.length) {
      if (isLast) return runningChecksum;
      throw corruptionError(position, "the file ends in a record");
    }
    const isTorn = (): boolean => isLast && hasEmptySector(file, { from, to: end, offset: start });
    const record = tryDecodeRecord(file.subarray(from, from + length));
    if (record === undefined) {
      if (isTorn()) return runningChecksum;
      throw corruptionError(position, "a record is malformed");
    }
    const { kind, data } = record;
    if (kind === "checksum") {
      const expected = position === 0 ? checksum : runningChecksum;
      if (expected !== undefined && record.checksum !== expected)
        throw corruptionError(position, "the file does not continue the one before it");
      runningChecksum = record.checksum;
    } else {
      const nextChecksum = crc32c(data, runningChecksum);
      if (nextChecksum !== record.checksum) {
        if (isTorn()) return runningChecksum;
        throw corruptionError(position, "the checksum of a record is wrong");
      }
      const offset = start + data.byteOffset - file.byteOffset;
      yield { kind, data, offset, frame: start + position, checksum: runningChecksum };
      runningChecksum = nextChecksum;
    }
    position = end;
  }
  return runningChecksum;
}

/**
 * Returns the offset at which a frame ends, or `undefined` if the zeros after the last frame begin at
 * `offset`.
 *
 * @returns `undefined` if the zeros behind the last frame begin at `offset`.
 */
export function frameEnd(view: DataView, offset: number): number | undefined {
  const high = view.getUint32(offset + 4, true);
  if (high === 0 && view.getUint32(offset, true) === 0) return undefined;
  const padding = high >>> 31 === 1 ? (high >>> 24) & 0x7 : 0;
  return offset + LENGTH_BYTES + recordLength(view, offset) + padding;
}

function recordLength(view: DataView, offset: number): number {
  return (view.getUint32(offset + 4, true) & 0xff_ffff) * 2 ** 32 + view.getUint32(offset, true);
}

function tryDecodeRecord(
  bytes: Uint8Array,
): { readonly kind: LogRecordKind; readonly data: Uint8Array; readonly checksum: number } | undefined {
  try {
    const { type, checksum, data } = etcdlog.LogRecord.decode(bytes);
    const kind = LOG_RECORD_KINDS[type];
    return kind && { kind, data, checksum };
  } catch {
    return undefined;
  }
}

/**
 * Whether a sector that the frame covers holds only zeros. Disks write whole sectors, so a crash leaves those
 * that were not written as they were allocated. Any other difference is corruption.
 */
function hasEmptySector(
  file: Uint8Array,
  { from, to, offset }: { readonly from: number; readonly to: number; readonly offset: number },
): boolean {
  for (let start = from; start < to;) {
    const end = Math.min(to, start - ((offset + start) % SECTOR_BYTES) + SECTOR_BYTES);
    if (file.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
}
