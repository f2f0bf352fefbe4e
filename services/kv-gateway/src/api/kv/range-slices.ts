import { releaseBuffer } from "@quorate/base";
import type { KeyRange, RangeRequest } from "@quorate/mvcc";
import {
  DecodeError,
  etcdserverpb,
  splitRangeResponse,
  type RangeEnd,
  type RangePage,
} from "@quorate/protocol";
import type { CallOutcome, ReadCall } from "../../call/routed-call";
import type { Abandonable, CallContext } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";

/**
 * Key-values stay in the buffer of their slice if they fill at least this fraction of it. Otherwise they are
 * copied.
 */
const ZERO_COPY_FRACTION_MIN = 7 / 8;

export interface SliceOptions {
  /** The first key of the whole range. */
  readonly range: KeyRange;
  readonly serializable: boolean;
  /** Whether the response may be large, so that other calls shouldn't share a batch with it. */
  readonly mayBeLarge: boolean;
  /** Whether a node has deferred the range, because it must read it in several steps. */
  readonly needsSteps?: boolean;
  /** Whether the whole range is wanted in parts, instead of its first slice. Needs `needsSteps`. */
  readonly inParts?: boolean;
  /** Whether this is a poll for jobs by a worker of a queue. */
  readonly isJobPoll?: boolean;
  /** Whether one large slice is better than several smaller ones. */
  readonly prefersLarge: boolean;
}

export interface SliceReader {
  /** Reads the first slice of a valid range: as much as a node returns in one response. */
  readSlice(
    bytes: Uint8Array,
    options: SliceOptions,
    context: CallContext,
    done: (outcome: CallOutcome) => void,
  ): ReadCall;
}

export interface RangeSlicesListener {
  /**
   * @param kvs Encoded `kvs` fields of a RangeResponse, possibly empty. They belong to the listener, which
   *   should `releaseBuffer` after their last use.
   * @param end Set for the last part. Call `next` to get the next one.
   */
  onPart(kvs: Uint8Array, end: RangeEnd | undefined): void;
  fail(failure: RequestFailure): void;
}

/**
 * Reads a range in slices of about 2 MiB, all at the revision of the first one. Each slice is a range request
 * of its own, so no member keeps state for it and different members can answer. The range fails if its
 * revision is compacted in between.
 */
export class RangeSlices implements Abandonable {
  readonly #request: RangeRequest;
  readonly #message: etcdserverpb.RangeRequest.$Properties;
  #nextKey: Uint8Array;
  #pinnedRevision: number;
  #sentKeys = 0;
  #count = 0;
  #hasMore = false;
  #header: Uint8Array | undefined;
  /**
   * The kind of the next request: more keys, a check for one more key after the limit, or the count of the
   * rest.
   */
  #nextRequestKind: "keys" | "one-more" | "count" = "keys";
  #call: Abandonable | undefined;
  #isFinished = false;

  constructor(
    { request, bytes }: { readonly request: RangeRequest; readonly bytes: Uint8Array },
    private readonly context: CallContext,
    private readonly kv: SliceReader,
    private readonly listener: RangeSlicesListener,
  ) {
    this.#request = request;
    this.#message = etcdserverpb.RangeRequest.decode(bytes);
    this.#nextKey = request.key;
    this.#pinnedRevision = request.revision;
  }

  abandon(): void {
    this.#isFinished = true;
    this.#call?.abandon();
  }

  /** Requests the next part. */
  next(): void {
    // The state at an applied revision never changes, so later slices need no quorum.
    this.#requestSlice(this.#header === undefined ? this.#request.serializable : true);
  }

  /**
   * Continues from a slice that the caller has read already.
   *
   * @param outcome The response to the whole range, which contains only its first slice.
   */
  acceptFirstSlice(outcome: CallOutcome): void {
    this.#onResponse(outcome, true);
  }

  #requestSlice(serializable: boolean): void {
    const { limit, countOnly } = this.#request;
    let remainingLimit = limit > 0 ? limit - this.#sentKeys : 0;
    if (this.#nextRequestKind === "one-more") remainingLimit = 1;
    const bytes = etcdserverpb.RangeRequest.encode({
      ...this.#message,
      key: this.#nextKey,
      revision: this.#pinnedRevision,
      limit: remainingLimit,
      countOnly: countOnly || this.#nextRequestKind === "count",
      serializable,
    }).finish();
    this.#call = this.kv.readSlice(
      bytes,
      { range: this.#request, serializable, mayBeLarge: true, prefersLarge: false },
      this.#header === undefined ? this.context : { ...this.context, mayLag: true },
      (outcome) => this.#onResponse(outcome, serializable),
    );
  }

  #onResponse(outcome: CallOutcome, serializable: boolean): void {
    if (this.#isFinished) return;
    if (outcome.kind === "failed") {
      // This member lags behind the one that chose the revision. A linearizable read waits until it has
      // caught up.
      const lags = outcome.failure.code === "future-revision" && this.#header !== undefined;
      return lags && serializable ? this.#requestSlice(false) : this.#fail(outcome.failure);
    }
    let page: RangePage;
    try {
      page = splitRangeResponse(outcome.bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return this.#fail(definiteFailure("internal", error.message));
    }
    // A member in this process uses the slice's buffer again, for a later slice. Left to the garbage
    // collector, the buffers would add up to the size of the range. The key-values stay in that buffer,
    // unless they would keep much more memory alive than they take.
    const { kvs } = page;
    const isZeroCopy =
      outcome.memoryHandle !== undefined &&
      this.#nextRequestKind === "keys" &&
      kvs.length >= ZERO_COPY_FRACTION_MIN * kvs.buffer.byteLength;
    this.#processPage(isZeroCopy ? page : { ...page, kvs: new Uint8Array(kvs) }, outcome.next);
    if (!isZeroCopy) releaseBuffer(outcome.bytes);
  }

  #processPage(page: RangePage, next: Uint8Array | undefined): void {
    this.#header ??= new Uint8Array(page.header);
    if (this.#pinnedRevision <= 0) this.#pinnedRevision = page.revision;
    this.#count += page.count;
    const isProbe = this.#nextRequestKind === "one-more";
    const kvs = isProbe ? page.kvs.subarray(0, 0) : page.kvs;
    if (isProbe && page.keys > 0) this.#hasMore = true;
    if (!isProbe) this.#sentKeys += page.keys;
    if (page.more) this.#hasMore = true;
    if (next === undefined) {
      this.#isFinished = true;
      return this.listener.onPart(kvs, { header: this.#header, more: this.#hasMore, count: this.#count });
    }
    this.#nextKey = new Uint8Array(next);
    const { limit } = this.#request;
    if (this.#hasMore) this.#nextRequestKind = "count";
    else if (limit > 0 && this.#sentKeys >= limit) this.#nextRequestKind = "one-more";
    else this.#nextRequestKind = "keys";
    if (kvs.length === 0) this.next();
    else this.listener.onPart(kvs, undefined);
  }

  #fail(failure: RequestFailure): void {
    this.#isFinished = true;
    this.listener.fail(failure);
  }
}
