import { invariant } from "@quorate/base";
import { checkRangeOfTxn, type StoreRevisions } from "./checks";
import { evaluateOnVersion, evaluateOnMissingKey } from "./compare";
import type { MvccError } from "../model/errors";
import { isSingleKey } from "../model/key-range";
import { openVersions } from "../ranges/open-versions";
import { rangeSlice } from "../ranges/range";
import { isSpent, type RangeBudget } from "../ranges/range-budget";
import { versionBytes } from "../ranges/range-rows";
import { RESTARTS_MAX, SortedRange } from "../ranges/sorted-range";
import type {
  Compare,
  KeyValue,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  Revision,
  TxnRequest,
  TxnResponse,
} from "../model/types";
import { unreadResponse } from "../ranges/unread-range";
import type { ReadView } from "../model/view";

export interface ReadTxnSource {
  readonly view: ReadView;
  /** Returns the view's current revision and compact revision. Both may rise between two steps. */
  readonly revisions: () => StoreRevisions;
  /**
   * The size limit of the response. Once the limit is reached, the remaining ranges are deferred, to be read
   * while the response is sent.
   */
  readonly responseBytesMax: number;
}

export type ReadTxnResult = { readonly response: TxnResponse } | { readonly error: MvccError };

/** A computation that yields whenever the read budget of the current step is used up. */
type PausableWork<Result> = Generator<void, Result, void>;

/** Opening a range takes as long as reading this many rows. */
const SEEK_COST_IN_ROWS = 8;

/** True if a read-only transaction names a range of keys, so that it may read any number of rows. */
export function readsRanges({ compare, success, failure }: TxnRequest): boolean {
  return !compare.every(isSingleKey) || success.some(isMultiKeyRange) || failure.some(isMultiKeyRange);
}

function isMultiKeyRange(op: RequestOp): boolean {
  return op.kind === "range" && !isSingleKey(op.request);
}

/**
 * Runs a read-only transaction in steps. The store may change between steps, but all steps read at the
 * revision of the first step.
 */
export class ReadTxn implements Disposable {
  #readGenerator = this.#runInSteps();
  #budget: RangeBudget = { bytes: 0, rows: 0 };
  /** The oldest revision that the steps read. */
  #oldestRevision = Number.POSITIVE_INFINITY;
  #restartCount = 0;
  #responseBytes = 0;

  constructor(
    private readonly txn: TxnRequest,
    private readonly source: ReadTxnSource,
  ) {}

  /**
   * Reads as much as the budget allows.
   *
   * @returns `undefined` until everything is read.
   */
  step(budget: RangeBudget): ReadTxnResult | undefined {
    if (this.source.revisions().compactRevision > this.#oldestRevision) {
      this[Symbol.dispose]();
      this.#readGenerator = this.#runInSteps();
      this.#restartCount += 1;
    }
    this.#budget = this.#restartCount > RESTARTS_MAX ? { bytes: Infinity, rows: Infinity } : budget;
    const { done, value } = this.#readGenerator.next();
    return done === true ? value : undefined;
  }

  [Symbol.dispose](): void {
    this.#readGenerator[Symbol.dispose]();
  }

