import { recycleOnRelease } from "@quorate/base";
import type { FlowKey } from "@quorate/protocol";
import type { PartFetcher, NextPart } from "../call/part-fetcher";
import { fail, type ResponseCallback, type CallContext } from "../call/api-method";
import { unknownOutcome, type RequestFailure } from "../call/request-failure";
import { flowOfCall } from "../call/flows";
import { ResponseBudget, respondWithReservation, type MemoryReservation } from "./response-budget";
import { PREFETCH_BYTES, StreamingSlots } from "./streaming-slots";

/**
 * The maximum number of multi-part responses that are fetched at the same time to be joined into one buffer.
 */
export const CONCURRENT_JOINS_MAX = 8;

const NO_MEMORY_MESSAGE =
  "the request was carried out, but this member has no memory for the values that it returns: read them at the revision before. " +
  "Use gRPC for such requests, or raise --memory-limit";

/**
 * Schedules multi-part responses so that they share memory fairly. A member reads a response only when its
 * parts are fetched, so a waiting response costs little. A response waits without a time limit, because it
 * may belong to a write that has already taken effect.
 *
 * Clients that read large ranges slowly may hold all of `budget`, the gateway's memory for large responses.
 * So streamed parts have memory of their own, and so have the responses to writes.
 */
export class LargeResponseDelivery {
  /**
   * The budget for fetching first parts. Only the first part shows how much memory the complete response
   * needs. If first parts shared a budget with complete responses, they could fill it and wait for ever.
   */
  readonly #firstPartBudget = new ResponseBudget({ bytesMax: CONCURRENT_JOINS_MAX * PREFETCH_BYTES });
  readonly #readStreamingSlots: StreamingSlots;
  readonly #writeStreamingSlots: StreamingSlots;
  /** The memory for joining the response to a write while `budget` has no room for it. */
  readonly #joinedWriteBudget: ResponseBudget;

  /**
   * @param joinedBytesMax A response up to this size is joined into one buffer even if it exceeds the budget.
   */
  constructor(
    private readonly budget: ResponseBudget,
    private readonly joinedBytesMax: number,
  ) {
    this.#readStreamingSlots = new StreamingSlots(budget.bytesMax / 2);
    this.#writeStreamingSlots = new StreamingSlots(budget.bytesMax / 4);
    this.#joinedWriteBudget = new ResponseBudget({ bytesMax: budget.bytesMax / 4 });
  }

  /** True if any response is waiting for memory that other responses hold. */
  get hasWaiting(): boolean {
    return [this.budget, this.#readStreamingSlots, this.#writeStreamingSlots, this.#joinedWriteBudget].some(
      ({ hasWaiting }) => hasWaiting,
    );
  }

  /**
   * Delivers a multi-part response in one of three ways. If the caller accepts parts, they are streamed. If
   * the call belongs to a client's batch request, only the response's total size is fetched for now.
   * Otherwise the parts are joined into one buffer.
   *
   * @param borrowedHeader The beginning of the response. It is copied.
   */
  deliver(
    borrowedHeader: Uint8Array,
    parts: PartFetcher,
    context: CallContext,
    done: ResponseCallback,
  ): void {
    const header = new Uint8Array(borrowedHeader);
    // Streamed parts become garbage. Report their sizes to the budget, so that garbage collection keeps up
    // with them.
    parts.sizeListeners.push((bytes) => void this.budget.recordArrival(bytes));
    const flow = flowOfCall(context);
    if (context.takesParts === true)
      return this.acquireStreamingSlot(flow, parts.isOfWrite, (slot) =>
        respondWithReservation(header, slot, done, { parts }),
      );
    const firstPartReservation = this.#firstPartBudget.open(flow);
    const respondAndReleaseReservation: ResponseCallback = (outcome) => {
      done(outcome);
      firstPartReservation.release();
    };
    firstPartReservation.takeAll(PREFETCH_BYTES, () =>
      context.batch === undefined
        ? this.#join(header, parts, flow, respondAndReleaseReservation)
        : this.#measureForBatch(header, parts, respondAndReleaseReservation),
    );
  }

