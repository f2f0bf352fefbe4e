import { copyOf, EMPTY_BYTES, invariant } from "@quorate/base";
import { eventRowKey } from "./event-row";
import { historyKey, isReferringHistory, valueOfHistory, versionFieldsOfHistory } from "./history-row";
import {
  createOfLatest,
  isReferring,
  leaseOfLatest,
  modOfLatest,
  referenceOf,
  valueBytesOfLatest,
  valueOfLatest,
  versionOfLatest,
} from "./latest-row";
import type { KeyValue, Revision, StoredVersion } from "../model/types";
import { UnreadValue } from "../model/unread-value";
import type { ReadView } from "../model/view";
import { isSeparate } from "../migrations/separate-values";

/** The version in a row of `latest`. The result refers to `key` and `row`, so copy a row of the engine first. */
export function versionInLatest(key: Uint8Array, row: Uint8Array): StoredVersion {
  const modRevision = modOfLatest(row);
  return {
    key,
    createRevision: createOfLatest(row),
    modRevision,
    version: versionOfLatest(row),
    value: isReferring(row)
      ? valueInEvent(modRevision, row)
      : isSeparate(row)
        ? new UnreadValue("history", historyKey(key, modRevision), valueBytesOfLatest(row))
        : valueOfLatest(row),
    lease: leaseOfLatest(row),
  };
}

/** The version in a row of `history`. The result refers to `key` and `row`. */
export function versionInHistory(key: Uint8Array, modRevision: Revision, row: Uint8Array): StoredVersion {
  const value = isReferringHistory(row) ? valueInEvent(modRevision, row) : valueOfHistory(row);
  const { createRevision, version, lease } = versionFieldsOfHistory(row);
  return { key, createRevision, modRevision, version, value, lease };
}

function valueInEvent(modRevision: Revision, row: Uint8Array): UnreadValue {
  const { valueBytes, sub } = referenceOf(row);
  return new UnreadValue("event", eventRowKey(modRevision, sub), valueBytes);
}

function isRead(version: StoredVersion): version is KeyValue {
  return version.value instanceof Uint8Array;
}

/** The version with its value, which is read now if it is large. */
export function withValue(view: ReadView, version: StoredVersion): KeyValue {
  return isRead(version) ? version : withValues(view, [version])[0]!;
}

/** {@link withValue} for many versions with one lookup for each column. All values are in memory at once. */
export function withValues(view: ReadView, versions: readonly StoredVersion[]): KeyValue[] {
  const read = versions.slice();
  readValues(view, "event", read);
  readValues(view, "history", read);
  return read as KeyValue[];
}

/** Replaces the versions whose values are in `column`. */
function readValues(view: ReadView, column: UnreadValue["column"], versions: StoredVersion[]): void {
  const keys: Uint8Array[] = [];
  for (const { value } of versions) if (isUnreadIn(column, value)) keys.push(value.rowKey);
  if (keys.length === 0) return;
  const lasting = column === "event" ? view.getLastingEvents?.(keys) : undefined;
  const rows = lasting ?? view.getMany(column, keys);
  for (let at = 0, next = 0; next < keys.length; at += 1) {
    const version = versions[at]!;
    const { value } = version;
    if (!isUnreadIn(column, value)) continue;
    const row = rows[next++];
    invariant(row !== undefined && row.length > value.length, "a large value is in its row");
    const bytes = row.subarray(row.length - value.length);
    versions[at] = keyValueOf(version, lasting === undefined ? copyOf(bytes) : bytes);
  }
}

function isUnreadIn(column: UnreadValue["column"], value: StoredVersion["value"]): value is UnreadValue {
  return value instanceof UnreadValue && value.column === column;
}

function keyValueOf(
  { key, createRevision, modRevision, version, lease }: StoredVersion,
  value: Uint8Array,
): KeyValue {
  return { key, createRevision, modRevision, version, value, lease };
}

/** The version without a large value, which is not read. Smaller values may be there. */
export function withoutLargeValue(version: StoredVersion): KeyValue {
  return isRead(version) ? version : keyValueOf(version, EMPTY_BYTES);
}
