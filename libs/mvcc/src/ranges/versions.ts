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

/** An iterator over the versions that are visible at one revision, in key order. It must be closed. */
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
   * True if `next` has stopped before the end of the range. That happens if it uses up the read budget while
   * it skips keys that have no visible version.
   */
  readonly isTruncated?: boolean;
  close(): void;
}

/**
 * The maximum number of rows that are counted with the already open iterator, which also reads values. For
 * more rows, a new keys-only iterator is faster, although it takes tens of microseconds to open.
 */
const COUNT_WITH_VALUES_MAX = 64;
/**
 * If a range request has read at most this many rows, its count starts again at the beginning of the range,
 * where cached counts are likely to exist.
 */
const RECOUNTED_ROWS_MAX = 384;
/**
 * How many `history` rows of one key are skipped one by one before the scan seeks past the rest. A seek costs
 * about as much as this many steps.
 */
const STEPS_BEFORE_SEEK = 8;

/** The current version of a key. */
export function currentVersion(view: ReadView, key: Uint8Array): StoredVersion | undefined {
  const row = view.get("latest", key);
  return row === undefined ? undefined : decodeLatestVersion(key, copyBytes(row));
}

/** Returns the version of a key that was visible at `revision`. */
export function versionAt(view: ReadView, key: Uint8Array, revision: Revision): StoredVersion | undefined {
  const latestRow = view.get("latest", key);
  if (latestRow !== undefined && modRevisionOfLatest(latestRow) <= revision)
    return decodeLatestVersion(key, copyBytes(latestRow));
  using rows = new VersionRows(view, historyKey(key, revision), historyAfterPrefix(historyPrefix(key)), {
    expect: 1,
  });
  const row = rows.next();
  if (row === undefined || row.superseding <= revision) return undefined;
  return decodeHistoryVersion(key, modRevisionOfHistoryKey(row.key), row.value);
}

/** An iterator over the current versions of a range. It reads them from the `latest` column in one scan. */
export class CurrentVersions implements Versions {
  readonly #view: ReadView;
  readonly #start: Uint8Array;
  readonly #to: Uint8Array | undefined;
  readonly #options: ScanOptions;
  /** The number of rows that were read so far. */
  #rowsRead = 0;
  #lastRow: Row | undefined;
  #rows: RowIterator | undefined;

  /** @param expectedCount Maximum number of versions that the caller will read, if known. */
  constructor(view: ReadView, range: KeyRange, expectedCount?: number) {
    this.#view = view;
    this.#start = range.key;
    this.#to = upperBound(range);
    this.#options = expectedCount === undefined ? {} : { expect: expectedCount };
  }

  next(): StoredVersion | undefined {
    this.#rows ??= this.#view.scan("latest", this.#start, this.#to, this.#options);
    const row = this.#rows.next();
    if (row === undefined) return undefined;
    this.#recordRowRead(row);
    return row.keyValue ?? decodeLatestVersion(row.key, row.value);
  }

  countRemaining(readMax = Number.POSITIVE_INFINITY): KeyCount {
    let count = 0;
    if (this.#rows !== undefined) {
      const withValuesMax = Math.min(readMax, COUNT_WITH_VALUES_MAX);
      for (; count < withValuesMax; count += 1) {
        if (!this.#recordRowRead(this.#rows.next())) return { count, read: count, next: undefined };
      }
      if (count === readMax) return { count, read: count, next: this.nextKey };
      this.close();
    }
    const options = { readMax: readMax - count };
    const remainder = this.#countWithCachedCounts(options) ?? this.#countByScan(options.readMax);
    return { ...remainder, count: count + remainder.count, read: count + remainder.read };
  }

  /**
   * Counts the remaining keys with the key counts that the view caches for ranges.
   *
   * A count from a new start key must read the keys near that key. That is costly for a prefix that is used
   * as a queue: clients request its first keys again and again, and those keys keep changing. The start of
   * the range stays the same, however. So if only a few rows were read, this method counts from the start of
   * the range, and subtracts those rows.
   */
  #countWithCachedCounts(options: CountOptions): KeyCount | undefined {
    if (this.#rowsRead > 0 && this.#rowsRead <= RECOUNTED_ROWS_MAX) {
      const countFromStart = this.#view.countKeys?.(this.#start, this.#to, options);
      if (countFromStart === undefined) return undefined;
      if (isBefore(this.nextKey, countFromStart.next))
        return { ...countFromStart, count: countFromStart.count - this.#rowsRead };
    }
    return this.#view.countKeys?.(this.nextKey, this.#to, options);
  }

  #countByScan(readMax: number): KeyCount {
    this.#rows = this.#view.scan("latest", this.nextKey, this.#to, { keysOnly: true });
    for (let count = 0; count < readMax; count += 1) {
      if (!this.#recordRowRead(this.#rows.next())) return { count, read: count, next: undefined };
    }
    return { count: readMax, read: readMax, next: this.nextKey };
  }

  get nextKey(): Uint8Array {
    return this.#lastRow === undefined ? this.#start : successorOf(this.#lastRow.key);
  }

  #recordRowRead(row: Row | undefined): boolean {
    if (row === undefined) return false;
    this.#lastRow = row;
    this.#rowsRead += 1;
    return true;
  }