  /**
   * Waits for a streaming slot: the permission to stream one response in parts. The slots limit how many
   * responses are streamed at once.
   *
   * @param onAcquired Called once, possibly at once. The slot must be released.
   */
  acquireStreamingSlot(
    flow: FlowKey,
    isOfWrite: boolean,
    onAcquired: (slot: Pick<MemoryReservation, "release">) => void,
  ): void {
    (isOfWrite ? this.#writeStreamingSlots : this.#readStreamingSlots).acquire(flow, onAcquired);
  }

  /**
   * Waits for the memory of a complete response.
   *
   * @param onGranted Called once, possibly at once. The reservation must be released.
   */
  reserveForJoining(
    flow: FlowKey,
    isOfWrite: boolean,
    bytes: number,
    onGranted: (reservation: MemoryReservation) => void,
  ): void {
    const usesWriteBudget =
      isOfWrite && bytes <= this.#joinedWriteBudget.bytesMax && !this.budget.hasCapacity(bytes, true);
    const reservation = (usesWriteBudget ? this.#joinedWriteBudget : this.budget).open(flow);
    reservation.takeAll(bytes, () => onGranted(reservation));
  }

  /** Fetches only the total size of a response that belongs to a client's batch request. */
  #measureForBatch(header: Uint8Array, parts: PartFetcher, done: ResponseCallback): void {
    parts.measure((failure) => {
      if (failure !== undefined) done({ kind: "failed", failure });
      else if (this.#checkJoinableSize(parts, parts.totalBytes, done))
        done({ kind: "ok", bytes: header, parts });
    });
  }

  /** Returns whether a response is small enough to be joined. If not, it fails the call. */
  #checkJoinableSize(parts: PartFetcher, totalBytes: number, done: ResponseCallback): boolean {
    if (totalBytes <= Math.max(this.joinedBytesMax, this.budget.bytesMax)) return true;
    parts.close();
    // The write has taken effect, so report an unknown outcome. A definite failure would tell the client that
    // it is safe to repeat the write.
    if (parts.isOfWrite)
      done({ kind: "failed", failure: { ...unknownOutcome("internal"), detail: NO_MEMORY_MESSAGE } });
    else fail(done, "answer-too-large");
    return false;
  }

  #join(header: Uint8Array, parts: PartFetcher, flow: FlowKey, done: ResponseCallback): void {
    parts.next((firstPart) => {
      if (firstPart.kind === "lost") return done({ kind: "failed", failure: firstPart.failure });
      if (!this.#checkJoinableSize(parts, firstPart.totalBytes, done)) return;
      this.reserveForJoining(flow, parts.isOfWrite, header.length + firstPart.totalBytes, (reservation) =>
        joinParts(header, firstPart, parts, (joined) => {
          if (joined instanceof Uint8Array) return respondWithReservation(joined, reservation, done);
          reservation.release();
          done({ kind: "failed", failure: joined });
        }),
      );
    });
  }
}

/**
 * Joins the parts of a response in memory that was reserved for it.
 *
 * @param firstPart The result of the first `parts.next`.
 */
export function joinParts(
  header: Uint8Array,
  firstPart: NextPart,
  parts: PartFetcher,
  done: (result: Uint8Array | RequestFailure) => void,
): void {
  if (firstPart.kind === "lost") return done(firstPart.failure);
  const joined = new Uint8Array(header.length + firstPart.totalBytes);
  // Free the buffer as soon as the response is sent. Its share of the memory budget goes to the next response
  // at once, and the garbage collector may run much later.
  recycleOnRelease(joined, (memory) => void memory.transfer(0));
  joined.set(header);
  let { length } = header;
  const appendPart = (part: NextPart): void => {
    if (part.kind === "lost") return done(part.failure);
    joined.set(part.content, length);
    length += part.content.length;
    if (part.isLast) done(joined);
    else parts.next(appendPart);
  };
  appendPart(firstPart);
}
