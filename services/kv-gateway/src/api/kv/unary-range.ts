import { equalBytes, releaseBuffer, type Clock, type Timer } from "@quorate/base";
import type { RangeRequest } from "@quorate/mvcc";
import {
  isShortOfferRequest,
  encodeRangeHead,
  encodeRangeTail,
  isLongRange,
  type RangeEnd,
} from "@quorate/protocol";
import type { CallOutcome, ReadCall } from "../../call/routed-call";
import {
  type ResponseBudget,
  type MemoryReservation,
  type ResponseRefusal,
  respondWithReservation,
} from "../response-budget";
import {
  type ResponseCallback,
  RESPONSE_BYTES_MAX,
  type Abandonable,
  type CallContext,
  fail,
} from "../../call/api-method";
import { definiteFailure, type FailureCode, type RequestFailure } from "../../call/request-failure";
import { flowOfCall } from "../../call/flows";
import { ChunkedCollector, ContiguousCollector, type ResponseCollector } from "./response-collector";
import { RangeSlices, type SliceReader } from "./range-slices";

export interface UnaryRangeCall {
  readonly request: RangeRequest;
  /** The client's encoded request. */
  readonly bytes: Uint8Array;
  readonly context: CallContext;
}

interface UnaryRangeDependencies {
  readonly kv: SliceReader;
  readonly responseBudget: ResponseBudget;
  readonly clock: Clock;
  readonly done: ResponseCallback;
}

/**
 * The maximum number of attempts for a large range at the current revision. An attempt fails if the revision
 * of its first slice is compacted before the last slice is read.
 */
const ATTEMPTS_MAX = 3;
/**
 * The timeout for a large response over NATS, if the caller sets none. The broker doesn't report when a
 * caller has disconnected.
 */
const NATS_TIMEOUT_MS = 60_000;
/**
 * A stall is a time in which the memory budget grants nothing. After a stall of this length, a response that
 * waits for memory is streamed in parts instead, if its caller accepts parts.
 */
const STALL_TIMEOUT_MS = 1000;
/**
 * A client's batch request holds several calls, whose responses the gateway buffers in limited memory. A
 * response up to this size is buffered even if that memory is full.
 */
const ALWAYS_BUFFERED_BYTES_MAX = 64 * 1024;
const TOO_LARGE_CODES: ReadonlySet<FailureCode> = new Set(["answer-too-large", "range-too-large"]);

/**
 * Runs a Range call. Usually one request to a member is enough. A larger response comes in *slices*, each the
 * response to a request of its own. They are joined here, within the gateway's memory for large responses.
 *
 * Some callers can also take a response in *parts*, which are passed on without being joined. That is slower,
 * because one member must read the whole range again. It is done in two cases: if the caller's connection
 * would hold more than half of the memory for large responses, or if the response waits for memory that slow
 * readers hold.
 */
export class UnaryRange implements Abandonable {
  readonly #call: UnaryRangeCall;
  /** The read that is in progress: the request for the first slice, or the joining of all slices. */
  #currentCall: Abandonable;
  /** The request for a multi-part response. Set once this range has fallen back to parts. */
  #partsCall: Abandonable | undefined;
  /**
   * The memory that is reserved for reading the first slice again. Set only if the response had to wait for
   * memory.
   */
  #reservation: MemoryReservation | undefined;
  /** The call's deadline. Set only for a large response, which may have to wait for memory. */
  #deadlineTimer: Timer | undefined;
  /**
   * Whether the next request asks the member to read this sorted range in several steps. Set after the member
   * has returned no keys for it, as it does if the range is too long to sort in one step.
   */
  #needsSteps = false;
  /** True while the range may still fall back to a multi-part response. The fallback is tried only once. */
  #canFallBackToParts: boolean;
  /** Switches to a multi-part response if the memory budget grants nothing for `STALL_TIMEOUT_MS`. */
  #stallTimer: Timer | undefined;
  #isAbandoned = false;

  constructor(
    call: UnaryRangeCall,
    private readonly dependencies: UnaryRangeDependencies,
  ) {
    this.#call = call;
    this.#canFallBackToParts = call.context.takesParts === true;
    this.#currentCall = this.#requestFirstSlice();
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#deadlineTimer?.cancel();
    this.#stopJoining();
    this.#partsCall?.abandon();
  }