  close(): void {
    this.#rows?.[Symbol.dispose]();
    this.#rows = undefined;
  }
}

/**
 * An iterator over the versions that were visible at a past revision, merged from the columns `latest` and
 * `history`.
 *
 * At any uncompacted revision a key has at most one visible version, in exactly one of the two columns. The
 * scan of `latest` is opened first. If a version is superseded between the two opens, the later scan of
 * `history` has it. So the applier needn't be locked.
 */
export class PastVersions implements Versions {
  readonly #view: ReadView;
  readonly #revision: Revision;
  readonly #end: Uint8Array | undefined;
  readonly #latestRows: RowIterator;
  readonly #historyRows: VersionRows;
  #latestRow: Row | undefined;
  #historyRow: VersionRow | undefined;
  /** The user key of `#historyRow`. */
  #historyUserKey: Uint8Array | undefined;
  readonly #startKey: Uint8Array;
  #lastVisitedRow: Pick<Row, "key"> | undefined;
  isTruncated = false;

  /**
   * @param budget The read budget, which is charged for each skipped key that has no visible version. A
   *   prefix that is used as a queue may have any number of such deleted keys.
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
    this.#startKey = range.key;
    this.#latestRows = view.scan("latest", range.key, end);
    this.#historyRows = new VersionRows(
      view,
      historyPrefix(range.key),
      end === undefined ? undefined : historyPrefix(end),
    );
    this.#latestRow = this.#latestRows.next();
    this.#historyRow = this.#historyRows.next();
    this.#historyUserKey = userKeyOf(this.#historyRow);
  }

  next(): StoredVersion | undefined {
    while (!this.isTruncated) {
      const latestRow = this.#latestRow;
      const historyUserKey = this.#historyUserKey;
      if (latestRow === undefined && historyUserKey === undefined) return undefined;
      let comparison: number;
      if (latestRow === undefined) comparison = 1;
      else if (historyUserKey === undefined) comparison = -1;
      else comparison = compareBytes(latestRow.key, historyUserKey);
      const visibleLatestVersion = comparison <= 0 ? this.#takeLatest(latestRow!) : undefined;
      const visibleHistoryRow =
        comparison >= 0 ? this.#skipHistoryOfKey(visibleLatestVersion === undefined) : undefined;
      const version =
        visibleLatestVersion ??
        (visibleHistoryRow &&
          decodeHistoryVersion(
            historyUserKey!,
            modRevisionOfHistoryKey(visibleHistoryRow.key),
            visibleHistoryRow.value,
          ));
      if (version !== undefined) {
        this.#lastVisitedRow = version;
        return version;
      }
      if (this.budget === undefined) continue;
      this.#lastVisitedRow = comparison <= 0 ? latestRow : { key: historyUserKey! };
      this.budget.rows -= 1;
      this.isTruncated = this.budget.rows <= 0;
    }
    return undefined;
  }

  countRemaining(readMax = Number.POSITIVE_INFINITY): KeyCount {
    const keyCount = this.#view.countKeys?.(this.nextKey, this.#end, { revision: this.#revision, readMax });
    if (keyCount !== undefined) return keyCount;
    for (let count = 0; count < readMax; count += 1) {
      if (this.next() === undefined)
        return { count, read: count, next: this.isTruncated ? this.nextKey : undefined };
    }
    return { count: readMax, read: readMax, next: this.nextKey };
  }

  get nextKey(): Uint8Array {
    return this.#lastVisitedRow === undefined ? this.#startKey : successorOf(this.#lastVisitedRow.key);
  }

  close(): void {
    this.#latestRows[Symbol.dispose]();
    this.#historyRows[Symbol.dispose]();
  }

  /**
   * Advances past a row of `latest`.
   *
   * @returns The row's version, if it was visible at the revision that is being read.
   */
  #takeLatest(row: Row): StoredVersion | undefined {
    this.#latestRow = this.#latestRows.next();
    // In state format 2, a large value is stored only in `history`, so its version is taken from there.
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
      // A key's rows are sorted newest first. So this finds the newest version at or before the revision.
      // That version was visible unless it had already been superseded by then.
      const candidate = this.#advanceToHistoryRow(
        prefix,
        (row) => modRevisionOfHistoryKey(row.key) <= this.#revision,
        () => historyKeyOfPrefix(prefix, this.#revision),
      );
      if (candidate !== undefined && candidate.superseding > this.#revision) visibleRow = candidate;
    }
    this.#advanceToHistoryRow(prefix, matchNothing, () => historyAfterPrefix(prefix));
    this.#historyUserKey = userKeyOf(this.#historyRow);
    return visibleRow;
  }

  /**
   * Advances through the `history` rows of one key, starting at the current row, until `isMatch` is true.
   * Returns that row, or `undefined` if no row of the key matches.
   */
  #advanceToHistoryRow(
    prefix: Uint8Array,
    isMatch: (row: Row) => boolean,
    seekTarget: () => Uint8Array,
  ): VersionRow | undefined {
    for (let steps = 0; ; steps += 1) {
      const row = this.#historyRow;
      if (row === undefined || !hasPrefix(row.key, prefix)) return undefined;
      if (isMatch(row)) return row;
      if (steps === STEPS_BEFORE_SEEK) this.#historyRows.seek(seekTarget());
      this.#historyRow = this.#historyRows.next();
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
