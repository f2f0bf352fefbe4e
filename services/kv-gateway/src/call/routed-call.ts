import type { Caller } from "@quorate/auth";
import type { RewrittenValue, KeyRange, PutRequest, TxnRequest } from "@quorate/mvcc";
import type { WriteSequence } from "@quorate/protocol";
import type { TraceContext } from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";
import type { RawCommand, RawLeaseQuery, RawRead } from "@quorate/wire";
import { EMPTY_BYTES, type Instant, type JoinedBytes } from "@quorate/base";
import type { AnswerStream } from "@quorate/transport";
import type { PartFetcher } from "./part-fetcher";
import type { ChunkedJson } from "./chunked-json";
import type { RequestFailure } from "./request-failure";

/** The kinds of read request that a call can carry. */
export type ReadKind = RawRead["kind"];
/** The kinds of write that clients can request. The excluded kinds are proposed only by the leader itself. */
export type WriteKind = Exclude<RawCommand["kind"], "lease-expire" | "lease-checkpoint" | "apply-report">;
export type LeaseQueryKind = RawLeaseQuery["kind"];
export type CallKind = ReadKind | WriteKind | LeaseQueryKind;

/** A decoded request that names keys: a range or delete, a put, or a transaction. */
export type KeyRequest = KeyRange | PutRequest | TxnRequest;

export type CallOutcome =
  /** An encoded etcd response. Its bytes are borrowed: valid until the callback returns. */
  | {
      readonly kind: "ok";
      readonly bytes: Uint8Array;
      /**
       * Set if the response is only the first slice of a range: the key at which the remainder starts. Valid
       * only until the callback returns.
       */
      readonly next?: Uint8Array | undefined;
      /**
       * Set for a large response, if the caller takes parts: the data after `bytes`. The receiver must read
       * it to the end or close it.
       */
      readonly parts?: PartFetcher | undefined;
      /**
       * Set for a large JSON response, if the caller takes parts. `bytes` is empty. The receiver must read it
       * to the end or close it.
       */
      readonly json?: ChunkedJson;
      /**
       * The remaining chunks of the response, which follow `bytes`. Set together with `memoryHandle` for a
       * large response to a batch, or to a range whose caller accepts parts.
       */
      readonly chunks?: JoinedBytes;
      /**
       * The response to a client's batch request, if it is too large for one message. `bytes` is then empty.
       * The receiver must close the stream.
       */
      readonly stream?: AnswerStream;
      /**
       * Set for a large response. A receiver that uses `bytes` after the callback must call `retain`, and
       * later `release`.
       */
      readonly memoryHandle?: ResponseMemoryHandle | undefined;
    }
  | { readonly kind: "failed"; readonly failure: RequestFailure };

/** A handle to the memory of a large response, which counts against the budget for such responses. */
export interface ResponseMemoryHandle {
  /** Keeps the bytes valid until `release` instead of until the callback returns. */
  retain(): void;
  /** Frees the memory. Idempotent. */
  release(): void;
}

/** The handle of a response that owns its memory, and counts against no budget. */
const UNBUDGETED_MEMORY_HANDLE: ResponseMemoryHandle = { retain: () => {}, release: () => {} };

/**
 * True if the response's memory counts against a budget. Only such a response may be kept for a slow client
 * without a separate limit.
 */
export function isBudgeted(handle: ResponseMemoryHandle | undefined): handle is ResponseMemoryHandle {
  return handle !== undefined && handle !== UNBUDGETED_MEMORY_HANDLE;
}

export interface CallListener {
  /**
   * Called once, when the call ends.
   *
   * @param outcome `undefined` if the caller has disconnected.
   */
  ended(call: RoutedCall, outcome: CallOutcome | undefined): void;
  /**
   * Called when a write with `ignore_value` has taken effect, and so has stored existing values again. It may
   * be called before or after `ended`. The keys in `values` are valid only during the call.
   */
  valuesRewritten?(call: RoutedCall, values: readonly RewrittenValue[]): void;
}

/** One attempt to send a batch to a member. The calls of the batch share this object. */
export interface Attempt {
  readonly sentAt: Instant;
  /** The trace context that is sent to the member. It is the context of the batch's first sampled call. */
  readonly trace: TraceContext | undefined;
  responseHeaders: Headers | undefined;
}

export interface RoutedCallFields<K extends CallKind> {
  readonly kind: K;
  /** The client's encoded request. The call owns these bytes. */
  readonly bytes: Uint8Array;
  readonly startedAt: Instant;
  /** The time at which the caller stops waiting. */
  readonly deadline: Instant;
  /** A serializable read must show at least this revision. Default: 0. */
  readonly minRevision?: number;
  /** True if the revision in the response is never shown to a client, as for the gateway's own reads. */
  readonly isRevisionHidden?: boolean | undefined;
  /** The context of the call's trace span. Set only if the call is traced. */
  readonly traceContext?: TraceContext;
  /** The authenticated user. Set only while authentication is on. */
  readonly caller?: Caller | undefined;
  /** The common name in the client's TLS certificate. */
  readonly certifiedName?: string | undefined;
  /** The address of the client. The gateway's own calls have none. */
  readonly address?: string | undefined;
  /** The name that a NATS client gives itself. */
  readonly service?: string | undefined;
  /**
   * The write sequence that the client library attached. The leader uses it to reject late writes that the
   * client has already given up on. All calls of one client message share this object.
   */
  readonly stamp?: WriteSequence | undefined;
  readonly listener?: CallListener | undefined;
  readonly done: (outcome: CallOutcome) => void;
}

