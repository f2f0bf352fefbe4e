// Reads the first fields of the records in RocksDB's manifests (its db/version_edit.cc) and write-ahead logs
// (db/write_batch.cc).
import { parseRecords } from "./wal-check";

export interface Manifest {
  readonly databaseId: string | undefined;
  /** Files with this number or a higher one were created after the manifest's last edit. */
  readonly nextFile: number;
  /** The sequence number of the last write before the manifest's last edit. */
  readonly lastSequence: number;
  /** RocksDB doesn't replay logs with a lower number. */
  readonly oldestLog: number;
  /** The file names of the tables in use. */
  readonly tables: ReadonlySet<string>;
}

/** The tags that identify the fields of an edit in RocksDB's manifest. */
const TAG = {
  comparator: 1,
  log: 2,
  nextFile: 3,
  lastSequence: 4,
  previousLog: 9,
  oldestLog: 10,
  lastColumn: 203,
  databaseId: 8193,
} as const;
/** The tags of the fields that come first in a manifest edit, before the deleted and the new tables. */
const LEADING_FIELD_TAGS: readonly number[] = Object.values(TAG);
const TAG_DELETED_TABLE = 6;
const TAG_NEW_TABLE = 103;
const TAG_END_OF_TABLE = 1;

/** Accumulates a manifest's edits into the state that they describe. */
export class ManifestReader implements Manifest {
  databaseId: string | undefined;
  nextFile = 0;
  lastSequence = 0;
  oldestLog = 0;
  readonly tables = new Set<string>();

  apply(edit: Buffer): void {
    let offset = 0;
    const readVarint = (): number => {
      const byte = edit[offset++] ?? 0;
      return byte < 0x80 ? byte : byte - 0x80 + 0x80 * readVarint();
    };
    const readBytes = (): Buffer => {
      const length = readVarint();
      offset += length;
      return edit.subarray(offset - length, offset);
    };
    const readTableName = (): string => {
      readVarint(); // level
      return `${String(readVarint()).padStart(6, "0")}.sst`;
    };
    while (offset < edit.length) {
      const tag = readVarint();
      if (tag === TAG.databaseId) this.databaseId = readBytes().toString("latin1");
      else if (tag === TAG.comparator) readBytes();
      else if (LEADING_FIELD_TAGS.includes(tag)) this.#updateMaximum(tag, readVarint());
      else if (tag === TAG_DELETED_TABLE) this.tables.delete(readTableName());
      else if (tag === TAG_NEW_TABLE) {
        this.tables.add(readTableName());
        // Skips the table's size, first and last key, and first and last sequence number.
        for (const skipField of [readVarint, readBytes, readBytes, readVarint, readVarint]) skipField();
        while (readVarint() > TAG_END_OF_TABLE) readBytes();
      } else return; // all other fields follow the tables
    }
  }

  #updateMaximum(tag: number, value: number): void {
    for (const field of ["nextFile", "lastSequence", "oldestLog"] as const)
      if (tag === TAG[field]) this[field] = Math.max(this[field], value);
  }
}

/**
 * Parses a manifest file.
 *
 * @returns `undefined` if the file is corrupt.
 */
export function parseManifest(file: Buffer): Manifest | undefined {
  const manifest = new ManifestReader();
  for (const edit of parseRecords(file) ?? []) manifest.apply(edit);
  return manifest.nextFile > 0 ? manifest : undefined;
}

/**
 * The size of the sequence number at the start of a RocksDB write batch. The batch's count of writes follows
 * it.
 */
const SEQUENCE_BYTES = 8;

/**
 * Returns the sequence number of a write-ahead log's first write (`first`), and the sequence number after its
 * last write (`next`). Both are 0 for a log without writes.
 *
 * @returns `undefined` if the file is corrupt.
 */
export function readSequenceRange(
  log: Buffer,
): { readonly first: number; readonly next: number } | undefined {
  // Ignores empty batches. When RocksDB finds a corrupt log at startup, it writes an empty batch whose
  // sequence number may be lower than earlier ones.
  const batches = parseRecords(log)?.filter((batch) => batch.readUInt32LE(SEQUENCE_BYTES) > 0);
  if (batches === undefined) return undefined;
  const first = batches[0];
  const last = batches.at(-1);
  if (first === undefined || last === undefined) return { first: 0, next: 0 };
  return {
    first: Number(first.readBigUInt64LE()),
    next: Number(last.readBigUInt64LE()) + last.readUInt32LE(SEQUENCE_BYTES),
  };
}
