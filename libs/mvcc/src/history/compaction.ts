import { copyBytes, EMPTY_BYTES } from "@quorate/base";
import { firstEventRow } from "./event-log";
import { decodeEventRow, eventRowKey, holdsValue, readSupersededValueLocation } from "../rows/event-row";
import { SupersededVersions } from "./superseded-versions";
import type { Revision } from "../model/types";
import type { ReadView, ScanOptions, WriteBatch } from "../model/view";

/**
 * The progress of physical compaction on this member. Members delete at their own pace. Reads can't tell,
 * because all deleted rows are below the compact revision.
 */
export interface CompactionProgress {
  /** All versions superseded at or before this revision are deleted; -1 at first. */
  readonly done: Revision;
  /** The revision that the current run compacts up to; equal to `done` when idle. */
  readonly target: Revision;
  /** The event row to continue with. Rows before it are deleted, or hold the values of versions. */
  readonly row: Uint8Array;
  /** The number of events of that row that are finished; meaningless when idle. */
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
   * Where the next step continues. It must be stored in the same batch. `done` equals the compact revision at
   * the end.
   */
  readonly progress: CompactionProgress;
  /** Bytes of the deleted rows, keys and values. */
  readonly freedBytes: number;
}

export interface CompactionLimits {
  /** The units of work that one step may do: see {@link compactEvents}. */
  readonly budget: number;
  /** Values up to this length are always in the row of their version. */
  readonly inlineBytesMax: number;
}

/** Bytes of rows that count as one unit of work for reading and decoding. */
const BYTES_PER_WORK = 4096;
/**
 * The budget from which a step lets its scan read far ahead. A smaller step would leave most of that data
 * unused.
 */
const READ_AHEAD_BUDGET = 1000;
const SMALL_STEP_SCAN: ScanOptions = { aheadBytesMax: 16 * 1024 };

/**
 * Deletes the rows that compaction at `compactRevision` makes unreachable: versions superseded at or before
 * it, and event rows that end before it. Events exactly at it stay, also deletes, because a watch may start
 * there. An event row with a large value stays until its version is deleted.
 *
 * Stops after about `budget` units of work. Each event read, each further row deleted and every 4 KiB read
 * count as one unit, so a step takes about the same time in every store. A row is always read completely.
 *
 * Each superseded version has an event that records its revision and size. So only events are read, and the
 * short rows of versions whose events don't tell where the value is. The size of the database doesn't matter.
 * Reading starts where the last step ended. Before that there are only rows that stay for their values, and
 * RocksDB's tombstones, which a scan would have to skip one by one. Rows may be deleted twice, so a crash at
 * any point does no harm.
 */
export function compactEvents(
  view: ReadView,
  batch: WriteBatch,
  progress: CompactionProgress,
  compactRevision: Revision,
  { budget, inlineBytesMax }: CompactionLimits,
): CompactionStep {
  const { done } = progress;
  const idle = progress.target === done;
  const target = idle ? compactRevision : progress.target;
  let eventsToSkip = idle ? 0 : progress.finishedEvents;
  let work = 0;
  let freedBytes = 0;
  const versions = new SupersededVersions(view, inlineBytesMax);
  const stopAt = (row: Uint8Array, finishedEvents: number): CompactionStep => {
    return { progress: { done, target, row: copyBytes(row), finishedEvents }, freedBytes };
  };

  const end = eventRowKey((target + 1) as Revision, 0);
  const rows = view.scan(
    "event",
    progress.row,
    end,
    budget >= READ_AHEAD_BUDGET ? { expect: Infinity } : SMALL_STEP_SCAN,
  );
  try {
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      if (work >= budget) return stopAt(row.key, 0);
      const events = decodeEventRow(row.key, row.value);
      for (let index = eventsToSkip; index < events.length; index += 1) {
        const event = events[index]!;
        if (event.main > target) break;
        if (work >= budget) return stopAt(row.key, index);
        work += 1;
        if (event.main <= done || event.supersededRevision === 0) continue;
        const version = versions.take(events, index, readSupersededValueLocation(row.value));
        for (const [column, key] of version.rows) batch.del(column, key);
        freedBytes += version.bytes;
        // Rows that the event names without a lookup are covered by its own unit of work. If they counted
        // extra, the compaction of small values would fall behind their writes.
        if (version.readBytes > 0) work += version.rows.length - 1 + workToRead(version.readBytes);
      }
      eventsToSkip = 0;
      const last = events.at(-1);
      if ((last === undefined || last.main < target) && !holdsValue(row.value)) {
        if (work >= budget) return stopAt(row.key, events.length);
        batch.del("event", row.key);
        freedBytes += row.key.length + row.value.length;
        work += 1;
      }
      // Counted after the row, so that a row larger than the whole budget can't block the compaction.
      work += workToRead(row.value.length);
    }
  } finally {
    rows[Symbol.dispose]();
  }
  const row = copyBytes(firstEventRow(view, target));
  return { progress: { done: target, target, row, finishedEvents: 0 }, freedBytes };
}

function workToRead(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_WORK);
}
