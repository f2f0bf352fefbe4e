import { binaryString, UNPOOLED_ALLOCATOR } from "@quorate/base";
import { firstEventRow } from "../history/event-log";
import { decodeEventRow } from "../rows/event-row";
import { EventRecorder } from "../history/event-recorder";
import {
  historyKey,
  historyHasValueReference,
  readSupersedingRevision,
  valueOfHistory,
  versionFieldsOfHistory,
} from "../rows/history-row";
import {
  encodeLatest,
  encodeLatestWithReference,
  modRevisionOfLatest,
  readValueReference,
} from "../rows/latest-row";
import { ReplayMismatchError } from "./replay-session";
import type { Event, Revision } from "../model/types";
import type { ReadView, WriteBatch } from "../model/view";
import { toSeparateLatestRow, endRowKey } from "../migrations/separate-values";

/**
 * Undoes all changes after `target`, with one batch per event row.
 *
 * Each key gets back the version that its first change after `target` superseded, or is deleted if there was
 * none. The later versions are deleted from `history`.
 *
 * @param target Not below the compact revision, so that all versions visible then still exist.
 * @param write Calls `fill` with a batch and writes the batch before it returns.
 * @throws {ReplayMismatchError} A version is missing.
 */
export function rollbackTo(
  view: ReadView,
  target: Revision,
  write: (fill: (batch: WriteBatch) => void) => void,
): void {
  using rows = view.scan("event", firstEventRow(view, (target + 1) as Revision), undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    const events = decodeEventRow(row.key, row.value);
    const undone = events.filter(({ main }) => main > target);
    if (undone.length === 0) continue;
    const { key } = row;
    const retained = events.slice(0, events.length - undone.length);
    write((batch) => {
      undoEvents(view, batch, undone, target);
      batch.del("event", key);
      const recorder = new EventRecorder({ rowBytesMax: Number.POSITIVE_INFINITY });
      for (const event of retained) recorder.append(event);
      recorder.flush(batch);
    });
  }
}

function undoEvents(view: ReadView, batch: WriteBatch, events: readonly Event[], target: Revision): void {
  const restored = new Set<string>();
  for (const { kv, supersededRevision, main } of events) {
    // The version has such a row only if its value is separate.
    batch.del("history", historyKey(kv.key, main));
    const key = historyKey(kv.key, supersededRevision);
    if (supersededRevision > target) {
      batch.del("history", key);
      batch.del("history", endRowKey(key));
      continue;
    }
    // A key that changes twice in one revision names the same version twice.
    const name = binaryString(kv.key);
    if (restored.has(name)) continue;
    restored.add(name);
    const latest = view.get("latest", kv.key);
    // An earlier event row has already restored the key.
    if (latest !== undefined && modRevisionOfLatest(latest) <= target) continue;
    if (supersededRevision === 0) {
      batch.del("latest", kv.key);
      continue;
    }
    const row = view.get("history", key);
    if (row === undefined) throw new ReplayMismatchError(`the version before change ${main} is missing`);
    const isSeparate = readSupersedingRevision(row) === 0;
    batch.put("latest", kv.key, toLatestRow(supersededRevision, row, isSeparate));
    batch.del("history", isSeparate ? endRowKey(key) : key);
  }
}

/** Makes the `latest` row of a version from its `history` row. */
function toLatestRow(modRevision: Revision, row: Uint8Array, isSeparate: boolean): Uint8Array {
  const fields = { modRevision, ...versionFieldsOfHistory(row) };
  if (historyHasValueReference(row))
    return encodeLatestWithReference(fields, readValueReference(row), UNPOOLED_ALLOCATOR);
  const { createRevision, version, lease } = fields;
  const inline = encodeLatest(
    createRevision,
    modRevision,
    version,
    lease,
    valueOfHistory(row),
    UNPOOLED_ALLOCATOR,
  );
  return isSeparate ? toSeparateLatestRow(inline) : inline;
}
