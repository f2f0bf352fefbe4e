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

/**
 * Finds the data of a store that compaction has left readable, one row at a time.
 *
 * The versions that were readable at the compact revision are in `latest` and `history`. All later changes
 * are in `event`. The other rows are garbage that compaction has yet to delete. One exception: an older event
 * row may hold the large value of a readable version. See `retainedLargeValue`.
 *
 * Keys and values are views into the rows.
 */

/**
 * Returns the version in a row of `latest` if it was readable at the compact revision.
 *
 * @param compactRevision -1 if the store was never compacted. No version is returned then, because the
 *   `event` column has all changes.
 * @returns `undefined` also for a large value of state format 2, whose version is stored in `history`.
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
 * Selects the versions in the `history` column that were readable at the compact revision. Rows must be added
 * in key order, because state format 2 stores the revision that superseded a version in an "end row" right
 * after the version's row.
 */
export class RetainedHistoryFilter {
  /**
   * A version of state format 2 whose superseding revision isn't known yet, because it may be in the next row
   * (the version's "end row").
   */
  #versionAwaitingEndRow: StoredVersion | undefined;

  /**
   * Adds the next row of `history`.
   *
   * @returns The versions that are now known to have been readable at the compact revision: this row's
   *   version, the previous row's version, both or none.
   */
  add(rowKey: Uint8Array, row: Uint8Array, compactRevision: Revision): readonly StoredVersion[] {
    if (isEndRowKey(rowKey)) {
      const retainedVersions = decodeEndRow(row) > compactRevision ? this.end() : [];
      this.#versionAwaitingEndRow = undefined;
      return retainedVersions;
    }
    const previousVersions = this.end();
    const modRevision = modRevisionOfHistoryKey(rowKey);
    if (modRevision > compactRevision) return previousVersions;
    const supersedingRevision = readSupersedingRevision(row);
    if (supersedingRevision !== 0 && supersedingRevision <= compactRevision) return previousVersions;
    const kv = decodeHistoryVersion(userKeyOfPrefix(prefixOfHistoryKey(rowKey)), modRevision, row);
    if (supersedingRevision !== 0) return [...previousVersions, kv];
    this.#versionAwaitingEndRow = kv;
    return previousVersions;
  }

  /**
   * Returns the last version if it was held back to wait for its superseding revision. Must be called after
   * the last row.
   */
  end(): readonly StoredVersion[] {
    const pendingVersion = this.#versionAwaitingEndRow;
    this.#versionAwaitingEndRow = undefined;
    return pendingVersion === undefined ? [] : [pendingVersion];
  }
}

/**
 * Returns the key-value of an event row if the row holds a large value that was put at or before the compact
 * revision. The version may have been superseded and compacted since. Only the `latest` and `history` columns
 * show whether it is still readable.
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
