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
 * Undoes all changes after `targetRevision`, with one batch per event row.
 *
 * Each key gets back the version that its first change after `targetRevision` superseded, or is deleted if
 * there was none. The later versions are deleted from `history`.
 *
 * @param targetRevision Not below the compact revision, so that all versions visible then still exist.
 * @param write Calls `fill` with a batch and writes the batch before it returns.
 * @throws {ReplayMismatchError} A version is missing.
 */
export function rollbackTo(
  view: ReadView,
  targetRevision: Revision,
  write: (fill: (batch: WriteBatch) => void) => void,
): void {
  using rows = view.scan("event", firstEventRow(view, (targetRevision + 1) as Revision), undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    const events = decodeEventRow(row.key, row.value);
    const eventsToUndo = events.filter(({ main }) => main > targetRevision);
    if (eventsToUndo.length === 0) continue;
    const { key } = row;
    const retainedEvents = events.slice(0, events.length - eventsToUndo.length);
    write((batch) => {
      undoEvents(view, batch, eventsToUndo, targetRevision);
      batch.del("event", key);
      const recorder = new EventRecorder({ rowBytesMax: Number.POSITIVE_INFINITY });
      for (const event of retainedEvents) recorder.append(event);
      recorder.flush(batch);
    });
  }
}

function undoEvents(
  view: ReadView,
  batch: WriteBatch,
  events: readonly Event[],
  targetRevision: Revision,
): void {
  const restoredKeys = new Set<string>();
  for (const { kv, supersededRevision, main } of events) {
    // A current version has a `history` row only if it has a large value of state format 2. Otherwise this
    // deletes nothing.
    batch.del("history", historyKey(kv.key, main));
    const supersededRowKey = historyKey(kv.key, supersededRevision);
    if (supersededRevision > targetRevision) {
      batch.del("history", supersededRowKey);
      batch.del("history", endRowKey(supersededRowKey));
      continue;
    }
    // If a key changes twice in one revision, both events refer to the same superseded version. Restore it
    // only once.
    const keyString = binaryString(kv.key);
    if (restoredKeys.has(keyString)) continue;
    restoredKeys.add(keyString);
    const latestRow = view.get("latest", kv.key);
    // An earlier event row has already restored the key.
    if (latestRow !== undefined && modRevisionOfLatest(latestRow) <= targetRevision) continue;
    if (supersededRevision === 0) {
      batch.del("latest", kv.key);
      continue;
    }
    const historyRow = view.get("history", supersededRowKey);
    if (historyRow === undefined)
      throw new ReplayMismatchError(`the version before change ${main} is missing`);
    const isValueOnlyInHistory = readSupersedingRevision(historyRow) === 0;
    batch.put("latest", kv.key, toLatestRow(supersededRevision, historyRow, isValueOnlyInHistory));
    batch.del("history", isValueOnlyInHistory ? endRowKey(supersededRowKey) : supersededRowKey);
  }
}

/** Makes the `latest` row of a version from its `history` row. */
function toLatestRow(modRevision: Revision, row: Uint8Array, isValueOnlyInHistory: boolean): Uint8Array {
  const fields = { modRevision, ...versionFieldsOfHistory(row) };
  if (historyHasValueReference(row))
    return encodeLatestWithReference(fields, readValueReference(row), UNPOOLED_ALLOCATOR);
  const { createRevision, version, lease } = fields;
  const inlineRow = encodeLatest(
    createRevision,
    modRevision,
    version,
    lease,
    valueOfHistory(row),
    UNPOOLED_ALLOCATOR,
  );
  return isValueOnlyInHistory ? toSeparateLatestRow(inlineRow) : inlineRow;
}
