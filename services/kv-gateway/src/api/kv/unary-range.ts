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

/** Attempts for a range without a revision, whose first revision may be compacted while it is read. */
const ATTEMPTS_MAX = 3;
/**
 * The timeout for a large response over NATS, if the caller sets none. The broker doesn't report when a
 * caller has disconnected.
 */
const NATS_TIMEOUT_MS = 60_000;
/**
 * If no response gets memory for this long, a waiting response falls back to being streamed in parts, if its
 * caller accepts that.
 */
const STALL_TIMEOUT_MS = 1000;
/** A response up to this size is buffered for a client's batch even if the batches' memory is full. */
const ALWAYS_BUFFERED_BYTES_MAX = 64 * 1024;
const TOO_LARGE: ReadonlySet<FailureCode> = new Set(["answer-too-large", "range-too-large"]);

/**
 * Runs a Range call. Usually one request to a member is enough. A larger response comes in *slices*, each the
 * response to a request of its own. They are joined here, within the gateway's memory for large responses.
 *
 * Some callers can also take a response in *parts*, which are passed on without being joined. That is slower,
 * because one member must read the whole range again. It is done in two cases: if the caller's connection
 * would hold more than half of the memory, or if the response waits for memory that slow readers hold.
 */
export class UnaryRange implements Abandonable {
  readonly #call: UnaryRangeCall;
  #currentCall: Abandonable;
  #partsCall: Abandonable | undefined;
  /** Set if the response had to wait for memory. */
  #reservation: MemoryReservation | undefined;
  /** The call's deadline. Set only for a large response, which may have to wait for memory. */
  #deadline: Timer | undefined;
  /** True after a node has deferred a sorted range, because it must read it in several steps. */
  #needsSteps = false;
  /** True while the response may still be requested in parts. That is tried only once. */
  #takesParts: boolean;
  #stallTimer: Timer | undefined;
  #isAbandoned = false;

  constructor(
    call: UnaryRangeCall,
    private readonly dependencies: UnaryRangeDependencies,
  ) {
    this.#call = call;
    this.#takesParts = call.context.takesParts === true;
    this.#currentCall = this.#requestFirstSlice();
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#deadline?.cancel();
    this.#stopJoining();
    this.#partsCall?.abandon();
  }