  *#runInSteps(): PausableWork<ReadTxnResult> {
    const { revision, compactRevision } = this.source.revisions();
    this.#oldestRevision = revision;
    this.#responseBytes = 0;
    let succeeded = true;
    for (const compare of this.txn.compare) succeeded &&= yield* this.#evaluateCompare(compare, revision);
    const requests: RangeRequest[] = [];
    for (const op of succeeded ? this.txn.success : this.txn.failure) {
      invariant(op.kind === "range", "a read-only transaction has only ranges");
      const error = checkRangeOfTxn(op.request, { revision, compactRevision });
      if (error !== undefined) return { error };
      requests.push(op.request.revision > 0 ? op.request : { ...op.request, revision });
    }
    for (const request of requests) this.#oldestRevision = Math.min(this.#oldestRevision, request.revision);
    // A compaction during the compares may have removed a revision that one of the ranges requests. In that
    // case, yield, so that the next `step` call restarts the transaction.
    if (this.source.revisions().compactRevision > this.#oldestRevision) yield;
    const responses: ResponseOp[] = [];
    for (const request of requests) {
      const response = (yield* this.#readRange(request)) ?? unreadResponse(request, revision);
      responses.push({ kind: "range", response: { ...response, revision } });
    }
    return { response: { revision, succeeded, responses } };
  }

  *#evaluateCompare(compare: Compare, revision: Revision): PausableWork<boolean> {
    const comparesValues = compare.target.kind === "value";
    let holdsForKeysSoFar: boolean | undefined;
    // No scan stays open between two steps.
    for (let { key } = compare; ;) {
      if (isSpent(this.#budget)) yield;
      const { view, revisions } = this.source;
      const versions = openVersions(
        view,
        { ...compare, key },
        revision,
        revisions().revision,
        comparesValues,
      );
      this.#budget.rows -= SEEK_COST_IN_ROWS;
      try {
        do {
          const kv = versions.next();
          this.#budget.rows -= 1;
          if (kv === undefined) return holdsForKeysSoFar ?? evaluateOnMissingKey(compare);
          if (comparesValues) this.#budget.bytes -= kv.value.length;
          holdsForKeysSoFar = evaluateOnVersion(compare, kv);
          if (!holdsForKeysSoFar || isSingleKey(compare)) return holdsForKeysSoFar;
        } while (!isSpent(this.#budget));
        key = versions.nextKey;
      } finally {
        versions.close();
      }
    }
  }

  /**
   * Reads one range in steps.
   *
   * @returns `undefined` if the range doesn't fit into the response.
   */
  *#readRange(request: RangeRequest): PausableWork<RangeResponse | undefined> {
    const { limit } = request;
    const kvs: KeyValue[] = [];
    let count = 0;
    let more = false;
    for (let key: Uint8Array | undefined = request.key; key !== undefined;) {
      if (this.#responseBytes >= this.source.responseBytesMax) return undefined;
      while (isSpent(this.#budget)) yield;
      // After the limit, one more key is read to set `more`. The remaining keys are only counted.
      const isProbingForMore = limit > 0 && kvs.length >= limit;
      const remainingRequest: RangeRequest = {
        ...request,
        key,
        limit: limit > 0 ? Math.max(1, limit - kvs.length) : limit,
        countOnly: request.countOnly || more,
      };
      const slice = rangeSlice(
        this.source.view,
        remainingRequest,
        this.source.revisions().revision,
        this.#budget,
      );
      if (slice === undefined || "error" in slice) return yield* this.#readSorted(request);
      this.#budget.rows -= SEEK_COST_IN_ROWS;
      const { response } = slice;
      count += response.count;
      more ||= response.more || (isProbingForMore && response.kvs.length > 0);
      if (!isProbingForMore) for (const kv of response.kvs) kvs.push(this.#addToResponseSize(kv));
      key = slice.next;
    }
    return { revision: request.revision, kvs, more, count };
  }

  *#readSorted(request: RangeRequest): PausableWork<RangeResponse | undefined> {
    const { view, revisions, responseBytesMax } = this.source;
    const bytesMax = responseBytesMax - this.#responseBytes;
    using sortedRange = new SortedRange(request, { view, revisions, bytesMax });
    let result = sortedRange.step(this.#budget);
    for (; result === undefined; result = sortedRange.step(this.#budget)) yield;
    if ("error" in result) return undefined;
    for (const kv of result.response.kvs) this.#addToResponseSize(kv);
    return result.response;
  }

  #addToResponseSize(kv: KeyValue): KeyValue {
    this.#responseBytes += versionBytes(kv);
    return kv;
  }
}