  #stopJoining(): void {
    this.#stallTimer?.cancel();
    this.#currentCall.abandon();
    this.#reservation?.release();
    this.#reservation = undefined;
  }

  /**
   * Returns how many more bytes the caller's connection may use for responses that are assembled in memory
   * from slices.
   */
  #connectionBytesLeft(): number {
    const { responseBudget } = this.dependencies;
    return this.#canFallBackToParts
      ? responseBudget.bytesMax / 2 - responseBudget.usedBytesOf(flowOfCall(this.#call.context))
      : Infinity;
  }

  #startStallTimer(): void {
    const { responseBudget, clock } = this.dependencies;
    const { grants: grantCountAtStart } = responseBudget;
    this.#stallTimer = clock.setTimer(STALL_TIMEOUT_MS, () => {
      if (!responseBudget.hasWaiting || responseBudget.grants !== grantCountAtStart)
        return this.#startStallTimer();
      this.#stopJoining();
      this.#requestInParts();
    });
  }

  #requestFirstSlice(): ReadCall {
    const { request, bytes, context } = this.#call;
    const { kv, responseBudget } = this.dependencies;
    const options = {
      range: request,
      serializable: request.serializable,
      mayBeLarge: isLongRange(request),
      needsSteps: this.#needsSteps,
      isJobPoll: isShortOfferRequest(bytes, request),
      // While other responses wait for memory, this slice will probably be dropped and read again later. So
      // request a small slice in that case.
      prefersLarge: this.#reservation !== undefined || !responseBudget.hasWaiting,
    };
    return kv.readSlice(bytes, options, context, (outcome) => {
      if (outcome.kind === "ok" && this.#mustAvoidBuffering(outcome)) {
        releaseBuffer(outcome.bytes);
        this.#stopJoining();
        this.#startDeadlineTimer();
        return this.#requestInParts();
      }
      if (
        outcome.kind === "failed" ||
        (outcome.next === undefined && !responseBudget.recordArrival(outcome.bytes.length))
      ) {
        this.#reservation?.release();
        return this.#finish(outcome);
      }
      const retry = (): void => void (this.#currentCall = this.#requestFirstSlice());
      this.#startDeadlineTimer();
      if (this.#canFallBackToParts && this.#stallTimer === undefined) this.#startStallTimer();
      // The member returned no keys: either other calls in the batch filled the response, or the member
      // deferred this read. So request the first slice again.
      if (outcome.next !== undefined && equalBytes(outcome.next, request.key)) {
        this.#needsSteps = options.mayBeLarge && !request.countOnly && isSorted(request);
        this.#reservation?.release(); // other responses must not wait for this memory during the retry
        this.#reservation = undefined;
        return retry();
      }
      const { length } = outcome.bytes;
      if (this.#reservation === undefined && length > this.#connectionBytesLeft()) {
        releaseBuffer(outcome.bytes);
        return this.#requestInParts();
      }
      const isWithinSizeLimit = length <= responseSizeLimit(context, responseBudget);
      if (
        isWithinSizeLimit &&
        this.#reservation === undefined &&
        !responseBudget.hasCapacity(length, outcome.next === undefined)
      ) {
        // The memory budget has no room for this slice. Keeping the slice while waiting would use that memory
        // anyway. So drop the slice, and read it again once the memory is reserved.
        releaseBuffer(outcome.bytes);
        this.#reservation = responseBudget.open(flowOfCall(context));
        return this.#reservation.reserve(length, retry);
      }
      const reservation = this.#reservation ?? responseBudget.open(flowOfCall(context));
      this.#reservation = undefined;
      if (outcome.next === undefined) return this.#respondLarge(outcome, reservation);
      const dependencies = {
        ...this.dependencies,
        done: (joined: CallOutcome) => this.#finish(joined),
        connectionAllowance: () => this.#connectionBytesLeft(),
      };
      this.#currentCall = new LargeRange(this.#call, dependencies, outcome, reservation);
    });
  }

  /**
   * True if the gateway should not buffer this response, but fetch it from the member in parts later. That is
   * the case if the response is large, its call belongs to a client's batch request, and the memory for the
   * responses to such batches is full.
   */
  #mustAvoidBuffering({ bytes, next }: Extract<CallOutcome, { readonly kind: "ok" }>): boolean {
    if (next === undefined && bytes.length <= ALWAYS_BUFFERED_BYTES_MAX) return false;
    return this.#call.context.batch?.isFull === true && !this.#call.request.countOnly;
  }

  /**
   * Starts the deadline timer for the whole call. Each slice request has its own deadline, but without this
   * timer a wait for memory would have none.
   */
  #startDeadlineTimer(): void {
    const { timeoutMs, client } = this.#call.context;
    const effectiveTimeoutMs =
      timeoutMs === Infinity && client?.protocol === "nats" ? NATS_TIMEOUT_MS : timeoutMs;
    if (effectiveTimeoutMs === Infinity) return;
    this.#deadlineTimer ??= this.dependencies.clock.setTimer(effectiveTimeoutMs, () => {
      this.abandon();
      fail(this.dependencies.done, "timeout");
    });
  }

  #finish(outcome: CallOutcome): void {
    const isTooLarge = outcome.kind === "failed" && TOO_LARGE_CODES.has(outcome.failure.code);
    if (isTooLarge && this.#canFallBackToParts) return this.#requestInParts();
    this.#deadlineTimer?.cancel();
    this.#stallTimer?.cancel();
    this.dependencies.done(outcome);
  }

  #requestInParts(): void {
    this.#canFallBackToParts = false;
    this.#stallTimer?.cancel();
    const { request, bytes, context } = this.#call;
    const { kv } = this.dependencies;
    const { serializable } = request;
    const options = {
      range: request,
      serializable,
      mayBeLarge: true,
      needsSteps: true,
      inParts: true,
      prefersLarge: false,
    };
    this.#partsCall = kv.readSlice(bytes, options, context, (outcome) => {
      // The call may have been abandoned, for example at its deadline, while the multi-part response was
      // queued.
      if (this.#isAbandoned) return outcome.kind === "ok" ? outcome.parts?.close() : undefined;
      this.#finish(outcome);
    });
  }

  /**
   * Responds with a large response that arrived in a single slice. The same memory limits apply as for a
   * response that is assembled from several slices.
   */
  #respondLarge(
    { bytes, memoryHandle }: Extract<CallOutcome, { readonly kind: "ok" }>,
    reservation: MemoryReservation,
  ): void {
    const done = (outcome: CallOutcome): void => this.#finish(outcome);
    if (bytes.length > responseSizeLimit(this.#call.context, this.dependencies.responseBudget)) {
      reservation.release();
      return fail(done, "answer-too-large");
    }
    // The response may have to wait for memory, so copy the bytes if they are only borrowed for this
    // callback.
    const ownedBytes = memoryHandle === undefined ? new Uint8Array(bytes) : bytes;
    this.#currentCall = { abandon: () => reservation.release() };
    const onMemoryDecision = (refusal: ResponseRefusal | undefined): void => {
      if (refusal === undefined) return respondWithReservation(ownedBytes, reservation, done);
      // "gave-way" means that the response was preempted: it needed more than its reservation, and lost the
      // reservation while it waited. The response is already complete, so it is not read again. It only waits
      // for memory once more.
      if (refusal === "gave-way")
        return reservation.takeAll(ownedBytes.length, () =>
          respondWithReservation(ownedBytes, reservation, done),
        );
      reservation.release();
      fail(done, refusal);
    };
    reservation.grow(ownedBytes.length, onMemoryDecision, true);
  }
}

