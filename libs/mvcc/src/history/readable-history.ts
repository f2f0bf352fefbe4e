import { decodeEventRow, holdsValue } from "../rows/event-row";
import { modOfHistoryKey, prefixOfHistoryKey, supersedingOf, userKeyOfPrefix } from "../rows/history-row";
import { modOfLatest } from "../rows/latest-row";
import { versionInHistory, versionInLatest } from "../rows/stored-version";
import type { Event, KeyValue, Revision, StoredVersion } from "../model/types";
import { isSeparate, supersedingOfEnd, isEndRowKey } from "../migrations/separate-values";

/*
 * Finds the readable data of a store, one row at a time. The versions that were readable at the compact revision are in `latest` and
 * `history`, and all later changes are in `event`. Other rows wait for their physical compaction, except event rows with the large
 * values of these versions: see `valueBefore`.
 *
 * Keys and values are views into the rows.
 */

/**
 * @param compactRevision -1: the store was never compacted, so `event` holds everything.
 * @returns `undefined` also if the value is separate. Then the version is in `history`.
 */
export function keptInLatest(
  key: Uint8Array,
  row: Uint8Array,
  compactRevision: Revision,
): StoredVersion | undefined {
  return !isSeparate(row) && modOfLatest(row) <= compactRevision ? versionInLatest(key, row) : undefined;
}

/** Like {@link keptInLatest}, for `history`. Rows must come in order, because an end row belongs to the version before it. */
export class KeptInHistory {
  /** A version whose end row may be the next row. */
  #open: StoredVersion | undefined;

  /** @returns The readable versions that are known now: of this row, the one before it, or both. */
  add(rowKey: Uint8Array, row: Uint8Array, compactRevision: Revision): readonly StoredVersion[] {
    if (isEndRowKey(rowKey)) {
      const kept = supersedingOfEnd(row) > compactRevision ? this.end() : [];
      this.#open = undefined;
      return kept;
    }
    const before = this.end();
    const mod = modOfHistoryKey(rowKey);
    if (mod > compactRevision) return before;
    const superseding = supersedingOf(row);
    if (superseding !== 0 && superseding <= compactRevision) return before;
    const kv = versionInHistory(userKeyOfPrefix(prefixOfHistoryKey(rowKey)), mod, row);
    if (superseding !== 0) return [...before, kv];
    this.#open = kv;
    return before;
  }

  /** Must be called after the last row. */
  end(): readonly StoredVersion[] {
    const open = this.#open;
    this.#open = undefined;
    return open === undefined ? [] : [open];
  }
}

/**
 * The put in an event row that holds the large value of a version at or before the compact revision. That version may be unreadable
 * by now: only `latest` and `history` tell.
 */
export function valueBefore(
  rowKey: Uint8Array,
  row: Uint8Array,
  compactRevision: Revision,
): KeyValue | undefined {
  if (!holdsValue(row)) return undefined;
  const [event] = decodeEventRow(rowKey, row);
  return event !== undefined && event.main <= compactRevision ? event.kv : undefined;
}

/** The changes in an event row after `compactRevision`, in order. */
export function changesAfter(rowKey: Uint8Array, row: Uint8Array, compactRevision: Revision): Event[] {
  return decodeEventRow(rowKey, row).filter(({ main }) => main > compactRevision);
}
