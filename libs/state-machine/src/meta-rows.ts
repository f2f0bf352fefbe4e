import {
  copyOf,
  invariant,
  maxOf,
  readUint32,
  readUint64,
  ScratchMemory,
  utf8,
  writeUint32,
  writeUint64,
} from "@quorate/base";
import {
  ALL_VALUES_INLINE,
  LARGE_VALUES_IN_EVENTS,
  LARGE_VALUES_IN_HISTORY,
  NO_COMPACTION,
  type CompactionProgress,
  type Revision,
  UPDATES_IN_EVENTS,
  type ValueLayout,
} from "@quorate/mvcc";
import { assertKnownFormat, CLUSTER_VERSION_FIRST, SINCE } from "./cluster-version";
import type { AppliedPosition } from "./types";
import type { StateBatch, StateView } from "./columns";

/*
 * The rows of `meta`. Numbers are big endian; revisions that may be -1 are stored plus one.
 *
 *   format      the format of all rows of the store (8); missing in the oldest stores: 1
 *   applied     index, term, revision, compact revision + 1 (8 bytes each), effect hash (4)
 *   size        bytes of all rows of data (8)
 *   alarm...    an active alarm: see alarms.ts
 *   compaction  done + 1, target + 1 (8 bytes each), finished events of the row (4), key of the row
 *   membership  see membership-row.ts
 *   auth        see auth-row.ts
 *   quota...    see quota-rows.ts
 *   undo...     only while an entry is written in steps: see undo-log.ts
 */

/** A format of the state, and the cluster version from which on members write it. */
export type StateFormats = ReadonlyMap<number, number>;

/**
 * A new format gets a line here, and its rows may be written only from that cluster version on. The state machine then marks a store
 * in the batch that holds the first of these rows, and older builds refuse it.
 */
export const STATE_FORMATS: StateFormats = new Map([
  [1, CLUSTER_VERSION_FIRST],
  [2, SINCE.separateValues],
  [3, SINCE.valuesInEvents],
  [4, SINCE.updatesInEvents],
]);

/**
 * Where a store of this format keeps the values that are written from now on.
 *
 * @param inlineBytesMax For tests, because their values are small. From format 4 on, first versions may be twice as long.
 */
export function valueLayoutOf(format: number, inlineBytesMax?: number): ValueLayout {
  if (format === 1) return ALL_VALUES_INLINE;
  const layout =
    format === 2 ? LARGE_VALUES_IN_HISTORY : format === 3 ? LARGE_VALUES_IN_EVENTS : UPDATES_IN_EVENTS;
  if (inlineBytesMax === undefined) return layout;
  return {
    ...layout,
    inlineBytesMax: format > 3 ? 2 * inlineBytesMax : inlineBytesMax,
    updatedInlineBytesMax: inlineBytesMax,
  };
}

/** The newest format that this build reads. */
export const STATE_FORMAT = maxOf([...STATE_FORMATS.keys()]);

/** Stands in the row "format" while an entry is written in steps. So builds that can't undo the steps refuse the store. */
export const UNFINISHED_FORMAT = 1001;

const FORMAT = utf8("format");
const APPLIED = utf8("applied");
const COMPACTION = utf8("compaction");
const SIZE = utf8("size");
const SIZE_BYTES = 8;
const APPLIED_BYTES = 36;
const COMPACTION_HEADER_BYTES = 20;
/** For the rows that each batch has. A batch copies them at once. */
const ROWS = new ScratchMemory();

/** The position of an empty store. */
const FRESH: AppliedPosition = {
  index: 0,
  term: 0,
  revision: 1 as Revision,
  compactRevision: -1 as Revision,
  effectHash: 0,
};

/** The format in which members write under a cluster version. Until that version rises, the previous build can read the store. */
export function stateFormatAt(clusterVersion: number, formats = STATE_FORMATS): number {
  let newest = 0;
  for (const [format, since] of formats) if (clusterVersion >= since) newest = Math.max(newest, format);
  return newest;
}

/**
 * @returns `undefined` if the store has no format row, which means format 1.
 * @throws {UnsupportedVersionError} This build doesn't know the format.
 */
export function loadFormat(view: Pick<StateView, "get">, formatMax = STATE_FORMAT): number | undefined {
  const row = view.get("meta", FORMAT);
  if (row === undefined) return undefined;
  const format = readUint64(row, 0);
  if (format !== UNFINISHED_FORMAT) assertKnownFormat("the state", format, formatMax);
  return format;
}

export function storeFormat(batch: StateBatch, format: number): void {
  const row = new Uint8Array(8);
  writeUint64(row, 0, format);
  batch.put("meta", FORMAT, row);
}

export function loadPosition(view: Pick<StateView, "get">): AppliedPosition {
  const row = view.get("meta", APPLIED);
  if (row === undefined) return FRESH;
  invariant(row.length === APPLIED_BYTES, "the applied position has a fixed size", { length: row.length });
  return {
    index: readUint64(row, 0),
    term: readUint64(row, 8),
    revision: readUint64(row, 16) as Revision,
    compactRevision: (readUint64(row, 24) - 1) as Revision,
    effectHash: readUint32(row, 32),
  };
}

/** The part of the row "applied" that holds the compact revision. */
export function compactRevisionBytes(applied: Uint8Array): Uint8Array {
  return applied.subarray(24, 32);
}

export function storePosition(batch: StateBatch, position: AppliedPosition): void {
  const row = ROWS.take(APPLIED_BYTES);
  writeUint64(row, 0, position.index);
  writeUint64(row, 8, position.term);
  writeUint64(row, 16, position.revision);
  writeUint64(row, 24, position.compactRevision + 1);
  writeUint32(row, 32, position.effectHash);
  batch.put("meta", APPLIED, row);
}

/** @returns `undefined` in stores of the oldest builds, which didn't keep the size. */
export function loadStoredBytes(view: StateView): number | undefined {
  const row = view.get("meta", SIZE);
  if (row === undefined) return undefined;
  invariant(row.length === SIZE_BYTES, "the size of the store has a fixed size", { length: row.length });
  return readUint64(row, 0);
}

export function storeStoredBytes(batch: StateBatch, bytes: number): void {
  invariant(bytes >= 0, "a store is never smaller than empty", { bytes });
  const row = ROWS.take(SIZE_BYTES);
  writeUint64(row, 0, bytes);
  batch.put("meta", SIZE, row);
}

export function loadCompaction(view: StateView): CompactionProgress {
  const row = view.get("meta", COMPACTION);
  if (row === undefined) return NO_COMPACTION;
  invariant(row.length >= COMPACTION_HEADER_BYTES, "the compaction mark is complete", { length: row.length });
  return {
    done: (readUint64(row, 0) - 1) as Revision,
    target: (readUint64(row, 8) - 1) as Revision,
    finishedEvents: readUint32(row, 16),
    row: copyOf(row.subarray(COMPACTION_HEADER_BYTES)),
  };
}

export function storeCompaction(batch: StateBatch, progress: CompactionProgress): void {
  const row = new Uint8Array(COMPACTION_HEADER_BYTES + progress.row.length);
  writeUint64(row, 0, progress.done + 1);
  writeUint64(row, 8, progress.target + 1);
  writeUint32(row, 16, progress.finishedEvents);
  row.set(progress.row, COMPACTION_HEADER_BYTES);
  batch.put("meta", COMPACTION, row);
}
