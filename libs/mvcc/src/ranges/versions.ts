import { compareBytes, copyBytes, successorOf } from "@quorate/base";
import {
  historyAfterPrefix,
  historyKey,
  historyKeyOfPrefix,
  historyPrefix,
  modRevisionOfHistoryKey,
  prefixOfHistoryKey,
  userKeyOfPrefix,
} from "../rows/history-row";
import { isBefore, upperBound } from "../model/key-range";
import { modRevisionOfLatest } from "../rows/latest-row";
import { decodeHistoryVersion, decodeLatestVersion } from "../rows/stored-version";
import type { KeyRange, Revision, StoredVersion } from "../model/types";
import { VersionRows, type VersionRow } from "../rows/version-rows";
import type { CountOptions, ReadView, Row, RowIterator, KeyCount, ScanOptions } from "../model/view";
import type { RangeBudget } from "./range-budget";
import { hasSeparateValue } from "../migrations/separate-values";

/** The versions visible at one revision, in key order. Must be closed. */
export interface Versions {
  next(): StoredVersion | undefined;
  /**
   * Counts the versions that `next` hasn't returned. Nothing can be read afterwards.
   *
   * @param readMax Stops after about this many read versions. 1 or more.
   */
  countRemaining(readMax?: number): KeyCount;
  /** The key from which another reader can continue. */
  readonly nextKey: Uint8Array;
  /**
   * True if `next` has ended early, because skipping keys without a visible version has used up the budget.
   */
  readonly isTruncated?: boolean;
  close(): void;
}

/**
 * How many rows are counted on the open iterator. For more, a new keys-only iterator is faster, but it takes
 * tens of microseconds to open.
 */
const COUNT_WITH_VALUES_MAX = 64;
/** How many rows that a range has already read may be read again for its count. */
const RECOUNTED_MAX = 384;
/** Rows of one key that are skipped one by one. A seek, which follows then, costs about as much. */
const STEPS_BEFORE_SEEK = 8;

/** The current version of a key. */
export function currentVersion(view: ReadView, key: Uint8Array): StoredVersion | undefined {
  const row = view.get("latest", key);
  return row === undefined ? undefined : decodeLatestVersion(key, copyBytes(row));
}

/** Returns the version of a key that was visible at `revision`. */
export function versionAt(view: ReadView, key: Uint8Array, revision: Revision): StoredVersion | undefined {
  const latest = view.get("latest", key);
  if (latest !== undefined && modRevisionOfLatest(latest) <= revision)
    return decodeLatestVersion(key, copyBytes(latest));
  using rows = new VersionRows(view, historyKey(key, revision), historyAfterPrefix(historyPrefix(key)), {
    expect: 1,
  });
  const row = rows.next();
  if (row === undefined || row.superseding <= revision) return undefined;
  return decodeHistoryVersion(key, modRevisionOfHistoryKey(row.key), row.value);
}

/** The versions in `latest`, read in one scan. */
export class CurrentVersions implements Versions {
  readonly #view: ReadView;
  readonly #start: Uint8Array;
  readonly #to: Uint8Array | undefined;
  readonly #options: ScanOptions;
  /** The number of rows that were read, and the last of them. */
  #rowsRead = 0;
  #last: Row | undefined;
  #rows: RowIterator | undefined;

  /** @param expect Maximum number of versions that the caller will read, if known. */
  constructor(view: ReadView, range: KeyRange, expect?: number) {
    this.#view = view;
    this.#start = range.key;
    this.#to = upperBound(range);
    this.#options = expect === undefined ? {} : { expect };
  }

  next(): StoredVersion | undefined {
    this.#rows ??= this.#view.scan("latest", this.#start, this.#to, this.#options);
    const row = this.#rows.next();
    if (row === undefined) return undefined;
    this.#consume(row);
    return row.keyValue ?? decodeLatestVersion(row.key, row.value);
  }

