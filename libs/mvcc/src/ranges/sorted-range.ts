import { invariant } from "@quorate/base";
import type { MvccError, RangeTooLargeError } from "../model/errors";
import { openVersions } from "./open-versions";
import { isSpent, type RangeBudget } from "./range-budget";
import { toResponseKeyValues, needsNoValues, matchesFilters, sizeInResponse } from "./range-rows";
import { limitsBeforeSorting, sortComparator, type Comparator } from "./sorting";
import type { KeyValue, RangeRequest, RangeResponse, Revision, StoredVersion } from "../model/types";
import type { ReadView } from "../model/view";
import { detachedCopy, withoutValue } from "../rows/stored-version";

/**
 * The maximum size of the response to a range request that isn't in key order. Such a response must be in
 * memory as a whole to be sorted.
 */
export const SORTED_BYTES_MAX = 32 * 1024 * 1024;
/**
 * How many times a compaction may force a stepwise read to restart. After that many restarts, the range is
 * read in a single step.
 */
export const RESTARTS_MAX = 2;

export type SortedRangeResult =
  { readonly response: RangeResponse } | { readonly error: MvccError | RangeTooLargeError };

export interface SortedRangeSource {
  readonly view: ReadView;
  /** Returns the view's current revision and compact revision. Both may rise between two steps. */
  readonly revisions: () => { readonly revision: Revision; readonly compactRevision: Revision };
  /** Maximum size of the response. Default {@link SORTED_BYTES_MAX}. */
  readonly bytesMax?: number;
}

/**
 * Reads a range whose sort order isn't key order. The read runs in steps, and the store may change between
 * them. All steps read at the revision of the first step. The class first selects the versions to return, and
 * then reads only their values.
 */
export class SortedRange implements Disposable {
  #readGenerator = this.#readInSteps();
  #budget: RangeBudget = { bytes: 0, rows: 0 };
  /** The revision that the steps read. */
  #readRevision = Number.POSITIVE_INFINITY;
  #restartCount = 0;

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
      this.#readGenerator = this.#readInSteps();
      this.#restartCount += 1;
    }
    this.#budget = this.#restartCount > RESTARTS_MAX ? { bytes: Infinity, rows: Infinity } : budget;
    const { done, value } = this.#readGenerator.next();
    return done === true ? value : undefined;
  }

  [Symbol.dispose](): void {
    this.#readGenerator[Symbol.dispose]();
  }

  *#readInSteps(): Generator<void, SortedRangeResult, void> {
    const { request } = this;
    const { view, revisions, bytesMax = SORTED_BYTES_MAX } = this.source;
    const { revision } = revisions();
    const readRevision = request.revision > 0 ? request.revision : revision;
    this.#readRevision = readRevision;
    const selection = new TopVersions(request);
    // `key` is where the next step continues the scan. It is `undefined` once the whole range has been read.
    for (let key: Uint8Array | undefined = request.key; key !== undefined;) {
      while (isSpent(this.#budget)) yield;
      key = this.#addToSelection(selection, key, readRevision, bytesMax);
      if (selection.exceeds(bytesMax)) return { error: { code: "range-too-large", bytesMax } };
    }
    const versions = selection.sorted();
    const kvs: KeyValue[] = [];
    while (kvs.length < versions.length) {
      if (kvs.length > 0) while (this.#budget.bytes <= 0) yield;
      let endIndex = kvs.length;
      do this.#budget.bytes -= sizeInResponse(versions[endIndex++]!, request.keysOnly);
      while (endIndex < versions.length && this.#budget.bytes > 0);
      for (const kv of toResponseKeyValues(view, request, versions.slice(kvs.length, endIndex))) kvs.push(kv);
    }
    return { response: { revision, kvs, more: selection.hasMore, count: selection.count } };
  }

  /**
   * Adds the versions from `key` on to the selection, as far as the budget allows. No scan stays open between
   * two steps.
   *
   * @returns The key at which the rest of the range begins, if there is one.
   */
  #addToSelection(
    selection: TopVersions,
    key: Uint8Array,
    revision: Revision,
    bytesMax: number,
  ): Uint8Array | undefined {
    const { view, revisions } = this.source;
    const keyRange = { key, rangeEnd: this.request.rangeEnd };
    const readsValues = this.request.sortTarget === "value";
    const versions = openVersions(view, keyRange, revision, revisions().revision, readsValues, this.#budget);
    let isFirstVersion = true;
    try {
      for (let version = versions.next(); version !== undefined; version = versions.next()) {
        if (!isFirstVersion && (isSpent(this.#budget) || selection.exceeds(bytesMax))) return version.key;
        isFirstVersion = false;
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
 * A top-k selection of the first versions in a request's sort order. It keeps at most about twice as many
 * versions as the request's limit.
 */
class TopVersions {
  /** The number of all versions, including those that the filters exclude. */
  count = 0;
  #matchCount = 0;
  readonly #compare: Comparator;
  /** True if the request's limit is applied in key order, before sorting. */
  readonly #limitsBeforeSorting: boolean;
  readonly #candidates: StoredVersion[] = [];
  /** The bytes that the candidates will take with their values. */
  #candidateBytes = 0;
  /**
   * The last version that is still within the request's limit. It is set once there are enough candidates to
   * reach the limit. Versions that sort after it are dropped.
   */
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
    // A version that sorts equal to `#cutoff` is dropped too. Ties are ordered by key, and this version's key
    // is the later one.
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