/**
 * A client's request on its way through the gateway.
 *
 * Invariant: `done` is called at most once. It is a callback because a promise would cost more than
 * everything else that the gateway does for a request.
 */
export class RoutedCall<K extends CallKind = CallKind> {
  readonly kind: K;
  readonly bytes: Uint8Array;
  readonly startedAt: Instant;
  readonly deadline: Instant;
  readonly minRevision: number;
  readonly isRevisionHidden: boolean;
  readonly traceContext: TraceContext | undefined;
  readonly caller: Caller | undefined;
  /** The common name in the client's TLS certificate. */
  readonly certifiedName: string | undefined;
  readonly address: string | undefined;
  /** The name that a NATS client gives itself. */
  readonly service: string | undefined;
  /** The write sequence that the client library attached, by which the leader rejects late writes. */
  readonly stamp: WriteSequence | undefined;
  readonly #listener: CallListener | undefined;
  /** The first key that the request names. */
  key = EMPTY_BYTES;
  /** The decoded request. Set only if it names keys: a range, a delete, a put or a transaction. */
  request: KeyRequest | undefined;
  /**
   * The trace context of a write that the gateway or its client has sampled. It is passed on to the watchers
   * of the written keys.
   */
  writerTrace: TraceContext | undefined;
  isWrite = false;
  /**
   * True if this write may be reordered with the other writes of its connection. Only a write without keys
   * can be independent.
   */
  isIndependent = false;
  /** The space in the store that is reserved for this write until it ends. */
  pendingBytes = 0;
  /** The attempt with which the call was sent. Unset while the call waits in a queue. */
  attempt: Attempt | undefined;
  /** True if the caller prefers one large slice of a range to several smaller slices. */
  prefersLarge = false;
  /**
   * True if the member should send the whole range as a multi-part response, instead of only its first slice.
   */
  inParts = false;
  /** Set for a write that is part of a client's batch request. See `CallContext.batch`. */
  clientBatch: { readonly isFull: boolean } | undefined;
  /**
   * A batch to the leader is limited by its cost, which measures work in bytes. This is the cost that is
   * assumed for this call on top of its request size, until the response shows the real cost.
   */
  assumedCost = 0;
  /**
   * The lowest cost (work in bytes) with which this call counts in a batch. This minimum doesn't apply if a
   * similar call was cheap: the previous one of the same kind, connection and key prefix.
   */
  assumedCostUnlessCheap = 0;
  /**
   * A check that must run right before the write is sent, if there is one. It returns the failure if the
   * write is refused.
   */
  checkBeforeSend: (() => RequestFailure | undefined) | undefined;
  /**
   * The size of the existing values that puts with `ignore_value` have stored again. Set when the response
   * arrives.
   */
  rewrittenBytes = 0;
  /** The position of this write in the order in which writes were first sent, starting at 1. */
  sendSequence = 0;
  /**
   * True if a later write of the same connection to the same key may have taken effect. This write must then
   * not be resent, because it would be applied out of order.
   */
  laterWriteMayHaveApplied = false;
  #done: ((outcome: CallOutcome) => void) | undefined;

  constructor(fields: RoutedCallFields<K>) {
    this.kind = fields.kind;
    this.bytes = fields.bytes;
    this.startedAt = fields.startedAt;
    this.deadline = fields.deadline;
    this.minRevision = fields.minRevision ?? 0;
    this.isRevisionHidden = fields.isRevisionHidden ?? false;
    this.traceContext = fields.traceContext;
    this.caller = fields.caller;
    this.certifiedName = fields.certifiedName;
    this.address = fields.address;
    this.service = fields.service;
    this.stamp = fields.stamp;
    this.#listener = fields.listener;
    this.#done = fields.done;
  }

  /**
   * Records the existing values that puts with `ignore_value` have stored again, as reported by the member.
   * They are recorded even if the caller has disconnected.
   */
  recordRewrittenValues(values: readonly RewrittenValue[]): void {
    for (const { bytes } of values) this.rewrittenBytes += bytes;
    if (this.rewrittenBytes > 0) this.#listener?.valuesRewritten?.(this, values);
  }

  /** True if the call was completed or abandoned. */
  get settled(): boolean {
    return this.#done === undefined;
  }

  /**
   * Completes the call with a response.
   *
   * @param next For a range that has more slices: the key at which the next slice starts.
   * @param isImmutable True if `bytes` never change, so that the receiver needs no copy.
   */
  succeed(bytes: Uint8Array, next?: Uint8Array, isImmutable = false): void {
    this.#settle({
      kind: "ok",
      bytes,
      next,
      memoryHandle: isImmutable ? UNBUDGETED_MEMORY_HANDLE : undefined,
    });
  }

  /**
   * Completes the call with a response that must be fetched in parts.
   *
   * @param header The beginning of the response.
   */
  succeedInParts(header: Uint8Array, parts: PartFetcher): void {
    if (this.settled) parts.close();
    else this.#settle({ kind: "ok", bytes: header, parts });
  }

  fail(failure: RequestFailure): void {
    this.#settle({ kind: "failed", failure });
  }

  /** Called when the caller has left. The call isn't sent if it still waits, and its response is dropped. */
  abandon(): void {
    if (!this.settled) this.#listener?.ended(this, undefined);
    this.#done = undefined;
  }

  #settle(outcome: CallOutcome): void {
    const done = this.#done;
    if (done === undefined) return;
    this.#done = undefined;
    this.#listener?.ended(this, outcome);
    done(outcome);
  }
}

export type ReadCall = RoutedCall<ReadKind>;
export type WriteCall = RoutedCall<WriteKind>;
export type LeaseQueryCall = RoutedCall<LeaseQueryKind>;
