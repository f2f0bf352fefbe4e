import { keyLengthOf, valueLengthOf } from "../model/packed-key-value";
import type { KeyValue, RangeRequest, StoredVersion } from "../model/types";
import type { ReadView } from "../model/view";
import { withoutValue, withValues } from "../rows/stored-version";

/**
 * An upper bound for the bytes that a key-value takes in a response, besides its key and value. The number
 * must never change, because it affects whether a replicated command runs.
 */
export const KEY_VALUE_OVERHEAD_BYTES = 64;

export function isFiltered(request: RangeRequest): boolean {
  return (
    request.maxModRevision !== 0 ||
    request.minModRevision !== 0 ||
    request.maxCreateRevision !== 0 ||
    request.minCreateRevision !== 0
  );
}

/** True if the key-value passes the filters of the request. */
export function matchesFilters(request: RangeRequest, kv: Omit<KeyValue, "value">): boolean {
  if (request.maxModRevision !== 0 && kv.modRevision > request.maxModRevision) return false;
  if (request.minModRevision !== 0 && kv.modRevision < request.minModRevision) return false;
  if (request.maxCreateRevision !== 0 && kv.createRevision > request.maxCreateRevision) return false;
  return request.minCreateRevision === 0 || kv.createRevision >= request.minCreateRevision;
}

/** Returns the size of a version with its value, which is charged to the read budget. */
export function versionBytes(version: StoredVersion): number {
  return sizeInResponse(version, false);
}

/** Returns an upper bound for the size of a key-value in a response. */
export function sizeInResponse(version: StoredVersion, keysOnly: boolean): number {
  return keyLengthOf(version) + (keysOnly ? 0 : valueLengthOf(version)) + KEY_VALUE_OVERHEAD_BYTES;
}

/** True if the request doesn't need values. */
export function needsNoValues(request: RangeRequest): boolean {
  return request.keysOnly && request.sortTarget !== "value";
}

/** Converts versions to the key-values of a response. Only now are large values read. */
export function toResponseKeyValues(
  view: ReadView,
  request: RangeRequest,
  versions: readonly StoredVersion[],
): KeyValue[] {
  return request.keysOnly ? versions.map(withoutValue) : withValues(view, versions);
}