function isSorted({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder === "descend" || sortTarget !== "key";
}

/**
 * Returns the maximum response size: the smaller of the caller's limit and the memory budget for large
 * responses.
 */
function responseSizeLimit(
  { responseBytesMax = RESPONSE_BYTES_MAX }: CallContext,
  budget: ResponseBudget,
): number {
  return Math.min(responseBytesMax, budget.bytesMax);
}

/**
 * Reads the slices of a large range and joins them within the memory budget. The read starts again if it must
 * give up its memory to another response (it is preempted), or if its revision is compacted.
 */
class LargeRange implements Abandonable {
  #reservation: MemoryReservation;
  readonly #bytesMax: number;
  readonly #collector: ResponseCollector;
  #collectedBytes = 0;
  #slices: RangeSlices;
  #attempts = 1;
  /**
   * True if the current attempt has had to wait for memory. If such an attempt fails because its revision was
   * compacted, it doesn't count towards `ATTEMPTS_MAX`.
   */
  #hasWaitedForMemory = false;
  #isFinished = false;

  constructor(
    private readonly call: UnaryRangeCall,
    private readonly dependencies: UnaryRangeDependencies & { readonly connectionAllowance: () => number },
    firstSlice: CallOutcome,
    reservation: MemoryReservation,
  ) {
    this.#bytesMax = responseSizeLimit(call.context, dependencies.responseBudget);
    this.#reservation = reservation;
    this.#collector =
      call.context.takesParts === true ? new ChunkedCollector() : new ContiguousCollector(this.#bytesMax);
    this.#slices = this.#createSliceReader();
    this.#slices.acceptFirstSlice(firstSlice);
  }

  abandon(): void {
    if (!this.#isFinished) this.#collector.drop();
    this.#isFinished = true;
    this.#slices.abandon();
    this.#reservation.release();
  }

  #createSliceReader(): RangeSlices {
    return new RangeSlices(this.call, this.call.context, this.dependencies.kv, {
      onPart: (kvs, end) => this.#addSlice(kvs, end),
      fail: (failure) => this.#onSliceFailure(failure),
    });
  }

  #addSlice(kvs: Uint8Array, end: RangeEnd | undefined): void {
    const head = end && encodeRangeHead(end.header);
    const tail = end && encodeRangeTail(end);
    const sliceBytes = kvs.length + (head?.length ?? 0) + (tail?.length ?? 0);
    const isTooLarge =
      this.#collectedBytes + sliceBytes > this.#bytesMax ||
      (this.#collectedBytes > 0 && sliceBytes > this.dependencies.connectionAllowance());
    if (isTooLarge) return this.#failCall(definiteFailure("answer-too-large"));
    let hasMemoryDecision = false;
    const onMemoryDecision = (refusal: ResponseRefusal | undefined): void => {
      hasMemoryDecision = true;
      if (this.#isFinished) return;
      if (refusal === "gave-way") return this.#restart();
      if (refusal !== undefined) return this.#failCall(definiteFailure(refusal));
      this.#collectedBytes += sliceBytes;
      this.#collector.add(kvs);
      if (head === undefined || tail === undefined) this.#slices.next();
      else this.#succeed(head, tail);
    };
    this.#reservation.grow(sliceBytes, onMemoryDecision, end !== undefined);
    this.#hasWaitedForMemory ||= !hasMemoryDecision;
  }

  #onSliceFailure(failure: RequestFailure): void {
    const { request } = this.call;
    const mayRetry = request.revision <= 0 && this.#attempts < ATTEMPTS_MAX;
    if (failure.code !== "compacted" || !mayRetry) return this.#failCall(failure);
    // The caller asked for the current state and has got nothing yet, so a newer revision will do.
    if (!this.#hasWaitedForMemory) this.#attempts += 1;
    this.#restart();
  }

  /** Drops what was read, and starts again once this range has been granted as much memory as it had. */
  #restart(): void {
    const droppedBytes = this.#collectedBytes;
    this.#collectedBytes = 0;
    this.#hasWaitedForMemory = false;
    this.#collector.drop();
    this.#slices.abandon();
    this.#reservation.release();
    this.#reservation = this.dependencies.responseBudget.open(flowOfCall(this.call.context));
    this.#slices = this.#createSliceReader();
    this.#reservation.reserve(droppedBytes, () => this.#slices.next());
  }

  #succeed(head: Uint8Array, tail: Uint8Array): void {
    this.#isFinished = true;
    const { bytes, ...otherFields } = this.#collector.finish(head, tail);
    respondWithReservation(bytes, this.#reservation, this.dependencies.done, otherFields);
  }

  #failCall(failure: RequestFailure): void {
    this.abandon();
    this.dependencies.done({ kind: "failed", failure });
  }
}