  countRemaining(readMax = Number.POSITIVE_INFINITY): KeyCount {
    let count = 0;
    if (this.#rows !== undefined) {
      const withValuesMax = Math.min(readMax, COUNT_WITH_VALUES_MAX);
      for (; count < withValuesMax; count += 1) {
        if (!this.#consume(this.#rows.next())) return { count, read: count, next: undefined };
      }
      if (count === readMax) return { count, read: count, next: this.nextKey };
      this.close();
    }
    const options = { readMax: readMax - count };
    const remainder = this.#countInView(options) ?? this.#countByScan(options.readMax);
    return { ...remainder, count: count + remainder.count, read: count + remainder.read };
  }

  /**
   * Counts with the view's cached counts. A count that begins at a new key must read the keys near it. The
   * first keys of a range may be requested again and again while they change, as in a queue, but the start of
   * the range stays the same. So the count begins at that start, and not at the last key that was read.
   */
  #countInView(options: CountOptions): KeyCount | undefined {
    if (this.#rowsRead > 0 && this.#rowsRead <= RECOUNTED_MAX) {
      const fromStart = this.#view.countKeys?.(this.#start, this.#to, options);
      if (fromStart === undefined) return undefined;
      if (isBefore(this.nextKey, fromStart.next))
        return { ...fromStart, count: fromStart.count - this.#rowsRead };
    }
    return this.#view.countKeys?.(this.nextKey, this.#to, options);
  }

  #countByScan(max: number): KeyCount {
    this.#rows = this.#view.scan("latest", this.nextKey, this.#to, { keysOnly: true });
    for (let count = 0; count < max; count += 1) {
      if (!this.#consume(this.#rows.next())) return { count, read: count, next: undefined };
    }
    return { count: max, read: max, next: this.nextKey };
  }

  get nextKey(): Uint8Array {
    return this.#last === undefined ? this.#start : successorOf(this.#last.key);
  }

  #consume(row: Row | undefined): boolean {
    if (row === undefined) return false;
    this.#last = row;
    this.#rowsRead += 1;
    return true;
  }

  close(): void {
    this.#rows?.[Symbol.dispose]();
    this.#rows = undefined;
  }
}

/**
 * The versions visible at a past revision, merged from `latest` and `history`.
 *
 * At any uncompacted revision a key has at most one visible version, in exactly one of the two columns.
 * `latest` is opened first: a version that is superseded in between then shows in the later view of
 * `history`. So the applier needn't be locked.
 */
export class PastVersions implements Versions {
  readonly #view: ReadView;
  readonly #revision: Revision;
  readonly #end: Uint8Array | undefined;
  readonly #latest: RowIterator;
  readonly #history: VersionRows;
  #latestRow: Row | undefined;
  #historyRow: VersionRow | undefined;
  /** The user key of `#historyRow`. */
  #pastKey: Uint8Array | undefined;
  readonly #first: Uint8Array;
  #last: Pick<Row, "key"> | undefined;
  isTruncated = false;

