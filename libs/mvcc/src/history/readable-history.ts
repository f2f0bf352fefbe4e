import { decodeEventRow, holdsValue } from "../rows/event-row";
import {
  modRevisionOfHistoryKey,
  prefixOfHistoryKey,
  readSupersedingRevision,
  userKeyOfPrefix,
} from "../rows/history-row";
import { modRevisionOfLatest } from "../rows/latest-row";
import { decodeHistoryVersion, decodeLatestVersion } from "../rows/stored-version";
import type { Event, KeyValue, Revision, StoredVersion } from "../model/types";
import { hasSeparateValue, decodeEndRow, isEndRowKey } from "../migrations/separate-values";

/*
 * Finds the readable data of a store, one row at a time. The versions that were readable at the compact revision are in `latest` and
 * `history`, and all later changes are in `event`. Other rows wait for their physical compaction, except event rows with the large
 * values of these versions: see `retainedLargeValue`.
 *
 * Keys and values are views into the rows.
 */

/**
 * Returns the version in a row of `latest` if it was readable at the compact revision.
 *
 * @param compactRevision -1 if the store was never compacted, so that `event` has everything.
 * @returns `undefined` also if the value is separate. The version is then in `history`.
 */
export function retainedLatestVersion(
  key: Uint8Array,
  row: Uint8Array,
  compactRevision: Revision,
): StoredVersion | undefined {
  return !hasSeparateValue(row) && modRevisionOfLatest(row) <= compactRevision
    ? decodeLatestVersion(key, row)
    : undefined;
}

/**
 * Selects the versions in `history` that were readable at the compact revision. Rows must come in order,
 * because an end row belongs to the version before it.
 */
export class RetainedHistoryFilter {
  /** A version whose end row may be the next row. */
  #pending: StoredVersion | undefined;

  /**
   * Adds the next row.
   *
   * @returns The versions that are now known to be readable: that of this row, that of the previous row, or
   *   both.
   */
  add(rowKey: Uint8Array, row: Uint8Array, compactRevision: Revision): readonly StoredVersion[] {
    if (isEndRowKey(rowKey)) {
      const retained = decodeEndRow(row) > compactRevision ? this.end() : [];
      this.#pending = undefined;
      return retained;
    }
    const previous = this.end();
    const mod = modRevisionOfHistoryKey(rowKey);
    if (mod > compactRevision) return previous;
    const superseding = readSupersedingRevision(row);
    if (superseding !== 0 && superseding <= compactRevision) return previous;
    const kv = decodeHistoryVersion(userKeyOfPrefix(prefixOfHistoryKey(rowKey)), mod, row);
    if (superseding !== 0) return [...previous, kv];
    this.#pending = kv;
    return previous;
  }

  /** Must be called after the last row. */
  end(): readonly StoredVersion[] {
    const pending = this.#pending;
    this.#pending = undefined;
    return pending === undefined ? [] : [pending];
  }
}

/**
 * The put in an event row that holds the large value of a version at or before the compact revision. That
 * version may be unreadable by now: only `latest` and `history` tell.
 */
export function retainedLargeValue(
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
