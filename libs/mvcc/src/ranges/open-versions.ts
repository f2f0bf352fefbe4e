import { successorOf } from "@quorate/base";
import { isEmptyRange, isSingleKey } from "../model/key-range";
import type { KeyRange, Revision, StoredVersion } from "../model/types";
import type { RangeBudget } from "./range-budget";
import { VersionsWithValues } from "./version-values";
import { CurrentVersions, currentVersion, PastVersions, versionAt, type Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

/**
 * The versions of a range at revision `at`, for a reader that looks at each of them.
 *
 * @param current The newest revision in the view.
 * @param readsValues False: large values are not read.
 * @param budget With it, the versions may be cut: see `Versions.isCut`.
 */
export function openVersions(
  view: ReadView,
  keys: KeyRange,
  at: Revision,
  current: Revision,
  readsValues: boolean,
  budget?: RangeBudget,
): Omit<Versions, "countRest"> {
  const versions = openStoredVersions(view, keys, at, current, Infinity, budget);
  return readsValues ? new VersionsWithValues(view, versions) : versions;
}

/** {@link openVersions} without reading large values. @param wanted Maximum number of versions that the caller will read. */
export function openStoredVersions(
  view: ReadView,
  keys: KeyRange,
  at: Revision,
  current: Revision,
  wanted: number = Number.POSITIVE_INFINITY,
  budget?: RangeBudget,
): Versions {
  if (isSingleKey(keys))
    return new OneVersion(
      keys.key,
      at < current ? versionAt(view, keys.key, at) : currentVersion(view, keys.key),
    );
  if (isEmptyRange(keys)) return new OneVersion(keys.key, undefined);
  if (at < current) return new PastVersions(view, keys, at, budget);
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
