import { invariant } from "@quorate/base";
import type { MvccError, RangeTooLargeError } from "../model/errors";
import { openVersions } from "./open-versions";
import { isSpent, type RangeBudget } from "./range-budget";
import { toResponseKeyValues, needsNoValues, matchesFilters, sizeInResponse } from "./range-rows";
import { limitsBeforeSorting, sortComparator, type Comparator } from "./sorting";
import type { KeyValue, RangeRequest, RangeResponse, Revision, StoredVersion } from "../model/types";
import type { ReadView } from "../model/view";
import { detachedCopy, withoutValue } from "../rows/stored-version";

/** Limits the response to a range that is not in key order, because it must be in memory as a whole. */
export const SORTED_BYTES_MAX = 32 * 1024 * 1024;
/** How often compactions may restart a read that runs in steps. After that, it is read in one step. */
export const RESTARTS_MAX = 2;

export type SortedRangeResult =
  { readonly response: RangeResponse } | { readonly error: MvccError | RangeTooLargeError };

export interface SortedRangeSource {
  readonly view: ReadView;
  /** Returns the revisions of the view, which may rise between two steps. */
  readonly revisions: () => { readonly revision: Revision; readonly compactRevision: Revision };
  /** Maximum size of the response. Default {@link SORTED_BYTES_MAX}. */
  readonly bytesMax?: number;
}

/**
 * Reads a range that is not in key order, in steps, between which the store may change. All steps read at the
 * revision of the first one. It chooses the versions by their keys and revisions, and then reads only the
 * values that it returns.
 */
export class SortedRange implements Disposable {
  #steps = this.#run();
  #budget: RangeBudget = { bytes: 0, rows: 0 };
  /** The revision that the steps read. */
  #readRevision = Number.POSITIVE_INFINITY;
  #restarts = 0;

  constructor(
    private readonly request: RangeRequest,
    private readonly source: SortedRangeSource,
  ) {}

  /**
   * Reads as much as the budget allows.
   *
   * @returns `undefined` until everything is read.
   */
  step(budget: RangeBudget): SortedRangeResult | undefined {
    const { compactRevision } = this.source.revisions();
    if (this.request.revision > 0 && this.request.revision < compactRevision)
      return { error: { code: "compacted", requested: this.request.revision, compacted: compactRevision } };
    if (compactRevision > this.#readRevision) {
      this.#steps = this.#run();
      this.#restarts += 1;
    }
    this.#budget = this.#restarts > RESTARTS_MAX ? { bytes: Infinity, rows: Infinity } : budget;
    const { done, value } = this.#steps.next();
    return done === true ? value : undefined;
  }

  [Symbol.dispose](): void {
    this.#steps[Symbol.dispose]();
  }

