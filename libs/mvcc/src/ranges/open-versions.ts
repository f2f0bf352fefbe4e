import { successorOf } from "@quorate/base";
import { isEmptyRange, isSingleKey } from "../model/key-range";
import type { KeyRange, Revision, StoredVersion } from "../model/types";
import type { RangeBudget } from "./range-budget";
import { VersionsWithValues } from "./version-values";
import { CurrentVersions, currentVersion, PastVersions, versionAt, type Versions } from "./versions";
import type { ReadView, KeyCount } from "../model/view";

/**
 * Opens an iterator over the versions that the keys of a range had at `revision`. It is meant for a caller
 * that reads all of them.
 *
 * @param currentRevision The newest revision in the view.
 * @param readsValues If false, large values are not read.
 * @param budget If it is given, the iterator may stop early, once the budget is used up. See
 *   `Versions.isTruncated`.
 */
export function openVersions(
  view: ReadView,
  keyRange: KeyRange,
  revision: Revision,
  currentRevision: Revision,
  readsValues: boolean,
  budget?: RangeBudget,
): Omit<Versions, "countRemaining"> {
  const versions = openStoredVersions(view, keyRange, revision, currentRevision, Infinity, budget);
  return readsValues ? new VersionsWithValues(view, versions) : versions;
}

/**
 * Like {@link openVersions}, but without reading large values.
 *
 * @param expectedCount The maximum number of versions that the caller will read.
 */
export function openStoredVersions(
  view: ReadView,
  keyRange: KeyRange,
  revision: Revision,
  currentRevision: Revision,
  expectedCount: number = Number.POSITIVE_INFINITY,
  budget?: RangeBudget,
): Versions {
  if (isSingleKey(keyRange))
    return new SingleKeyVersions(
      keyRange.key,
      revision < currentRevision
        ? versionAt(view, keyRange.key, revision)
        : currentVersion(view, keyRange.key),
    );
  if (isEmptyRange(keyRange)) return new SingleKeyVersions(keyRange.key, undefined);
  if (revision < currentRevision) return new PastVersions(view, keyRange, revision, budget);
  return new CurrentVersions(view, keyRange, Number.isFinite(expectedCount) ? expectedCount : undefined);
}

class SingleKeyVersions implements Versions {
  #version: StoredVersion | undefined;

  constructor(
    private readonly key: Uint8Array,
    version: StoredVersion | undefined,
  ) {
    this.#version = version;
  }

  /**
   * The key at which another reader would continue: the first possible key after the single key of the range.
   */
  get nextKey(): Uint8Array {
    return successorOf(this.key);
  }

  next(): StoredVersion | undefined {
    const version = this.#version;
    this.#version = undefined;
    return version;
  }

  countRemaining(): KeyCount {
    const count = this.next() === undefined ? 0 : 1;
    return { count, read: count, next: undefined };
  }

  close(): void {}
}