  #stopJoining(): void {
    this.#stallTimer?.cancel();
    this.#currentCall.abandon();
    this.#reservation?.release();
    this.#reservation = undefined;
  }

  /** Returns how many more bytes the connection may use for joined responses. */
  #connectionAllowance(): number {
    const { responseBudget } = this.dependencies;
    return this.#takesParts
      ? responseBudget.bytesMax / 2 - responseBudget.usedBytesOf(flowOfCall(this.#call.context))
      : Infinity;
  }

  #startStallTimer(): void {
    const { responseBudget, clock } = this.dependencies;
    const { grants } = responseBudget;
    this.#stallTimer = clock.setTimer(STALL_TIMEOUT_MS, () => {
      if (!responseBudget.hasWaiting || responseBudget.grants !== grants) return this.#startStallTimer();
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
      // While other responses wait for memory, this slice will probably be dropped and read again. So a small
      // one is requested.
      prefersLarge: this.#reservation !== undefined || !responseBudget.hasWaiting,
    };
    return kv.readSlice(bytes, options, context, (outcome) => {
      if (outcome.kind === "ok" && this.#shouldStayAtMember(outcome)) {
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
        return this.#done(outcome);
      }
      const retry = (): void => void (this.#currentCall = this.#requestFirstSlice());
      this.#startDeadlineTimer();
      if (this.#takesParts && this.#stallTimer === undefined) this.#startStallTimer();
      // The slice is empty: the other calls of the batch filled the response, or the node deferred it. So
      // there is nothing to join yet.
      if (outcome.next !== undefined && equalBytes(outcome.next, request.key)) {
        this.#needsSteps = options.mayBeLarge && !request.countOnly && isSorted(request);
        this.#reservation?.release(); // others must not wait for these steps
        this.#reservation = undefined;
        return retry();
      }
      const { length } = outcome.bytes;
      if (this.#reservation === undefined && length > this.#connectionAllowance()) {
        releaseBuffer(outcome.bytes);
        return this.#requestInParts();
      }
      const isAllowed = length <= responseSizeLimit(context, responseBudget);
      if (
        isAllowed &&
        this.#reservation === undefined &&
        !responseBudget.hasCapacity(length, outcome.next === undefined)
      ) {
        // There is no memory for this slice. Keeping it while it waits would use that memory anyway. So it is
        // dropped, and read again once its memory is reserved.
        releaseBuffer(outcome.bytes);
        this.#reservation = responseBudget.open(flowOfCall(context));
        return this.#reservation.reserve(length, retry);
      }
      const reservation = this.#reservation ?? responseBudget.open(flowOfCall(context));
      this.#reservation = undefined;
      if (outcome.next === undefined) return this.#respondLarge(outcome, reservation);
      const dependencies = {
        ...this.dependencies,
        done: (joined: CallOutcome) => this.#done(joined),
        connectionAllowance: () => this.#connectionAllowance(),
      };
      this.#currentCall = new LargeRange(this.#call, dependencies, outcome, reservation);
    });
  }

  /**
   * True if the response is large and belongs to a client's batch while the batches' memory is full. It
   * should then stay at the member.
   */
  #shouldStayAtMember({ bytes, next }: Extract<CallOutcome, { readonly kind: "ok" }>): boolean {
    if (next === undefined && bytes.length <= ALWAYS_BUFFERED_BYTES_MAX) return false;
    return this.#call.context.batch?.isFull === true && !this.#call.request.countOnly;
  }

  /**
   * Starts the timer for the whole call. Each slice has a deadline of its own, but a wait for memory has
   * none.
   */
  #startDeadlineTimer(): void {
    const { timeoutMs, client } = this.#call.context;
    const ms = timeoutMs === Infinity && client?.protocol === "nats" ? NATS_TIMEOUT_MS : timeoutMs;
    if (ms === Infinity) return;
    this.#deadline ??= this.dependencies.clock.setTimer(ms, () => {
      this.abandon();
      fail(this.dependencies.done, "timeout");
    });
  }

  #done(outcome: CallOutcome): void {
    const isTooLarge = outcome.kind === "failed" && TOO_LARGE.has(outcome.failure.code);
    if (isTooLarge && this.#takesParts) return this.#requestInParts();
    this.#deadline?.cancel();
    this.#stallTimer?.cancel();
    this.dependencies.done(outcome);
  }

  #requestInParts(): void {
    this.#takesParts = false;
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
      // A response in parts may have been queued beyond the deadline.
      if (this.#isAbandoned) return outcome.kind === "ok" ? outcome.parts?.close() : undefined;
      this.#done(outcome);
    });
  }

  /**
   * Responds with a large response that arrived in one slice. It has the same memory limits as one that is
   * joined.
   */
  #respondLarge(
    { bytes, memoryHandle: hold }: Extract<CallOutcome, { readonly kind: "ok" }>,
    reservation: MemoryReservation,
  ): void {
    const done = (outcome: CallOutcome): void => this.#done(outcome);
    if (bytes.length > responseSizeLimit(this.#call.context, this.dependencies.responseBudget)) {
      reservation.release();
      return fail(done, "answer-too-large");
    }
    // Memory may only become free later.
    const ownedBytes = hold === undefined ? new Uint8Array(bytes) : bytes;
    this.#currentCall = { abandon: () => reservation.release() };
    const onSettled = (refusal: ResponseRefusal | undefined): void => {
      if (refusal === undefined) return respondWithReservation(ownedBytes, reservation, done);
      // The response is larger than its reservation, and had to give that up while it waited for the rest. It
      // is complete, so it needn't be read again. It only waits for memory once more.
      if (refusal === "gave-way")
        return reservation.takeAll(ownedBytes.length, () =>
          respondWithReservation(ownedBytes, reservation, done),
        );
      reservation.release();
      fail(done, refusal);
    };
    reservation.grow(ownedBytes.length, onSettled, true);
  }
}

