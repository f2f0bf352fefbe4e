import { ByteArena, copyBytes, EMPTY_BYTES, invariant } from "@quorate/base";
import { eventRowKey } from "./event-row";
import { historyKey, historyHasValueReference, valueOfHistory, versionFieldsOfHistory } from "./history-row";
import {
  createRevisionOfLatest,
  hasValueReference,
  leaseOfLatest,
  modRevisionOfLatest,
  readValueReference,
  valueBytesOfLatest,
  valueOfLatest,
  versionOfLatest,
} from "./latest-row";
import type { KeyValue, Revision, StoredVersion } from "../model/types";
import { PackedKeyValue } from "../model/packed-key-value";
import { UnreadValue } from "../model/unread-value";
import type { ReadView, ReferringVersion } from "../model/view";
import { hasSeparateValue } from "../migrations/separate-values";

/**
 * One batched lookup reads large values up to about this total size. The size is limited because the storage
 * engine keeps the blocks of all these values in memory until the lookup returns.
 */
const LOOKUP_BYTES_MAX = 512 * 1024;

/** A reference to a large value that is stored in the row of its put event. */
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

  /** The key of the value's row. It is computed on demand, because most values are cached or not needed. */
  get rowKey(): Uint8Array {
    return eventRowKey(this.main, this.sub, ROW_KEY_ARENA);
  }
}

/** A reference to a large value that is stored in the `history` column, as in state format 2. */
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

/**
 * The arena that allocates row keys. V8 would put a small standalone array on the JavaScript heap, and the
 * native storage engine would first have to move it off that heap.
 */
const ROW_KEY_ARENA = new ByteArena();

/**
 * Decodes the version in a row of `latest`. The result has views into `key` and `row`, so the caller must
 * first copy a row whose memory the storage engine will reuse.
 */
export function decodeLatestVersion(key: Uint8Array, row: Uint8Array): StoredVersion {
  const modRevision = modRevisionOfLatest(row);
  return {
    key,
    createRevision: createRevisionOfLatest(row),
    modRevision,
    version: versionOfLatest(row),
    value: valueOrReferenceOfLatest(key, modRevision, row),
    lease: leaseOfLatest(row),
  };
}

function valueOrReferenceOfLatest(
  key: Uint8Array,
  modRevision: Revision,
  row: Uint8Array,
): Uint8Array | UnreadValue {
  if (hasValueReference(row)) return valueInEvent(modRevision, row);
  if (hasSeparateValue(row)) return new ValueInHistory(historyKey(key, modRevision), valueBytesOfLatest(row));
  return valueOfLatest(row);
}

/** Decodes the version in a row of `history`. The result has views into `key` and `row`. */
export function decodeHistoryVersion(key: Uint8Array, modRevision: Revision, row: Uint8Array): StoredVersion {
  const value = historyHasValueReference(row) ? valueInEvent(modRevision, row) : valueOfHistory(row);
  const { createRevision, version, lease } = versionFieldsOfHistory(row);
  return { key, createRevision, modRevision, version, value, lease };
}

function valueInEvent(modRevision: Revision, row: Uint8Array): UnreadValue {
  const { valueBytes, sub } = readValueReference(row);
  return new ValueInEvent(modRevision, sub, valueBytes);
}

function hasLoadedValue(version: StoredVersion): version is KeyValue {
  return version instanceof PackedKeyValue || version.value instanceof Uint8Array;
}

/** Returns the version with its value. A large value that hasn't been read yet is read now. */
export function withValue(view: ReadView, version: StoredVersion): KeyValue {
  return hasLoadedValue(version) ? version : withValues(view, [version])[0]!;
}

/**
 * Like {@link withValue}, but for many versions, with only a few lookups. All their values are in memory at
 * once.
 */
export function withValues(view: ReadView, versions: readonly StoredVersion[]): KeyValue[] {
  const keyValues = versions.slice();
  let uncachedIndexes: number[] = [];
  let uncachedBytes = 0;
  for (let index = 0; index < keyValues.length; index += 1) {
    const version = keyValues[index]!;
    if (!hasUnreadValue(version)) continue;
    const cachedValue = version.value.column === "event" ? view.values?.find(version) : undefined;
    if (cachedValue !== undefined) {
      keyValues[index] = toKeyValue(version, cachedValue);
      continue;
    }
    uncachedIndexes.push(index);
    uncachedBytes += version.value.length;
    if (uncachedBytes < LOOKUP_BYTES_MAX) continue;
    loadValues(view, keyValues, uncachedIndexes);
    uncachedIndexes = [];
    uncachedBytes = 0;
  }
  if (uncachedIndexes.length > 0) loadValues(view, keyValues, uncachedIndexes);
  return keyValues as KeyValue[];
}

/**
 * Reads the large values of the versions at these indexes, and replaces those versions by complete
 * key-values.
 */
function loadValues(view: ReadView, versions: StoredVersion[], indexes: readonly number[]): void {
  for (const column of ["event", "history"] as const) {
    const indexesInColumn = indexes.filter((index) => hasUnreadValueInColumn(column, versions[index]!));
    if (indexesInColumn.length === 0) continue;
    const unreadVersions = indexesInColumn.map((index) => versions[index] as ReferringVersion);
    const rows = view.getMany(
      column,
      unreadVersions.map(({ value }) => value.rowKey),
    );
    const values = unreadVersions.map(({ value }, index) => {
      const row = rows[index];
      invariant(row !== undefined && row.length > value.length, "a large value is in its row");
      return row.subarray(row.length - value.length);
    });
    if (column === "event") view.values?.admit(unreadVersions, values);
    const canSkipCopy = view.hasLastingValues === true;
    for (const [index, version] of unreadVersions.entries())
      versions[indexesInColumn[index]!] = toKeyValue(
        version,
        canSkipCopy ? values[index]! : copyBytes(values[index]!),
      );
  }
}

function hasUnreadValue(version: StoredVersion): version is ReferringVersion {
  return !hasLoadedValue(version);
}

function hasUnreadValueInColumn(column: UnreadValue["column"], version: StoredVersion): boolean {
  return hasUnreadValue(version) && version.value.column === column;
}

function toKeyValue(
  { key, createRevision, modRevision, version, lease }: StoredVersion,
  value: Uint8Array,
): KeyValue {
  return { key, createRevision, modRevision, version, value, lease };
}

/**
 * Copies a version's key and value into memory of their own. Use it if only a few of the scanned versions are
 * retained: a scanned row shares its memory with its neighbours, and would keep them all alive.
 */
export function detachedCopy<Version extends StoredVersion>(version: Version): Version {
  if (version instanceof PackedKeyValue) return version;
  const { key, value } = version;
  return {
    ...version,
    key: copyBytes(key),
    value: value instanceof UnreadValue || value.length === 0 ? value : copyBytes(value),
  };
}

/** Returns the version with an empty value, for keys-only requests. */
export function withoutValue(version: StoredVersion): KeyValue {
  return version instanceof PackedKeyValue ? version.withoutValue() : toKeyValue(version, EMPTY_BYTES);
}
