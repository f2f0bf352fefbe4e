import {
  copyBytes,
  invariant,
  readUint32,
  readUint64,
  ScratchMemory,
  utf8,
  writeUint32,
  writeUint64,
} from "@quorate/base";
import { NO_COMPACTION, type CompactionProgress, type Revision } from "@quorate/mvcc";
import { assertKnownFormat } from "./cluster-version";
import type { AppliedPosition } from "./types";
import type { StateBatch, StateView } from "./columns";

/*
 * The rows of `meta`. Numbers are big endian; revisions that may be -1 are stored plus one.
 *
 *   format      the format of all rows of the store (8)
 *   applied     index, term, revision, compact revision + 1 (8 bytes each), effect hash (4)
 *   size        bytes of all rows of data (8)
 *   alarm...    an active alarm: see alarms.ts
 *   compaction  done + 1, target + 1 (8 bytes each), finished events of the row (4), key of the row
 *   membership  see membership-row.ts
 *   auth        see auth-row.ts
 *   quota...    see quota-rows.ts
 *   undo...     only while an entry is written in steps: see undo-log.ts
 */

/**
 * The storage format version that this build writes, and the newest version that it reads. Existing rows of
 * an older format are not converted.
 */
export const STATE_FORMAT = 4;

/**
 * The format version that is stored temporarily while a large entry is written in several RocksDB batches.
 * After a crash, those batches must be undone. Older builds can't undo them, and this unknown version makes
 * them refuse the store.
 */
export const UNFINISHED_FORMAT = 1001;

const FORMAT_KEY = utf8("format");
const APPLIED_KEY = utf8("applied");
const COMPACTION_KEY = utf8("compaction");
const SIZE_KEY = utf8("size");
const SIZE_ROW_BYTES = 8;
const APPLIED_ROW_BYTES = 36;
const COMPACTION_HEADER_BYTES = 20;
/**
 * A reusable buffer for the rows that every batch writes. Reuse is safe, because a batch copies each row at
 * once.
 */
const ROW_SCRATCH = new ScratchMemory();

/** The applied position (log index, term, revisions and effect hash) of an empty store. */
const INITIAL_POSITION: AppliedPosition = {
  index: 0,
  term: 0,
  revision: 1 as Revision,
  compactRevision: -1 as Revision,
  effectHash: 0,
};

/**
 * @returns `undefined` if the store is empty.
 * @throws {UnsupportedVersionError} This build doesn't know the format.
 */
export function loadFormat(view: Pick<StateView, "get">, formatMax = STATE_FORMAT): number | undefined {
  const row = view.get("meta", FORMAT_KEY);
  if (row === undefined) return undefined;
  const format = readUint64(row, 0);
  if (format !== UNFINISHED_FORMAT) assertKnownFormat("the state", format, formatMax);
  return format;
}

export function storeFormat(batch: StateBatch, format: number): void {
  const row = new Uint8Array(8);
  writeUint64(row, 0, format);
  batch.put("meta", FORMAT_KEY, row);
}

export function loadPosition(view: Pick<StateView, "get">): AppliedPosition {
  const row = view.get("meta", APPLIED_KEY);
  if (row === undefined) return INITIAL_POSITION;
  invariant(row.length === APPLIED_ROW_BYTES, "the applied position has a fixed size", {
    length: row.length,
  });
  return {
    index: readUint64(row, 0),
    term: readUint64(row, 8),
    revision: readUint64(row, 16) as Revision,
    compactRevision: (readUint64(row, 24) - 1) as Revision,
    effectHash: readUint32(row, 32),
  };
}

/** The part of the row "applied" that holds the compact revision. */
export function compactRevisionBytes(appliedRow: Uint8Array): Uint8Array {
  return appliedRow.subarray(24, 32);
}

export function storePosition(batch: StateBatch, position: AppliedPosition): void {
  const row = ROW_SCRATCH.allocate(APPLIED_ROW_BYTES);
  writeUint64(row, 0, position.index);
  writeUint64(row, 8, position.term);
  writeUint64(row, 16, position.revision);
  writeUint64(row, 24, position.compactRevision + 1);
  writeUint32(row, 32, position.effectHash);
  batch.put("meta", APPLIED_KEY, row);
}

export function loadStoredBytes(view: StateView): number {
  const row = view.get("meta", SIZE_KEY);
  if (row === undefined) return 0;
  invariant(row.length === SIZE_ROW_BYTES, "the size of the store has a fixed size", { length: row.length });
  return readUint64(row, 0);
}

export function storeStoredBytes(batch: StateBatch, bytes: number): void {
  invariant(bytes >= 0, "a store is never smaller than empty", { bytes });
  const row = ROW_SCRATCH.allocate(SIZE_ROW_BYTES);
  writeUint64(row, 0, bytes);
  batch.put("meta", SIZE_KEY, row);
}

export function loadCompaction(view: StateView): CompactionProgress {
  const row = view.get("meta", COMPACTION_KEY);
  if (row === undefined) return NO_COMPACTION;
  invariant(row.length >= COMPACTION_HEADER_BYTES, "the compaction mark is complete", { length: row.length });
  return {
    done: (readUint64(row, 0) - 1) as Revision,
    target: (readUint64(row, 8) - 1) as Revision,
    finishedEvents: readUint32(row, 16),
    row: copyBytes(row.subarray(COMPACTION_HEADER_BYTES)),
  };
}

export function storeCompaction(batch: StateBatch, progress: CompactionProgress): void {
  const row = new Uint8Array(COMPACTION_HEADER_BYTES + progress.row.length);
  writeUint64(row, 0, progress.done + 1);
  writeUint64(row, 8, progress.target + 1);
  writeUint32(row, 16, progress.finishedEvents);
  row.set(progress.row, COMPACTION_HEADER_BYTES);
  batch.put("meta", COMPACTION_KEY, row);
}
