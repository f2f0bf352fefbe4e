import { copyBytes, EMPTY_BYTES } from "@quorate/base";
import { firstEventRow } from "./event-log";
import { decodeEventRow, eventRowKey, holdsValue, readSupersededValueLocation } from "../rows/event-row";
import { SupersededVersions } from "./superseded-versions";
import type { Revision } from "../model/types";
import type { ReadView, ScanOptions, WriteBatch } from "../model/view";

/**
 * The progress of physical compaction (the deletion of compacted rows) on this member. Each member deletes at
 * its own pace. Reads are unaffected by that, because all deleted rows are below the compact revision.
 */
export interface CompactionProgress {
  /**
   * The revision up to which the deletion is finished: all versions superseded at or before it are deleted.
   * -1 before the first compaction.
   */
  readonly done: Revision;
  /** The revision that the current run compacts up to; equal to `done` when idle. */
  readonly target: Revision;
  /**
   * The key of the event row at which compaction continues. Earlier event rows are already deleted, unless
   * they hold the large value of a version that still exists.
   */
  readonly row: Uint8Array;
  /** How many events of the event row `row` are already processed. Meaningless while no compaction runs. */
  readonly finishedEvents: number;
}

export const NO_COMPACTION: CompactionProgress = {
  done: -1 as Revision,
  target: -1 as Revision,
  row: EMPTY_BYTES,
  finishedEvents: 0,
};

export interface CompactionStep {
  /**
   * Where the next compaction step continues. The caller must store this progress in the same write batch as
   * the deletions. When the compaction has finished, `done` equals the compact revision.
   */
  readonly progress: CompactionProgress;
  /** Bytes of the deleted rows, keys and values. */
  readonly freedBytes: number;
}

export interface CompactionLimits {
  /**
   * The units of work that one step may do. A unit is about one event read, one row deleted, or 4 KiB read.
   */
  readonly budget: number;
  /** Values up to this length are always stored inline, in the row of their version. */
  readonly inlineBytesMax: number;
}

/** Bytes of rows that count as one unit of work for reading and decoding. */
const BYTES_PER_WORK_UNIT = 4096;
/**
 * The minimum work budget at which a compaction step uses a large read-ahead for its scan. A step with a
 * smaller budget would leave most of the prefetched data unused.
 */
const READ_AHEAD_BUDGET_MIN = 1000;
const SMALL_STEP_SCAN_OPTIONS: ScanOptions = { aheadBytesMax: 16 * 1024 };

/**
 * Deletes the rows that compaction at `compactRevision` makes unreachable: versions superseded at or before
 * it, and event rows that end before it. Events exactly at it stay, also deletes, because a watch may start
 * there. An event row with a large value stays until its version is deleted.
 *
 * Stops after about `budget` units of work. Each event read, each further row deleted and every 4 KiB read
 * count as one unit, so a step takes about the same time in every store. A row is always read completely.
 *
 * Each superseded version has an event that records its revision and size. So a step reads the events, and
 * the short rows of versions whose events don't tell where the value is. The size of the database doesn't
 * matter. Reading starts where the last step ended. The part before that position has only rows that are kept
 * for their large values, and RocksDB's tombstones, which a scan would have to skip one by one. Rows may be
 * deleted twice, so a crash at any point does no harm.
 */
export function compactEvents(
  view: ReadView,
  batch: WriteBatch,
  progress: CompactionProgress,
  compactRevision: Revision,
  { budget, inlineBytesMax }: CompactionLimits,
): CompactionStep {
  const { done: compactedRevision } = progress;
  const isIdle = progress.target === compactedRevision;
  const targetRevision = isIdle ? compactRevision : progress.target;
  let eventsToSkip = isIdle ? 0 : progress.finishedEvents;
  let workDone = 0;
  let freedBytes = 0;
  const supersededVersions = new SupersededVersions(view, inlineBytesMax);
  const stopAt = (row: Uint8Array, finishedEvents: number): CompactionStep => {
    return {
      progress: { done: compactedRevision, target: targetRevision, row: copyBytes(row), finishedEvents },
      freedBytes,
    };
  };

  const endRowKey = eventRowKey((targetRevision + 1) as Revision, 0);
  const rows = view.scan(
    "event",
    progress.row,
    endRowKey,
    budget >= READ_AHEAD_BUDGET_MIN ? { expect: Infinity } : SMALL_STEP_SCAN_OPTIONS,
  );
  try {
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      if (workDone >= budget) return stopAt(row.key, 0);
      const events = decodeEventRow(row.key, row.value);
      for (let index = eventsToSkip; index < events.length; index += 1) {
        const event = events[index]!;
        if (event.main > targetRevision) break;
        if (workDone >= budget) return stopAt(row.key, index);
        workDone += 1;
        if (event.main <= compactedRevision || event.supersededRevision === 0) continue;
        const version = supersededVersions.take(events, index, readSupersededValueLocation(row.value));
        for (const [column, key] of version.rows) batch.del(column, key);
        freedBytes += version.bytes;
        // Deleting rows costs extra work units only if a lookup was needed to find them. Without a lookup,
        // the event's own work unit covers the deletion. A higher charge would make the compaction of small
        // values fall behind the writes.
        if (version.readBytes > 0) workDone += version.rows.length - 1 + workUnitsToRead(version.readBytes);
      }
      eventsToSkip = 0;
      const lastEvent = events.at(-1);
      if ((lastEvent === undefined || lastEvent.main < targetRevision) && !holdsValue(row.value)) {
        if (workDone >= budget) return stopAt(row.key, events.length);
        batch.del("event", row.key);
        freedBytes += row.key.length + row.value.length;
        workDone += 1;
      }
      // The work of reading a row is added after the row is processed, so that a row larger than the whole
      // budget can't block the compaction.
      workDone += workUnitsToRead(row.value.length);
    }
  } finally {
    rows[Symbol.dispose]();
  }
  const resumeRowKey = copyBytes(firstEventRow(view, targetRevision));
  return {
    progress: { done: targetRevision, target: targetRevision, row: resumeRowKey, finishedEvents: 0 },
    freedBytes,
  };
}

function workUnitsToRead(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_WORK_UNIT);
}
