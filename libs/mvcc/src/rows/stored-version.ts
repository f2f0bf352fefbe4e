import { ByteArena, copyOf, EMPTY_BYTES, invariant } from "@quorate/base";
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
import { PackedKeyValue } from "../model/packed-key-value";
import { UnreadValue } from "../model/unread-value";
import type { ReadView, ReferringVersion } from "../model/view";
import { isSeparate } from "../migrations/separate-values";

/** One lookup reads values up to about this size. The engine holds all their blocks until it returns. */
const LOOKUP_BYTES = 512 * 1024;

class ValueInEvent extends UnreadValue {
  constructor(
    private readonly main: Revision,
    readonly sub: number,
    readonly length: number,
  ) {
    super();
  }

  get column(): "event" {
    return "event";
  }

  /** Made only when needed, because most values are cached or not wanted. */
  get rowKey(): Uint8Array {
    return eventRowKey(this.main, this.sub, ROW_KEYS);
  }
}

class ValueInHistory extends UnreadValue {
  readonly column = "history";
  readonly sub = 0;

  constructor(
    readonly rowKey: Uint8Array,
    readonly length: number,
  ) {
    super();
  }
}

/** The engine would have to move a small array of its own out of the heap first. */
const ROW_KEYS = new ByteArena();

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
        ? new ValueInHistory(historyKey(key, modRevision), valueBytesOfLatest(row))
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
  return new ValueInEvent(modRevision, sub, valueBytes);
}

function isRead(version: StoredVersion): version is KeyValue {
  return version instanceof PackedKeyValue || version.value instanceof Uint8Array;
}

/** The version with its value, which is read now if it is large. */
export function withValue(view: ReadView, version: StoredVersion): KeyValue {
  return isRead(version) ? version : withValues(view, [version])[0]!;
}

/** {@link withValue} for many versions with few lookups. All values are in memory at once. */
export function withValues(view: ReadView, versions: readonly StoredVersion[]): KeyValue[] {
  const read = versions.slice();
  let missing: number[] = [];
  let missingBytes = 0;
  for (let at = 0; at < read.length; at += 1) {
    const version = read[at]!;
    if (!isReferringVersion(version)) continue;
    const cached = version.value.column === "event" ? view.values?.find(version) : undefined;
    if (cached !== undefined) {
      read[at] = keyValueOf(version, cached);
      continue;
    }
    missing.push(at);
    missingBytes += version.value.length;
    if (missingBytes < LOOKUP_BYTES) continue;
    lookUp(view, read, missing);
    missing = [];
    missingBytes = 0;
  }
  if (missing.length > 0) lookUp(view, read, missing);
  return read as KeyValue[];
}

/** Replaces the versions at these places by their key-values. */
function lookUp(view: ReadView, versions: StoredVersion[], places: readonly number[]): void {
  for (const column of ["event", "history"] as const) {
    const inColumn = places.filter((at) => isUnreadIn(column, versions[at]!));
    if (inColumn.length === 0) continue;
    const unread = inColumn.map((at) => versions[at] as ReferringVersion);
    const rows = view.getMany(
      column,
      unread.map(({ value }) => value.rowKey),
    );
    const values = unread.map(({ value }, at) => {
      const row = rows[at];
      invariant(row !== undefined && row.length > value.length, "a large value is in its row");
      return row.subarray(row.length - value.length);
    });
    if (column === "event") view.values?.offer(unread, values);
    const isLasting = view.hasLastingValues === true;
    for (const [at, version] of unread.entries())
      versions[inColumn[at]!] = keyValueOf(version, isLasting ? values[at]! : copyOf(values[at]!));
  }
}

function isReferringVersion(version: StoredVersion): version is ReferringVersion {
  return !isRead(version);
}

function isUnreadIn(column: UnreadValue["column"], version: StoredVersion): boolean {
  return isReferringVersion(version) && version.value.column === column;
}

function keyValueOf(
  { key, createRevision, modRevision, version, lease }: StoredVersion,
  value: Uint8Array,
): KeyValue {
  return { key, createRevision, modRevision, version, value, lease };
}

/**
 * For a reader that keeps few of the versions that it scans. A scanned row shares its memory with its neighbours, and would keep them all
 * alive.
 */
export function inOwnMemory<Version extends StoredVersion>(version: Version): Version {
  if (version instanceof PackedKeyValue) return version;
  const { key, value } = version;
  return {
    ...version,
    key: copyOf(key),
    value: value instanceof UnreadValue || value.length === 0 ? value : copyOf(value),
  };
}

/** For requests of keys only. */
export function withoutValue(version: StoredVersion): KeyValue {
  return version instanceof PackedKeyValue ? version.withoutValue() : keyValueOf(version, EMPTY_BYTES);
}