  /**
   * @param budget Is charged for each skipped key that has no visible version. A prefix such as a queue may
   *   have any number of them.
   */
  constructor(
    view: ReadView,
    range: KeyRange,
    revision: Revision,
    private readonly budget?: RangeBudget,
  ) {
    const end = upperBound(range);
    this.#view = view;
    this.#revision = revision;
    this.#end = end;
    this.#first = range.key;
    this.#latest = view.scan("latest", range.key, end);
    this.#history = new VersionRows(
      view,
      historyPrefix(range.key),
      end === undefined ? undefined : historyPrefix(end),
    );
    this.#latestRow = this.#latest.next();
    this.#historyRow = this.#history.next();
    this.#pastKey = userKeyOf(this.#historyRow);
  }

  next(): StoredVersion | undefined {
    while (!this.isTruncated) {
      const latest = this.#latestRow;
      const pastKey = this.#pastKey;
      if (latest === undefined && pastKey === undefined) return undefined;
      let order: number;
      if (latest === undefined) order = 1;
      else if (pastKey === undefined) order = -1;
      else order = compareBytes(latest.key, pastKey);
      const current = order <= 0 ? this.#takeLatest(latest!) : undefined;
      const old = order >= 0 ? this.#skipHistoryOfKey(current === undefined) : undefined;
      const version =
        current ?? (old && decodeHistoryVersion(pastKey!, modRevisionOfHistoryKey(old.key), old.value));
      if (version !== undefined) {
        this.#last = version;
        return version;
      }
      if (this.budget === undefined) continue;
      this.#last = order <= 0 ? latest : { key: pastKey! };
      this.budget.rows -= 1;
      this.isTruncated = this.budget.rows <= 0;
    }
    return undefined;
  }

  countRemaining(readMax = Number.POSITIVE_INFINITY): KeyCount {
    const counted = this.#view.countKeys?.(this.nextKey, this.#end, { revision: this.#revision, readMax });
    if (counted !== undefined) return counted;
    for (let count = 0; count < readMax; count += 1) {
      if (this.next() === undefined)
        return { count, read: count, next: this.isTruncated ? this.nextKey : undefined };
    }
    return { count: readMax, read: readMax, next: this.nextKey };
  }

  get nextKey(): Uint8Array {
    return this.#last === undefined ? this.#first : successorOf(this.#last.key);
  }

  close(): void {
    this.#latest[Symbol.dispose]();
    this.#history[Symbol.dispose]();
  }

  /**
   * Advances past a row of `latest`.
   *
   * @returns Its version, if that was visible at the revision.
   */
  #takeLatest(row: Row): StoredVersion | undefined {
    this.#latestRow = this.#latest.next();
    // A separate value is only in `history`.
    const version =
      row.keyValue ?? (hasSeparateValue(row.value) ? undefined : decodeLatestVersion(row.key, row.value));
    return version !== undefined && version.modRevision <= this.#revision ? version : undefined;
  }

  /**
   * Skips all `history` rows of the current key. If `needsVersion` is true, returns the row that was visible
   * at the revision.
   */
  #skipHistoryOfKey(needsVersion: boolean): VersionRow | undefined {
    const prefix = prefixOfHistoryKey(this.#historyRow!.key);
    let visibleRow: VersionRow | undefined;
    if (needsVersion) {
      // Rows are sorted newest first. So this is the newest version at or before the revision, unless it had
      // already been superseded.
      const candidate = this.#advance(
        prefix,
        (row) => modRevisionOfHistoryKey(row.key) <= this.#revision,
        () => historyKeyOfPrefix(prefix, this.#revision),
      );
      if (candidate !== undefined && candidate.superseding > this.#revision) visibleRow = candidate;
    }
    this.#advance(prefix, matchNothing, () => historyAfterPrefix(prefix));
    this.#pastKey = userKeyOf(this.#historyRow);
    return visibleRow;
  }

  /**
   * Advances to the first row of the key, from the current one on, for which `isMatch` is true. Returns
   * `undefined` if there is none.
   */
  #advance(
    prefix: Uint8Array,
    isMatch: (row: Row) => boolean,
    seekTarget: () => Uint8Array,
  ): VersionRow | undefined {
    for (let steps = 0; ; steps += 1) {
      const row = this.#historyRow;
      if (row === undefined || !hasPrefix(row.key, prefix)) return undefined;
      if (isMatch(row)) return row;
      if (steps === STEPS_BEFORE_SEEK) this.#history.seek(seekTarget());
      this.#historyRow = this.#history.next();
    }
  }
}

const matchNothing = (): boolean => false;

function userKeyOf(row: Row | undefined): Uint8Array | undefined {
  return row && userKeyOfPrefix(prefixOfHistoryKey(row.key));
}

function hasPrefix(rowKey: Uint8Array, prefix: Uint8Array): boolean {
  return rowKey.length === prefix.length + 8 && compareBytes(rowKey.subarray(0, prefix.length), prefix) === 0;
}
