import { successorOf } from "@quorate/base";
import { isEmptyRange, isSingleKey } from "../model/key-range";
import type { KeyRange, KeyValue, Revision, StoredVersion } from "../model/types";
import { VersionsWithoutValues, VersionsWithValues } from "./version-values";
import { CurrentVersions, currentVersion, PastVersions, versionAt, type Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

/**
 * The versions of a range at revision `at`.
 *
 * @param current The newest revision in the view.
 * @param wanted Maximum number of versions that the caller will read.
 * @param wantsValues False: large values are not read, and are empty in the result.
 */
export function openVersions(
  view: ReadView,
  keys: KeyRange,
  at: Revision,
  current: Revision,
  wanted: number = Number.POSITIVE_INFINITY,
  wantsValues = true,
): Versions<KeyValue> {
  const versions = openStoredVersions(view, keys, at, current, wanted);
  return wantsValues ? new VersionsWithValues(view, versions, wanted) : new VersionsWithoutValues(versions);
}

/** {@link openVersions} without reading large values. */
export function openStoredVersions(
  view: ReadView,
  keys: KeyRange,
  at: Revision,
  current: Revision,
  wanted: number = Number.POSITIVE_INFINITY,
): Versions {
  if (isSingleKey(keys))
    return new OneVersion(
      keys.key,
      at < current ? versionAt(view, keys.key, at) : currentVersion(view, keys.key),
    );
  if (isEmptyRange(keys)) return new OneVersion(keys.key, undefined);
  if (at < current) return new PastVersions(view, keys, at);
  return new CurrentVersions(view, keys, Number.isFinite(wanted) ? wanted : undefined);
}

class OneVersion implements Versions {
  #version: StoredVersion | undefined;

  constructor(
    private readonly key: Uint8Array,
    version: StoredVersion | undefined,
  ) {
    this.#version = version;
  }

  /** Only one key is in the range, so this is behind it. */
  get nextKey(): Uint8Array {
    return successorOf(this.key);
  }

  next(): StoredVersion | undefined {
    const version = this.#version;
    this.#version = undefined;
    return version;
  }

  countRest(): KeyCount {
    const count = this.next() === undefined ? 0 : 1;
    return { count, read: count, next: undefined };
  }

  close(): void {}
}
