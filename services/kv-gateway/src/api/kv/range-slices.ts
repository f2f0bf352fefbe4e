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
 * A slice's key-values are passed on without a copy if they fill at least this fraction of the buffer in
 * which they arrived. Otherwise they are copied, so that the buffer can be released.
 */
const ZERO_COPY_FRACTION_MIN = 7 / 8;

export interface SliceOptions {
  /** The key range of the whole request, of which this read is one slice. */
  readonly range: KeyRange;
  readonly serializable: boolean;
  /** Whether the response may be large, so that other calls shouldn't share a batch with it. */
  readonly mayBeLarge: boolean;
  /**
   * Whether the member should read the range in several steps. Set when the read is retried, after the member
   * has deferred it as too long for one step.
   */
  readonly needsSteps?: boolean;
  /**
   * Whether the member should send the whole range as a multi-part response, instead of only its first slice.
   * Requires `needsSteps`.
   */
  readonly inParts?: boolean;
  /** Whether this is a poll for jobs by a worker of a queue. */
  readonly isJobPoll?: boolean;
  /** Whether the caller prefers one large slice (a portion of the range) to several smaller slices. */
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
   * Receives the next part of the range. To get the part after it, call `RangeSlices.next`.
   *
   * @param kvs The encoded `kvs` fields of a RangeResponse, possibly empty. The listener owns the buffer, and
   *   should call `releaseBuffer` after its last use.
   * @param end Set only for the last part.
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
  /** The client's request, in the validated form that the gateway works with. */
  readonly #decodedRequest: RangeRequest;
  /** The client's request as a protobuf message. The request for each slice is a modified copy of it. */
  readonly #wireRequest: etcdserverpb.RangeRequest.$Properties;
  #nextKey: Uint8Array;
  /** The revision at which all slices are read. If the client gave none, the first slice sets it. */
  #pinnedRevision: number;
  #sentKeyCount = 0;
  #totalKeyCount = 0;
  /** True if the range has more keys than the request's limit. It becomes the response's `more` field. */
  #hasMore = false;
  #firstSliceHeader: Uint8Array | undefined;
  /**
   * What the next request to a member asks for: "keys" reads more keys, "one-more" checks whether a key
   * exists beyond the limit, and "count" counts the remaining keys.
   */
  #nextRequestKind: "keys" | "one-more" | "count" = "keys";
  #currentSliceCall: Abandonable | undefined;
  #isFinished = false;

  constructor(
    { request, bytes }: { readonly request: RangeRequest; readonly bytes: Uint8Array },
    private readonly context: CallContext,
    private readonly kv: SliceReader,
    private readonly listener: RangeSlicesListener,
  ) {
    this.#decodedRequest = request;
    this.#wireRequest = etcdserverpb.RangeRequest.decode(bytes);
    this.#nextKey = request.key;
    this.#pinnedRevision = request.revision;
  }

  abandon(): void {
    this.#isFinished = true;
    this.#currentSliceCall?.abandon();
  }

  /** Requests the next part. */
  next(): void {
    // The state at an applied revision never changes, so later slices need no quorum.
    this.#requestSlice(this.#firstSliceHeader === undefined ? this.#decodedRequest.serializable : true);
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
    const { limit, countOnly } = this.#decodedRequest;
    let remainingLimit = limit > 0 ? limit - this.#sentKeyCount : 0;
    if (this.#nextRequestKind === "one-more") remainingLimit = 1;
    const bytes = etcdserverpb.RangeRequest.encode({
      ...this.#wireRequest,
      key: this.#nextKey,
      revision: this.#pinnedRevision,
      limit: remainingLimit,
      countOnly: countOnly || this.#nextRequestKind === "count",
      serializable,
    }).finish();
    this.#currentSliceCall = this.kv.readSlice(
      bytes,
      { range: this.#decodedRequest, serializable, mayBeLarge: true, prefersLarge: false },
      this.#firstSliceHeader === undefined ? this.context : { ...this.context, mayLag: true },
      (outcome) => this.#onResponse(outcome, serializable),
    );
  }

  #onResponse(outcome: CallOutcome, serializable: boolean): void {
    if (this.#isFinished) return;
    if (outcome.kind === "failed") {
      // A "future-revision" error means that this member lags behind the member that served the first slice.
      // Retry with a linearizable read, which waits until the member has caught up.
      const isMemberLagging =
        outcome.failure.code === "future-revision" && this.#firstSliceHeader !== undefined;
      return isMemberLagging && serializable ? this.#requestSlice(false) : this.#fail(outcome.failure);
    }
    let page: RangePage;
    try {
      page = splitRangeResponse(outcome.bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return this.#fail(definiteFailure("internal", error.message));
    }
    // Release the response's buffer, so that a member in this process can reuse it for a later slice. Buffers
    // that are left to the garbage collector would add up to the size of the whole range. If the key-values
    // fill most of the buffer, they are not copied: the listener gets the buffer and releases it.
    const { kvs } = page;
    const isZeroCopy =
      outcome.memoryHandle !== undefined &&
      this.#nextRequestKind === "keys" &&
      kvs.length >= ZERO_COPY_FRACTION_MIN * kvs.buffer.byteLength;
    this.#processPage(isZeroCopy ? page : { ...page, kvs: new Uint8Array(kvs) }, outcome.next);
    if (!isZeroCopy) releaseBuffer(outcome.bytes);
  }

  #processPage(page: RangePage, nextKey: Uint8Array | undefined): void {
    this.#firstSliceHeader ??= new Uint8Array(page.header);
    if (this.#pinnedRevision <= 0) this.#pinnedRevision = page.revision;
    this.#totalKeyCount += page.count;
    const isCheckForMoreKeys = this.#nextRequestKind === "one-more";
    const kvs = isCheckForMoreKeys ? page.kvs.subarray(0, 0) : page.kvs;
    if (isCheckForMoreKeys && page.keys > 0) this.#hasMore = true;
    if (!isCheckForMoreKeys) this.#sentKeyCount += page.keys;
    if (page.more) this.#hasMore = true;
    if (nextKey === undefined) {
      this.#isFinished = true;
      return this.listener.onPart(kvs, {
        header: this.#firstSliceHeader,
        more: this.#hasMore,
        count: this.#totalKeyCount,
      });
    }
    this.#nextKey = new Uint8Array(nextKey);
    const { limit } = this.#decodedRequest;
    if (this.#hasMore) this.#nextRequestKind = "count";
    else if (limit > 0 && this.#sentKeyCount >= limit) this.#nextRequestKind = "one-more";
    else this.#nextRequestKind = "keys";
    if (kvs.length === 0) this.next();
    else this.listener.onPart(kvs, undefined);
  }

  #fail(failure: RequestFailure): void {
    this.#isFinished = true;
    this.listener.fail(failure);
  }
}
