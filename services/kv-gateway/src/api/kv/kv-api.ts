import { EMPTY_BYTES, type ActorRef, type Clock } from "@quorate/base";
import { BATCH_COST } from "@quorate/fair";
import {
  isReadOnlyTxn,
  isSerializableTxn,
  readsRanges,
  mayPut,
  validateDeleteRange,
  validatePut,
  validateRange,
  validateTxn,
  type RequestOp,
  type Revision,
  type TxnRequest,
  type TxnLimits,
} from "@quorate/mvcc";
import type { BatchCall } from "@quorate/protocol";
import {
  decodeCompactRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "@quorate/wire";
import type { KeyRequest, ReadCall, WriteCall, WriteKind } from "../../call/routed-call";
import type { RateQuotas } from "../../middleware/limits/rate-quotas";
import type { ApiCalls } from "../api-calls";
import type { Abandonable, ResponseCallback, ApiMethod, CallContext } from "../../call/api-method";
import type { ResponseBudget } from "../response-budget";
import type { MaintenanceApi } from "../maintenance/maintenance-api";
import { unknownOutcome, type FailureCode, type RequestFailure } from "../../call/request-failure";
import { countRangeCompares, countIgnoreValuePuts } from "./cost-estimates";
import type { HistoryGuard } from "./history-guard";
import type { SliceOptions, SliceReader } from "./range-slices";
import { touchesManyKeys } from "../../routing/call-costs";
import { UnaryRange } from "./unary-range";

/**
 * The cost that is assumed for an operation whose request size says nothing about its work, such as a put
 * with `ignore_value`. A cost measures a member's work in bytes, and limits the size of a request batch. A
 * batch can hold at most 16 such operations.
 */
const UNKNOWN_WORK_COST = BATCH_COST.max / 16;

/**
 * The cost (a member's work, in bytes) that is assumed for a put with `ignore_value` whose stored value is
 * probably small. That is the case if the previous such put was cheap, as when a queue's worker takes small
 * jobs. A batch can hold 128 of these puts, so it rewrites no more values than one transaction can.
 */
const SMALL_VALUE_COST = BATCH_COST.max / 128;

/** One reader actor for linearizable reads and one for serializable reads. */
export interface ReaderPair {
  readonly linearizable: ActorRef<ReadCall>;
  readonly serializable: ActorRef<ReadCall>;
}

export interface KvReaders extends ReaderPair {
  /**
   * The readers for ranges that may be large. These are kept apart from small reads, because all calls in a
   * batch wait for the batch's whole response.
   */
  readonly long: ReaderPair;
  /**
   * The readers for reads that are so long that a member must run them in several steps. The member defers
   * such a read at the first attempt, and the gateway sends it again through these readers.
   */
  readonly stepped: ReaderPair;
  /**
   * The readers for reads that accept stale data. These are kept apart, so that they are not batched with
   * reads that wait for a member to catch up.
   */
  readonly lagging: ReaderPair;
  /**
   * The reader for the range requests that a work queue's workers send to poll for jobs. These reads skip
   * ReadIndex, because their results are only hints.
   */
  readonly jobPolls: ActorRef<ReadCall>;
}

export interface KvApiDependencies {
  /** Limits the memory that large range responses use in this gateway. */
  readonly responseBudget: ResponseBudget;
  /** Checks each request and creates its call object. */
  readonly calls: ApiCalls;
  /** The actor that sends writes to the leader in batches. */
  readonly proposer: ActorRef<WriteCall>;
  /** Checks whether the store has space for a write. */
  readonly history: Pick<HistoryGuard, "checkWrite" | "isNearlyFull">;
  readonly readers: KvReaders;
  readonly maintenance: Pick<MaintenanceApi, "whenCompacted">;
  readonly clock: Clock;
  /** The quotas that limit the rate of writes. */
  readonly rates?: Pick<RateQuotas, "isOn" | "appliesTo" | "admitWrite">;
}

/**
 * etcd's KV service. It decodes a request only to validate it and to tell reads from writes, and forwards the
 * original bytes. A request that fails here was not sent.
 */
export class KvApi implements SliceReader {
  constructor(
    private readonly limits: TxnLimits,
    private readonly dependencies: KvApiDependencies,
  ) {}

  readonly range: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeRangeRequest(bytes);
      const error = validateRange(request)?.code;
      if (error !== undefined) return error;
      return new UnaryRange(
        { request, bytes, context },
        { kv: this, responseBudget: this.dependencies.responseBudget, clock: this.dependencies.clock, done },
      );
    });

  readonly put: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodePutRequest(bytes);
      return validatePut(request)?.code ?? this.#write("put", request, bytes, context, done);
    });

  readonly deleteRange: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeDeleteRangeRequest(bytes);
      const error = validateDeleteRange(request)?.code;
      return error ?? this.#write("delete-range", request, bytes, context, done);
    });

  readonly txn: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeTxnRequest(bytes);
      const error = validateTxn(request, this.limits)?.code;
      if (error !== undefined) return error;
      if (!isReadOnlyTxn(request)) return this.#write("txn", request, bytes, context, done, mayPut(request));
      return this.#readTxn(request, bytes, context, done);
    });

  readonly compact: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { revision, physical } = decodeCompactRequest(bytes);
      return this.#write(
        "compact",
        undefined,
        bytes,
        context,
        physical ? this.#afterPhysicalCompaction(revision, context, done) : done,
      );
    });

  readSlice(
    bytes: Uint8Array,
    {
      range,
      mayBeLarge,
      needsSteps = false,
      inParts = false,
      isJobPoll = false,
      serializable,
      prefersLarge,
    }: SliceOptions,
    context: CallContext,
    done: ResponseCallback,
  ): ReadCall {
    const { calls, readers } = this.dependencies;
    const call = calls.begin("slice", bytes, context, done);
    call.key = range.key;
    call.request = range;
    call.prefersLarge = prefersLarge;
    call.inParts = inParts;
    const shortReaders = context.mayLag === true && serializable ? readers.lagging : readers;
    if (isJobPoll) readers.jobPolls.tell(call);
    else if (needsSteps) selectReader(readers.stepped, serializable).tell(call);
    else selectReader(mayBeLarge ? readers.long : shortReaders, serializable).tell(call);
    return call;
  }

  /** Returns the API method that serves this kind of call in a client's batch request. */
  methodOf(kind: BatchCall["kind"]): ApiMethod {
    return kind === "delete-range" ? this.deleteRange : this[kind];
  }

  /** Delays the response to a compaction until the member has deleted the compacted revisions. */
  #afterPhysicalCompaction(
    revision: Revision,
    context: CallContext,
    done: ResponseCallback,
  ): ResponseCallback {
    const { clock, maintenance } = this.dependencies;
    const startedAt = clock.now();
    return (outcome) => {
      if (outcome.kind === "failed") return done(outcome);
      const bytes = new Uint8Array(outcome.bytes);
      maintenance.whenCompacted(revision, context.timeoutMs - (clock.now() - startedAt), (isCompacted) => {
        done(isCompacted ? { kind: "ok", bytes } : { kind: "failed", failure: unknownOutcome("timeout") });
      });
    };
  }

  #readTxn(
    request: TxnRequest,
    bytes: Uint8Array,
    context: CallContext,
    done: ResponseCallback,
  ): Abandonable {
    const { readers } = this.dependencies;
    if (!readsRanges(request)) return this.#sendReadTxn(readers, { request, bytes, context }, done);
    let retry: ReadCall | undefined;
    const firstAttempt = this.#sendReadTxn(readers.long, { request, bytes, context }, (outcome) => {
      if (outcome.kind === "failed" || outcome.next === undefined) return done(outcome);
      retry = this.#sendReadTxn(readers.stepped, { request, bytes, context }, done);
    });
    return { abandon: () => (retry ?? firstAttempt).abandon() };
  }

  #sendReadTxn(
    readers: ReaderPair,
    {
      request,
      bytes,
      context,
    }: { readonly request: TxnRequest; readonly bytes: Uint8Array; readonly context: CallContext },
    done: ResponseCallback,
  ): ReadCall {
    const call = this.dependencies.calls.begin("txn", bytes, context, done);
    call.key = firstKeyOf(request);
    call.request = request;
    selectReader(readers, isSerializableTxn(request)).tell(call);
    return call;
  }

  #write(
    kind: WriteKind,
    request: KeyRequest | undefined,
    bytes: Uint8Array,
    context: CallContext,
    done: ResponseCallback,
    addsData = kind === "put",
  ): WriteCall | FailureCode {
    const { calls, proposer, history, rates } = this.dependencies;
    if (calls.isTooLarge(bytes)) return "too-large";
    const call = calls.begin(kind, bytes, context, done);
    if (request !== undefined) call.key = "compare" in request ? firstKeyOf(request) : request.key;
    call.request = request;
    call.clientBatch = context.batch;
    call.isIndependent = kind === "compact";
    const ignoreValuePutCount = request === undefined ? 0 : countIgnoreValuePuts(request);
    call.assumedCost = request === undefined ? 0 : UNKNOWN_WORK_COST * countRangeCompares(request);
    if (touchesManyKeys(call)) call.assumedCostUnlessCheap = UNKNOWN_WORK_COST;
    if (ignoreValuePutCount > 0) {
      // A put with `ignore_value` rewrites the existing value, and only the response reveals that value's
      // size. So the limits are checked as late as possible, just before the put is sent. By then the sizes
      // from earlier responses have been counted.
      call.checkBeforeSend = () => this.#checkLimits(call, context, addsData);
      const isNearLimit =
        history.isNearlyFull || rates?.appliesTo(toPutOrTxnOp(request), context.caller) === true;
      const isLikelySmallValue = ignoreValuePutCount === 1 && !isNearLimit;
      // Near a space or rate limit, a batch of several such writes could exceed the limit. So each write
      // counts as a full batch, unless the previous write of its kind was cheap.
      call.assumedCostUnlessCheap = isNearLimit ? BATCH_COST.max : call.assumedCost + UNKNOWN_WORK_COST;
      call.assumedCost += isLikelySmallValue ? SMALL_VALUE_COST : ignoreValuePutCount * UNKNOWN_WORK_COST;
    }
    const refusal = ignoreValuePutCount > 0 ? undefined : this.#checkLimits(call, context, addsData);
    if (refusal === undefined) proposer.tell(call);
    else Object.assign(call, { isWrite: true }).fail(refusal);
    return call;
  }

  /**
   * Checks a write against the store's free space and the rate quotas. Returns the failure if it is refused.
   */
  #checkLimits(call: WriteCall, context: CallContext, addsData: boolean): RequestFailure | undefined {
    const { history, rates } = this.dependencies;
    return (
      (addsData ? history.checkWrite(call, context) : undefined) ??
      (rates?.isOn === true ? rates.admitWrite(toPutOrTxnOp(call.request), context.caller) : undefined)
    );
  }
}

/**
 * Wraps a put or a transaction as a `RequestOp`. Any other request can't put a key, and becomes the operation
 * "none".
 */
function toPutOrTxnOp(request: KeyRequest | undefined): RequestOp {
  if (request !== undefined && "compare" in request) return { kind: "txn", request };
  return request !== undefined && "value" in request ? { kind: "put", request } : { kind: "none" };
}

function selectReader(readers: ReaderPair, serializable: boolean): ActorRef<ReadCall> {
  return serializable ? readers.serializable : readers.linearizable;
}

function firstKeyOf({ compare, success, failure }: TxnRequest): Uint8Array {
  const firstOperation = success[0] ?? failure[0];
  if (firstOperation === undefined || firstOperation.kind === "none") return compare[0]?.key ?? EMPTY_BYTES;
  return firstOperation.kind === "txn" ? firstKeyOf(firstOperation.request) : firstOperation.request.key;
}
