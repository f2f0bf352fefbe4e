// Reads the first fields of the records in RocksDB's manifests (its db/version_edit.cc) and write-ahead logs (db/write_batch.cc).
import { recordsOf } from "./wal-check";

export interface Manifest {
  readonly databaseId: string | undefined;
  /** Files with this number or a higher one were created after the manifest's last edit. */
  readonly nextFile: number;
  /** The sequence number of the last write before that edit. */
  readonly lastSequence: number;
}

export const TAG = {
  comparator: 1,
  log: 2,
  nextFile: 3,
  lastSequence: 4,
  previousLog: 9,
  oldestLog: 10,
  lastColumn: 203,
  databaseId: 8193,
} as const;
/** An edit has these fields before all others. */
export const FIRST_TAGS: readonly number[] = Object.values(TAG);

/** @returns `undefined` if the file is damaged. */
export function manifestOf(file: Buffer): Manifest | undefined {
  const edits = recordsOf(file);
  if (edits === undefined) return undefined;
  let databaseId: string | undefined;
  let nextFile = 0;
  let lastSequence = 0;
  for (const edit of edits) {
    let at = 0;
    const varint = (): number => {
      const byte = edit[at++] ?? 0;
      return byte < 0x80 ? byte : byte - 0x80 + 0x80 * varint();
    };
    for (let tag = varint(); FIRST_TAGS.includes(tag); tag = varint()) {
      const value = varint();
      if (tag === TAG.nextFile) nextFile = Math.max(nextFile, value);
      if (tag === TAG.lastSequence) lastSequence = Math.max(lastSequence, value);
      if (tag === TAG.databaseId) databaseId = edit.toString("latin1", at, at + value);
      if (tag === TAG.databaseId || tag === TAG.comparator) at += value; // the length of a text
    }
  }
  return { databaseId, nextFile, lastSequence };
}

/** A batch begins with the sequence number of its first write. The number of its writes follows. */
const SEQUENCE_BYTES = 8;

/**
 * Returns the sequence number of a log's first write, and the one after its last write. Both are 0 for an empty log.
 *
 * @returns `undefined` if the file is damaged.
 */
export function sequencesOf(log: Buffer): { readonly first: number; readonly next: number } | undefined {
  const batches = recordsOf(log);
  if (batches === undefined) return undefined;
  const [first, last] = [batches[0], batches.at(-1)];
  if (first === undefined || last === undefined) return { first: 0, next: 0 };
  return {
    first: Number(first.readBigUInt64LE()),
    next: Number(last.readBigUInt64LE()) + last.readUInt32LE(SEQUENCE_BYTES),
  };
}
