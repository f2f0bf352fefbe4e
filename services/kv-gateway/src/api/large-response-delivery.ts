import { recycleOnRelease } from "@quorate/base";
import type { FlowKey } from "@quorate/protocol";
import type { PartFetcher, NextPart } from "../call/part-fetcher";
import { fail, type ResponseCallback, type CallContext } from "../call/api-method";
import { unknownOutcome, type RequestFailure } from "../call/request-failure";
import { flowOfCall } from "../call/flows";
import { ResponseBudget, respondWithReservation, type MemoryReservation } from "./response-budget";
import { PREFETCH_BYTES, StreamingSlots } from "./streaming-slots";

/** How many responses may be fetched for joining at the same time. */
export const CONCURRENT_JOINS_MAX = 8;

const NO_MEMORY_MESSAGE =
  "the request was carried out, but this member has no memory for the values that it returns: read them at the revision before. " +
  "Use gRPC for such requests, or raise --memory-limit";

/**
 * Schedules the responses that come in parts, so that they share memory fairly. A member reads a response
 * only when its parts are fetched, so a waiting response costs little. It waits as long as needed, because it
 * may belong to a write that has taken effect.
 *
 * Clients that read lists slowly may hold all of `budget`. So streamed parts have memory of their own, and so
 * have the responses to writes.
 */
export class LargeResponseDelivery {
  /**
   * The budget for fetching first parts. Only the first part shows how much memory the complete response
   * needs. If first parts shared a budget with complete responses, they could fill it and wait for ever.
   */
  readonly #firstParts = new ResponseBudget({ bytesMax: CONCURRENT_JOINS_MAX * PREFETCH_BYTES });
  readonly #streamedReads: StreamingSlots;
  readonly #streamedWrites: StreamingSlots;
  readonly #joinedWrites: ResponseBudget;

  /** @param joinedBytesMax A response up to this size is joined even if it exceeds the budget. */
  constructor(
    private readonly budget: ResponseBudget,
    private readonly joinedBytesMax: number,
  ) {
    this.#streamedReads = new StreamingSlots(budget.bytesMax / 2);
    this.#streamedWrites = new StreamingSlots(budget.bytesMax / 4);
    this.#joinedWrites = new ResponseBudget({ bytesMax: budget.bytesMax / 4 });
  }

  /** True if a response waits for the memory of others. */
  get hasWaiting(): boolean {
    return [this.budget, this.#streamedReads, this.#streamedWrites, this.#joinedWrites].some(
      ({ hasWaiting }) => hasWaiting,
    );
  }

  /**
   * Delivers a response that comes in parts: streams them if the caller accepts parts, measures them for a
   * batch, and joins them otherwise.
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
    // Streamed parts become garbage, which must be collected as fast as they come.
    parts.sizeListeners.push((bytes) => void this.budget.recordArrival(bytes));
    const flow = flowOfCall(context);
    if (context.takesParts === true)
      return this.acquireStreamingSlot(flow, parts.isOfWrite, (slot) =>
        respondWithReservation(header, slot, done, { parts }),
      );
    const joinSlot = this.#firstParts.open(flow);
    const ended: ResponseCallback = (outcome) => {
      done(outcome);
      joinSlot.release();
    };
    joinSlot.takeAll(PREFETCH_BYTES, () =>
      context.batch === undefined
        ? this.#join(header, parts, flow, ended)
        : this.#measure(header, parts, ended),
    );
  }

  /**
   * Waits for a slot in which to stream parts.
   *
   * @param admitted Called once, possibly at once. The slot must be released.
   */
  acquireStreamingSlot(
    flow: FlowKey,
    isOfWrite: boolean,
    admitted: (slot: Pick<MemoryReservation, "release">) => void,
  ): void {
    (isOfWrite ? this.#streamedWrites : this.#streamedReads).acquire(flow, admitted);
  }

  /**
   * Waits for the memory of a complete response.
   *
   * @param granted Called once, possibly at once. The reservation must be released.
   */
  reserveForJoining(
    flow: FlowKey,
    isOfWrite: boolean,
    bytes: number,
    granted: (reservation: MemoryReservation) => void,
  ): void {
    const usesWriteBudget =
      isOfWrite && bytes <= this.#joinedWrites.bytesMax && !this.budget.hasCapacity(bytes, true);
    const reservation = (usesWriteBudget ? this.#joinedWrites : this.budget).open(flow);
    reservation.takeAll(bytes, () => granted(reservation));
  }

  #measure(header: Uint8Array, parts: PartFetcher, done: ResponseCallback): void {
    parts.measure((failure) => {
      if (failure !== undefined) done({ kind: "failed", failure });
      else if (this.#mayJoin(parts, parts.totalBytes, done)) done({ kind: "ok", bytes: header, parts });
    });
  }

  /** Returns whether a response is small enough to be joined. If not, it fails the call. */
  #mayJoin(parts: PartFetcher, totalBytes: number, done: ResponseCallback): boolean {
    if (totalBytes <= Math.max(this.joinedBytesMax, this.budget.bytesMax)) return true;
    parts.close();
    // A definite failure would tell the client that it may repeat the write.
    if (parts.isOfWrite)
      done({ kind: "failed", failure: { ...unknownOutcome("internal"), detail: NO_MEMORY_MESSAGE } });
    else fail(done, "answer-too-large");
    return false;
  }

  #join(header: Uint8Array, parts: PartFetcher, flow: FlowKey, done: ResponseCallback): void {
    parts.next((first) => {
      if (first.kind === "lost") return done({ kind: "failed", failure: first.failure });
      if (!this.#mayJoin(parts, first.totalBytes, done)) return;
      this.reserveForJoining(flow, parts.isOfWrite, header.length + first.totalBytes, (reservation) =>
        joinParts(header, first, parts, (joined) => {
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
 * @param first The result of the first `parts.next`.
 */
export function joinParts(
  header: Uint8Array,
  first: NextPart,
  parts: PartFetcher,
  done: (result: Uint8Array | RequestFailure) => void,
): void {
  if (first.kind === "lost") return done(first.failure);
  const joined = new Uint8Array(header.length + first.totalBytes);
  // The next response gets this share of the budget as soon as this one is sent. The garbage collector may
  // come much later.
  recycleOnRelease(joined, (memory) => void memory.transfer(0));
  joined.set(header);
  let { length } = header;
  const add = (part: NextPart): void => {
    if (part.kind === "lost") return done(part.failure);
    joined.set(part.content, length);
    length += part.content.length;
    if (part.isLast) done(joined);
    else parts.next(add);
  };
  add(first);
}
