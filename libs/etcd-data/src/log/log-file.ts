import { crc32c } from "@quorate/base";
import { etcdlog } from "../../gen/log";
import { CorruptLogError } from "../file/errors";

/**
 * A file of etcd's log (WAL) is a sequence of frames. Zeros follow the last frame, because etcd preallocates
 * the whole file. A frame has three parts:
 *
 * - length: 8 bytes, little endian. Bits 0 to 55 hold the length of the record. If the highest bit is set,
 *   bits 56 to 58 hold the length of the padding.
 * - record: a walpb.Record, with type, checksum and data.
 * - padding: fills the frame up to a multiple of 8 bytes.
 *
 * The checksum is a CRC-32C over the data of all records since the first file. Each file begins with a record
 * that repeats the last checksum of the file before it.
 */

export type LogRecordKind = "metadata" | "entry" | "state" | "checksum" | "snapshot";

export interface LogRecord {
  readonly kind: LogRecordKind;
  /** The record's payload. This is a view into the file's bytes, not a copy. */
  readonly data: Uint8Array;
  /** Where `data` begins in the file. */
  readonly offset: number;
  /** The file offset at which the record's frame begins. A reader can resume at this offset. */
  readonly frame: number;
  /** The WAL's running checksum before this record. A reader needs it to resume at `frame`. */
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
export const FRAME_LENGTH_BYTES = 8;
const SECTOR_BYTES = 512;

export interface LogFileOptions {
  /** The file's name, for error messages. */
  readonly name: string;
  /**
   * True for the last WAL file. Only the last file may end in a torn record, because etcd has synced all
   * earlier files.
   */
  readonly isLast: boolean;
  /**
   * The running checksum at the end of the previous WAL file. `undefined` for the first file, whose initial
   * checksum is accepted without a check.
   */
  readonly checksum: number | undefined;
  /**
   * The file offset at which the bytes to read begin. It must be the start of a frame. Default: 0. With
   * another offset, `checksum` must be the running checksum before that frame.
   */
  readonly start?: number;
}

/**
 * Yields the records of one WAL file. A torn record at the end of the last file is treated as the end of the
 * log: a crash interrupted the write, so etcd had not acknowledged the record.
 *
 * @returns The checksum at the end of the file.
 * @throws {CorruptLogError}
 */
export function* readLogRecords(
  fileBytes: Uint8Array,
  { name, isLast, checksum, start = 0 }: LogFileOptions,
): Generator<LogRecord, number, undefined> {
  const view = new DataView(fileBytes.buffer, fileBytes.byteOffset, fileBytes.byteLength);
  const corruptionError = (position: number, problem: string): CorruptLogError =>
    new CorruptLogError(`${name}, byte ${start + position}`, problem);
  let runningChecksum = checksum ?? 0;
  let position = 0;
  while (position + FRAME_LENGTH_BYTES <= fileBytes.length) {
    const frameEndOffset = frameEnd(view, position);
    if (frameEndOffset === undefined) return runningChecksum;
    const length = recordLength(view, position);
    const recordOffset = position + FRAME_LENGTH_BYTES;
    if (frameEndOffset > fileBytes.length) {
      if (isLast) return runningChecksum;
      throw corruptionError(position, "the file ends in a record");
    }
    const isTorn = (): boolean =>
      isLast && hasZeroedSector(fileBytes, { from: recordOffset, to: frameEndOffset, offset: start });
    const record = tryDecodeRecord(fileBytes.subarray(recordOffset, recordOffset + length));
    if (record === undefined) {
      if (isTorn()) return runningChecksum;
      throw corruptionError(position, "a record is malformed");
    }
    const { kind, data } = record;
    if (kind === "checksum") {
      const expectedChecksum = position === 0 ? checksum : runningChecksum;
      if (expectedChecksum !== undefined && record.checksum !== expectedChecksum)
        throw corruptionError(position, "the file does not continue the one before it");
      runningChecksum = record.checksum;
    } else {
      const nextChecksum = crc32c(data, runningChecksum);
      if (nextChecksum !== record.checksum) {
        if (isTorn()) return runningChecksum;
        throw corruptionError(position, "the checksum of a record is wrong");
      }
      const offset = start + data.byteOffset - fileBytes.byteOffset;
      yield { kind, data, offset, frame: start + position, checksum: runningChecksum };
      runningChecksum = nextChecksum;
    }
    position = frameEndOffset;
  }
  return runningChecksum;
}

/**
 * Returns the offset at which the WAL frame at `offset` ends. Returns `undefined` if there is no frame at
 * `offset`, but only the zeros that follow the last frame.
 */
export function frameEnd(view: DataView, offset: number): number | undefined {
  const highWord = view.getUint32(offset + 4, true);
  if (highWord === 0 && view.getUint32(offset, true) === 0) return undefined;
  const paddingBytes = highWord >>> 31 === 1 ? (highWord >>> 24) & 0x7 : 0;
  return offset + FRAME_LENGTH_BYTES + recordLength(view, offset) + paddingBytes;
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
 * Returns whether any disk sector of the frame holds only zeros, which indicates a torn write. Disks write
 * whole sectors, so a sector that a crash left unwritten still has the zeros from preallocation. A bad frame
 * without such a sector is corrupt.
 */
function hasZeroedSector(
  file: Uint8Array,
  {
    from,
    to,
    offset: fileStartOffset,
  }: { readonly from: number; readonly to: number; readonly offset: number },
): boolean {
  for (let sectorStart = from; sectorStart < to;) {
    const sectorEnd = Math.min(
      to,
      sectorStart - ((fileStartOffset + sectorStart) % SECTOR_BYTES) + SECTOR_BYTES,
    );
    if (file.subarray(sectorStart, sectorEnd).every((byte) => byte === 0)) return true;
    sectorStart = sectorEnd;
  }
  return false;
}
