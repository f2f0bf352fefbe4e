import { copyBytes, EMPTY_BYTES, successorOf } from "@quorate/base";
import { decodeEventRow, eventRowKey } from "../rows/event-row";
import { historyKey } from "../rows/history-row";
import { decodeHistoryVersion, decodeLatestVersion, withValues } from "../rows/stored-version";
import type { Event, KeyValue, Revision, StoredVersion } from "../model/types";
import type { ReadView } from "../model/view";

/**
 * Yields every retained event from (`from`, `fromSub`) on, ordered by (main, sub).
 *
 * The caller must check `from` against the compact revision: below it, events may be missing without an
 * error. Keys and values are views into rows that stay valid. An iterator stays open until the generator has
 * ended.
 *
 * @param lastRevision The last revision to read. If it is omitted, the caller is expected to read many
 *   revisions, so the scan reads far ahead.
 */
export function* readEvents(
  view: ReadView,
  from: Revision,
  fromSub = 0,
  lastRevision?: Revision,
): Generator<Event, void, undefined> {
  const isInBounds = ({ main, sub }: Event): boolean =>
    (main > from || (main === from && sub >= fromSub)) && main <= (lastRevision ?? main);
  const firstRowKey = firstEventRow(view, from, fromSub);
  const rows =
    lastRevision === undefined
      ? view.scan("event", firstRowKey, undefined, { expect: Infinity })
      : view.scan("event", firstRowKey, eventRowKey((lastRevision + 1) as Revision, 0));
  try {
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      for (const event of decodeEventRow(row.key, row.value)) if (isInBounds(event)) yield event;
    }
  } finally {
    rows[Symbol.dispose]();
  }
}

/**
 * Returns the key of the first event row that may contain events at or after (`from`, `sub`). A row holds
 * several events and is keyed by its first event, so the result may be the key of a row that starts earlier.
 */
export function firstEventRow(view: ReadView, from: Revision, sub = 0): Uint8Array {
  const exactRowKey = eventRowKey(from, sub);
  const reverseScan = view.scan("event", EMPTY_BYTES, successorOf(exactRowKey), {
    reverse: true,
    keysOnly: true,
    expect: 1,
  });
  try {
    return reverseScan.next()?.key ?? exactRowKey;
  } finally {
    reverseScan[Symbol.dispose]();
  }
}

/**
 * The key-value right before the event's main revision: `prev_kv` of a watch. The value is a copy.
 *
 * @returns `undefined` if the key didn't exist, if the event created it, or if that version has been
 *   compacted.
 */
export function previousKeyValue(
  view: ReadView,
  event: Event,
  compactRevision: Revision,
): KeyValue | undefined {
  return previousKeyValues(view, [event], compactRevision)[0];
}

/**
 * Like {@link previousKeyValue}, but for many events, with only a few lookups. The results are in the order
 * of the events.
 *
 * @param supersededRows For each event, the key's previous row of `latest`, if the caller still has it. Such
 *   versions need no lookup in `history`, and their values aren't copied.
 */
export function previousKeyValues(
  view: ReadView,
  events: readonly Event[],
  compactRevision: Revision,
  supersededRows: readonly (Uint8Array | undefined)[] = [],
): (KeyValue | undefined)[] {
  const historyKeys: Uint8Array[] = [];
  for (const [index, event] of events.entries())
    if (hasPreviousKeyValue(event, compactRevision) && supersededRows[index] === undefined)
      historyKeys.push(historyKey(event.kv.key, event.supersededRevision));
  const rows = historyKeys.length === 0 ? [] : view.getMany("history", historyKeys);
  let nextResultIndex = 0;
  const versions = events.map((event, index): StoredVersion | undefined => {
    if (!hasPreviousKeyValue(event, compactRevision)) return undefined;
    const supersededRow = supersededRows[index];
    if (supersededRow !== undefined) return decodeLatestVersion(event.kv.key, supersededRow);
    const row = rows[nextResultIndex++];
    return row && decodeHistoryVersion(event.kv.key, event.supersededRevision, copyBytes(row));
  });
  const previousKvs = withValues(
    view,
    versions.filter((version) => version !== undefined),
  );
  nextResultIndex = 0;
  return versions.map((version) => version && previousKvs[nextResultIndex++]);
}

function hasPreviousKeyValue(
  { kind, kv, main, supersededRevision }: Event,
  compactRevision: Revision,
): boolean {
  // As in etcd: a transaction that deletes a key and puts it again creates the key.
  if (supersededRevision === 0 || (kind === "put" && kv.createRevision === main)) return false;
  // The previous version was last visible at revision `main - 1`. Below the compact revision it counts as
  // gone, so that the response doesn't depend on whether this member has already deleted its row.
  return main - 1 >= compactRevision;
}