function isSorted({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder === "descend" || sortTarget !== "key";
}

/** The most bytes that the caller and the memory for large responses allow. */
function responseSizeLimit(
  { responseBytesMax = RESPONSE_BYTES_MAX }: CallContext,
  budget: ResponseBudget,
): number {
  return Math.min(responseBytesMax, budget.bytesMax);
}

/**
 * Reads the slices of a large range and joins them within the memory budget. It starts again if it is
 * preempted, or its revision is compacted.
 */
class LargeRange implements Abandonable {
  #reservation: MemoryReservation;
  readonly #bytesMax: number;
  readonly #collector: ResponseCollector;
  #length = 0;
  #slices: RangeSlices;
  #attempts = 1;
  /**
   * True if this attempt has waited for memory. If its revision is compacted, it then doesn't count towards
   * `ATTEMPTS_MAX`.
   */
  #hasWaited = false;
  #isFinished = false;

  constructor(
    private readonly call: UnaryRangeCall,
    private readonly dependencies: UnaryRangeDependencies & { readonly connectionAllowance: () => number },
    first: CallOutcome,
    reservation: MemoryReservation,
  ) {
    this.#bytesMax = responseSizeLimit(call.context, dependencies.responseBudget);
    this.#reservation = reservation;
    this.#collector =
      call.context.takesParts === true ? new ChunkedCollector() : new ContiguousCollector(this.#bytesMax);
    this.#slices = this.#open();
    this.#slices.acceptFirstSlice(first);
  }

  abandon(): void {
    if (!this.#isFinished) this.#collector.drop();
    this.#isFinished = true;
    this.#slices.abandon();
    this.#reservation.release();
  }

  #open(): RangeSlices {
    return new RangeSlices(this.call, this.call.context, this.dependencies.kv, {
      onPart: (kvs, end) => this.#add(kvs, end),
      fail: (failure) => this.#failed(failure),
    });
  }

  #add(kvs: Uint8Array, end: RangeEnd | undefined): void {
    const head = end && encodeRangeHead(end.header);
    const tail = end && encodeRangeTail(end);
    const bytes = kvs.length + (head?.length ?? 0) + (tail?.length ?? 0);
    const isTooLarge =
      this.#length + bytes > this.#bytesMax ||
      (this.#length > 0 && bytes > this.dependencies.connectionAllowance());
    if (isTooLarge) return this.#end(definiteFailure("answer-too-large"));
    let isSettled = false;
    const onSettled = (refusal: ResponseRefusal | undefined): void => {
      isSettled = true;
      if (this.#isFinished) return;
      if (refusal === "gave-way") return this.#restart();
      if (refusal !== undefined) return this.#end(definiteFailure(refusal));
      this.#length += bytes;
      this.#collector.add(kvs);
      if (head === undefined || tail === undefined) this.#slices.next();
      else this.#succeed(head, tail);
    };
    this.#reservation.grow(bytes, onSettled, end !== undefined);
    this.#hasWaited ||= !isSettled;
  }

  #failed(failure: RequestFailure): void {
    const { request } = this.call;
    const mayRetry = request.revision <= 0 && this.#attempts < ATTEMPTS_MAX;
    if (failure.code !== "compacted" || !mayRetry) return this.#end(failure);
    // The caller asked for the current state and has got nothing yet, so a newer revision will do.
    if (!this.#hasWaited) this.#attempts += 1;
    this.#restart();
  }

  /** Drops what was read, and starts again once this range has been granted as much memory as it had. */
  #restart(): void {
    const bytes = this.#length;
    this.#length = 0;
    this.#hasWaited = false;
    this.#collector.drop();
    this.#slices.abandon();
    this.#reservation.release();
    this.#reservation = this.dependencies.responseBudget.open(flowOfCall(this.call.context));
    this.#slices = this.#open();
    this.#reservation.reserve(bytes, () => this.#slices.next());
  }

  #succeed(head: Uint8Array, tail: Uint8Array): void {
    this.#isFinished = true;
    const { bytes, ...remainder } = this.#collector.finish(head, tail);
    respondWithReservation(bytes, this.#reservation, this.dependencies.done, remainder);
  }

  #end(failure: RequestFailure): void {
    this.abandon();
    this.dependencies.done({ kind: "failed", failure });
  }
}
