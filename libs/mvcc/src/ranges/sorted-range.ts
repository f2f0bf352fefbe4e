import { invariant } from "@quorate/base";
import type { RangeTooLargeError } from "../model/errors";
import { openVersions } from "./open-versions";
import { isSpent, type RangeBudget } from "./range-budget";
import { bytesOf, needsNoValues, passes, withoutValue } from "./range-rows";
import { isLimitedFirst, sortingOf, type Comparator } from "./sorting";
import type { KeyValue, RangeRequest, RangeResponse, Revision } from "../model/types";
import { historyPrefix } from "../rows/history-row";
import type { Versions } from "./versions";
import type { ReadView } from "../model/view";
import { FixedValuesView } from "../rows/fixed-values-view";

/** Limits the answer to a range that is not in key order, because it must be in memory as a whole. */
export const SORTED_BYTES_MAX = 32 * 1024 * 1024;

export type SortedRangeResult = { readonly response: RangeResponse } | { readonly error: RangeTooLargeError };

export interface SortedRangeSource {
  /** Its scans must keep showing the state at the time when they were opened. */
  readonly view: ReadView;
  /** The range is read in one step, so the state can't change meanwhile. */
  readonly isReadAtOnce?: boolean;
  /** The newest revision in the view, and the revision of the response. */
  readonly current: Revision;
  /** Maximum size of the answer. Default {@link SORTED_BYTES_MAX}. */
  readonly bytesMax?: number;
}

/**
 * Reads a range that is not in key order, in several steps. All rows must be read, but only as many are kept as the limit allows.
 */
export class SortedRange implements Disposable {
  readonly #request: RangeRequest;
  readonly #current: Revision;
  readonly #bytesMax: number;
  readonly #compare: Comparator;
  readonly #isLimitedFirst: boolean;
  readonly #versions: Versions<KeyValue>;
  readonly #fixed: FixedValuesView | undefined;
  /** Read in advance, so that the scan is opened in the constructor. */
  #next: KeyValue | undefined;
  #kept: KeyValue[] = [];
  #keptBytes = 0;
  /** The last key-value within the limit, once the limit is reached. */
  #last: KeyValue | undefined;
  #count = 0;
  #passed = 0;

  constructor(request: RangeRequest, source: SortedRangeSource) {
    const { current, bytesMax = SORTED_BYTES_MAX, isReadAtOnce = false } = source;
    const compare = sortingOf(request);
    invariant(compare !== undefined, "a range in key order is not sorted");
    this.#request = request;
    this.#current = current;
    this.#bytesMax = bytesMax;
    this.#compare = compare;
    this.#isLimitedFirst = isLimitedFirst(request);
    this.#fixed = isReadAtOnce ? undefined : new FixedValuesView(source.view, historyPrefix(request.key));
    const view = this.#fixed ?? source.view;
    const at = request.revision > 0 ? request.revision : current;
    this.#versions = openVersions(view, request, at, current, undefined, !needsNoValues(request));
    this.#next = this.#versions.next();
  }

  /** Reads as much as the budget allows. @returns `undefined` until everything is read. */
  step(budget: RangeBudget): SortedRangeResult | undefined {
    for (; this.#next !== undefined; this.#next = this.#versions.next()) {
      if (isSpent(budget)) return undefined;
      budget.rows -= 1;
      budget.bytes -= bytesOf(this.#next);
      this.#count += 1;
      if (passes(this.#request, this.#next)) this.#take(this.#next);
      if (this.#keptBytes <= this.#bytesMax) continue;
      this.#sort();
      if (this.#keptBytes > this.#bytesMax) {
        return { error: { code: "range-too-large", bytesMax: this.#bytesMax } };
      }
    }
    return { response: this.#response() };
  }

  [Symbol.dispose](): void {
    this.#versions.close();
    this.#fixed?.[Symbol.dispose]();
  }

  #take(found: KeyValue): void {
    const { limit } = this.#request;
    this.#passed += 1;
    if (limit > 0 && this.#isLimitedFirst && this.#passed > limit + 1) return;
    // An equal one is later in key order, so it is beyond the limit too.
    if (this.#last !== undefined && this.#compare(found, this.#last) >= 0) return;
    const kept = needsNoValues(this.#request) ? withoutValue(found) : found;
    this.#kept.push(kept);
    this.#keptBytes += bytesOf(kept);
    if (limit > 0 && !this.#isLimitedFirst && this.#kept.length >= 2 * limit) this.#sort();
  }

  /** Drops key-values beyond the limit. The sort is stable, so equal ones stay in key order. */
  #sort(): void {
    const { limit } = this.#request;
    this.#kept.sort(this.#compare);
    if (limit <= 0 || this.#isLimitedFirst || this.#kept.length < limit) return;
    this.#kept.length = limit;
    this.#last = this.#kept[limit - 1];
    this.#keptBytes = this.#kept.reduce((sum, kv) => sum + bytesOf(kv), 0);
  }

  #response(): RangeResponse {
    const { limit } = this.#request;
    this.#kept.sort(this.#compare);
    return {
      revision: this.#current,
      kvs: bareIfAsked(this.#request, limit > 0 ? this.#kept.slice(0, limit) : this.#kept),
      more: limit > 0 && this.#passed > limit,
      count: this.#count,
    };
  }
}

/** For keys-only requests sorted by value: the values were needed for sorting only. */
export function bareIfAsked(request: RangeRequest, kvs: readonly KeyValue[]): readonly KeyValue[] {
  return request.keysOnly && request.sortTarget === "value" ? kvs.map(withoutValue) : kvs;
}