  *#run(): Generator<void, SortedRangeResult, void> {
    const { request } = this;
    const { view, revisions, bytesMax = SORTED_BYTES_MAX } = this.source;
    const { revision } = revisions();
    const readRevision = request.revision > 0 ? request.revision : revision;
    this.#readRevision = readRevision;
    const selection = new TopVersions(request);
    for (let key: Uint8Array | undefined = request.key; key !== undefined;) {
      while (isSpent(this.#budget)) yield;
      key = this.#select(selection, key, readRevision, bytesMax);
      if (selection.exceeds(bytesMax)) return { error: { code: "range-too-large", bytesMax } };
    }
    const versions = selection.sorted();
    const kvs: KeyValue[] = [];
    while (kvs.length < versions.length) {
      if (kvs.length > 0) while (this.#budget.bytes <= 0) yield;
      let end = kvs.length;
      do this.#budget.bytes -= sizeInResponse(versions[end++]!, request.keysOnly);
      while (end < versions.length && this.#budget.bytes > 0);
      for (const kv of toResponseKeyValues(view, request, versions.slice(kvs.length, end))) kvs.push(kv);
    }
    return { response: { revision, kvs, more: selection.hasMore, count: selection.count } };
  }

  /**
   * Adds the versions from `key` on to the selection, as far as the budget allows. No scan stays open between
   * two steps.
   *
   * @returns The key at which the rest of the range begins, if there is one.
   */
  #select(
    selection: TopVersions,
    key: Uint8Array,
    revision: Revision,
    bytesMax: number,
  ): Uint8Array | undefined {
    const { view, revisions } = this.source;
    const keys = { key, rangeEnd: this.request.rangeEnd };
    const readsValues = this.request.sortTarget === "value";
    const versions = openVersions(view, keys, revision, revisions().revision, readsValues, this.#budget);
    let isFirst = true;
    try {
      for (let version = versions.next(); version !== undefined; version = versions.next()) {
        if (!isFirst && (isSpent(this.#budget) || selection.exceeds(bytesMax))) return version.key;
        isFirst = false;
        this.#budget.rows -= 1;
        this.#budget.bytes -= sizeInResponse(version, !readsValues);
        selection.add(version);
      }
      return versions.isTruncated === true ? versions.nextKey : undefined;
    } finally {
      versions.close();
    }
  }
}

/**
 * A top-k selection: the first versions in the sort order of a request. It retains only about as many as the
 * limit allows.
 */
class TopVersions {
  /** The number of all versions, including those that the filters exclude. */
  count = 0;
  #matchCount = 0;
  readonly #compare: Comparator;
  readonly #limitsBeforeSorting: boolean;
  readonly #candidates: StoredVersion[] = [];
  /** The bytes that the candidates will take with their values. */
  #candidateBytes = 0;
  /** The last version within the limit, once the limit is reached. */
  #cutoff: StoredVersion | undefined;

  constructor(private readonly request: RangeRequest) {
    const compare = sortComparator(request);
    invariant(compare !== undefined, "a range in key order is not sorted");
    this.#compare = compare;
    this.#limitsBeforeSorting = limitsBeforeSorting(request);
  }

  get hasMore(): boolean {
    return this.request.limit > 0 && this.#matchCount > this.request.limit;
  }

  /** Adds a version. Versions must come in key order. */
  add(version: StoredVersion): void {
    const { request } = this;
    const { limit } = request;
    this.count += 1;
    if (!matchesFilters(request, version)) return;
    this.#matchCount += 1;
    if (limit > 0 && this.#limitsBeforeSorting && this.#matchCount > limit + 1) return;
    // A version that equals the cutoff is later in key order, so it is beyond the limit too.
    if (this.#cutoff !== undefined && this.#compare(version, this.#cutoff) >= 0) return;
    const candidate = needsNoValues(request) ? withoutValue(version) : version;
    this.#candidates.push(detachedCopy(candidate));
    this.#candidateBytes += sizeInResponse(candidate, false);
    if (limit > 0 && !this.#limitsBeforeSorting && this.#candidates.length >= 2 * limit) this.#sortAndTrim();
  }

  exceeds(bytesMax: number): boolean {
    if (this.#candidateBytes > bytesMax) this.#sortAndTrim();
    return this.#candidateBytes > bytesMax;
  }

  sorted(): readonly StoredVersion[] {
    const { limit } = this.request;
    this.#candidates.sort(this.#compare);
    return limit > 0 ? this.#candidates.slice(0, limit) : this.#candidates;
  }

  /** Drops the versions beyond the limit. The sort is stable, so equal ones stay in key order. */
  #sortAndTrim(): void {
    const { limit } = this.request;
    this.#candidates.sort(this.#compare);
    if (limit <= 0 || this.#limitsBeforeSorting || this.#candidates.length < limit) return;
    this.#candidates.length = limit;
    this.#cutoff = this.#candidates[limit - 1];
    this.#candidateBytes = this.#candidates.reduce((sum, version) => sum + sizeInResponse(version, false), 0);
  }
}
