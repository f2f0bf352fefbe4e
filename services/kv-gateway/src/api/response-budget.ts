/**
 * Limits the memory that a gateway uses for large responses.
 *
 * A large response is joined from slices, and its size is known only when it is complete. So its memory can't
 * be reserved in advance. Granting memory on request, until none is left, ends in a deadlock: with a budget
 * of 100 MiB, two responses of 80 MiB get 50 MiB each, and each waits for the other. Joining only one
 * response at a time avoids that, but makes every response wait for the largest.
 *
 * So one incomplete response has *priority*. It may grow to the whole budget, and therefore always completes.
 * The other incomplete responses, which are *behind* it, share a part of the budget, by default a quarter,
 * and then wait. If the priority response needs their memory as well, the youngest waiting response is
 * *preempted*: it loses its memory, and must be read again. In the example, the second response stops at 25
 * MiB, and is preempted when the priority response grows beyond 75 MiB. The small share limits how much work
 * is lost like this.
 *
 * A complete response holds its memory until it is sent. It is never preempted, and no other response is
 * preempted while such memory will still be freed. *Small* responses have a small allowance on top of the
 * budget, so that they don't wait for *large* responses. Waiting responses are queued fairly by client and
 * bytes.
 */
import { invariant, type JoinedBytes } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { NO_PRESSURE, type MemoryPressure } from "@quorate/memory";
import type { FlowKey } from "@quorate/protocol";
import type { PartFetcher } from "../call/part-fetcher";
import type { ResponseCallback } from "../call/api-method";

/**
 * Why a response gets no memory. "answer-too-large": it exceeds the budget. "gave-way": it was preempted, and
 * lost its memory to the response with priority.
 */
export type ResponseRefusal = "answer-too-large" | "gave-way";

/**
 * Responses up to this size aren't counted against the memory budget. A larger response is counted until the
 * client has received it.
 */
const UNCOUNTED_BYTES_MAX = 2 * 1024 * 1024;
/** The size up to which responses aren't counted while the process is under memory pressure. */
const UNCOUNTED_BYTES_MAX_UNDER_PRESSURE = 16 * 1024;

/**
 * The limits for small responses, as fractions of the memory budget. A response is small if it takes at most
 * the fraction `each`. All small responses together may use the fraction `all`, on top of the budget.
 */
const SMALL_RESPONSE_FRACTION = { each: 1 / 32, all: 1 / 8 };

export interface ResponseBudgetOptions {
  readonly bytesMax: number;
  /**
   * The fraction of the budget that is shared by all incomplete responses except the one with priority. These
   * responses may be preempted, so a smaller fraction wastes less work. Default: a quarter.
   */
  readonly behindFraction?: number;
}

/** A response that holds memory or waits for some. */
interface BudgetedResponse {
  readonly flow: FlowKey;
  /** The memory that the response has been granted so far. */
  bytes: number;
  /** True while the response's bytes count against the extra allowance for small responses. */
  isSmall: boolean;
  pendingRequest: MemoryRequest | undefined;
  /** The response's place in the wait queue, while it waits for memory. */
  ticket: Ticket<BudgetedResponse> | undefined;
}

interface MemoryRequest {
  readonly bytes: number;
  /** True if this is the response's last request for memory. */
  readonly isLast: boolean;
  /** Called with `undefined` when the memory is granted, or with the reason why it is refused. */
  readonly onSettled: (refusal: ResponseRefusal | undefined) => void;
}

/**
 * Allocates the memory for large responses. Each response requests it through a {@link MemoryReservation}.
 */
export class ResponseBudget {
  readonly #waitQueue = new FairQueue<BudgetedResponse>();
  /** The one incomplete response that may grow to the whole budget. */
  #priorityResponse: BudgetedResponse | undefined;
  /**
   * The incomplete responses other than `#priorityResponse`, in the order in which they were granted memory.
   * These may be preempted.
   */
  readonly #preemptibleResponses = new Set<BudgetedResponse>();
  #preemptibleBytes = 0;
  #largeResponseBytes = 0;
  #smallResponseBytes = 0;
  /** The bytes of large responses, by connection. */
  readonly #bytesByConnection = new Map<string, number>();
  #grantCount = 0;
  #isGranting = false;

  constructor(
    private readonly options: ResponseBudgetOptions,
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  /** True if any response is waiting for memory that other responses hold. */
  get hasWaiting(): boolean {
    return this.#waitQueue.size > 0 || this.#priorityResponse?.pendingRequest !== undefined;
  }

  /**
   * Reports the size of a newly arrived response to the memory pressure monitor.
   *
   * @returns True if the response is so large that it needs a reservation.
   */
  recordArrival(bytes: number): boolean {
    this.memory.recordAllocation(bytes);
    return bytes > (this.memory.isUnderPressure ? UNCOUNTED_BYTES_MAX_UNDER_PRESSURE : UNCOUNTED_BYTES_MAX);
  }

  /**
   * True if a new response would be granted `bytes` of memory without waiting.
   *
   * @param isLast True if the response needs no further memory after these bytes.
   */
  hasCapacity(bytes: number, isLast: boolean): boolean {
    if (this.#fitsSmallAllowance(0, bytes)) return true;
    if (this.hasWaiting) return false;
    return this.#priorityResponse === undefined
      ? this.#fitsAsPriority(0, bytes)
      : this.#fitsAsPreemptible(bytes, isLast);
  }

  get bytesMax(): number {
    return this.options.bytesMax;
  }

  /** The bytes in use by all responses. */
  get usedBytes(): number {
    return this.#largeResponseBytes + this.#smallResponseBytes;
  }

  /** Returns the bytes in use by the large responses of one connection. */
  usedBytesOf(flow: FlowKey): number {
    return this.#bytesByConnection.get(connectionKey(flow)) ?? 0;
  }

  /**
   * The number of times that memory was granted to a large response. If the number stops rising, slow readers
   * hold all of the memory.
   */
  get grants(): number {
    return this.#grantCount;
  }

  /** Creates an empty reservation for a new response of this flow. */
  open(flow: FlowKey): MemoryReservation {
    const response: BudgetedResponse = {
      flow,
      bytes: 0,
      isSmall: true,
      pendingRequest: undefined,
      ticket: undefined,
    };
    let unusedReservedBytes = 0;
    return {
      grow: (bytes, onSettled, isLast = false) => {
        const extraBytes = Math.max(0, bytes - unusedReservedBytes);
        unusedReservedBytes -= bytes - extraBytes;
        if (response.bytes + extraBytes > this.options.bytesMax) return onSettled("answer-too-large");
        if (extraBytes > 0) return this.#requestMemory(response, { bytes: extraBytes, isLast, onSettled });
        if (isLast) this.#stopGrowing(response);
        onSettled(undefined);
        this.#grantWaitingRequests();
      },
      reserve: (bytes, onSettled) => {
        unusedReservedBytes = bytes;
        this.#requestMemory(response, { bytes, isLast: false, onSettled: () => onSettled() });
      },
      takeAll: (bytes, onSettled) =>
        this.#requestMemory(response, { bytes, isLast: true, onSettled: () => onSettled() }),
      release: () => {
        this.#releaseMemory(response);
        this.#grantWaitingRequests();
      },
    };
  }

  #requestMemory(response: BudgetedResponse, request: MemoryRequest): void {
    if (response.isSmall && this.#fitsSmallAllowance(response.bytes, request.bytes)) {
      response.bytes += request.bytes;
      this.#smallResponseBytes += request.bytes;
      return request.onSettled(undefined);
    }
    response.pendingRequest = request;
    if (response === this.#priorityResponse) this.#waitQueue.charge(response.flow, request.bytes);
    else response.ticket = this.#waitQueue.push(response.flow, response, Math.max(1, request.bytes));
    this.#grantWaitingRequests();
  }

  /**
   * Grants memory to waiting responses. A response's callback may request more memory and so re-enter this
   * method. The nested call returns at once, and the outer loop handles the new request.
   */
  #grantWaitingRequests(): void {
    if (this.#isGranting) return;
    this.#isGranting = true;
    try {
      while (this.#grantNextRequest());
    } finally {
      this.#isGranting = false;
    }
  }

  /**
   * Serves one waiting response. Returns false if nothing can be done until a response grows or is released.
   */
  #grantNextRequest(): boolean {
    const priorityResponse = this.#priorityResponse;
    if (priorityResponse?.pendingRequest !== undefined) {
      const priorityResponseBytes = priorityResponse.isSmall ? 0 : priorityResponse.bytes;
      if (!this.#fitsAsPriority(priorityResponseBytes, addedLargeBytes(priorityResponse)))
        return this.#preemptYoungest(priorityResponseBytes);
      this.#grant(priorityResponse);
      return true;
    }
    const ticket = this.#waitQueue.next;
    if (ticket === undefined) return false;
    const nextResponse = ticket.item;
    if (
      priorityResponse !== undefined &&
      !this.#fitsAsPreemptible(addedLargeBytes(nextResponse), nextResponse.pendingRequest!.isLast)
    )
      return false;
    this.#waitQueue.take(ticket);
    nextResponse.ticket = undefined;
    this.#stopGrowing(nextResponse);
    if (priorityResponse === undefined) this.#priorityResponse = nextResponse;
    else this.#grant(nextResponse);
    return true;
  }

  #grant(response: BudgetedResponse): void {
    const { bytes, isLast, onSettled } = response.pendingRequest!;
    this.#addLargeResponseBytes(response, addedLargeBytes(response));
    this.#grantCount += 1;
    if (response.isSmall) this.#smallResponseBytes -= response.bytes;
    response.isSmall = false;
    response.pendingRequest = undefined;
    response.bytes += bytes;
    if (isLast) this.#stopGrowing(response);
    else if (response !== this.#priorityResponse) {
      this.#preemptibleResponses.add(response);
      this.#preemptibleBytes += response.bytes;
    }
    onSettled(undefined);
  }

  /**
   * Frees memory for the priority response. It takes the memory from the youngest of the other incomplete
   * responses that are waiting. It does nothing while complete responses hold memory, because that memory is
   * freed once they are sent.
   */
  #preemptYoungest(priorityResponseBytes: number): boolean {
    if (this.#largeResponseBytes > priorityResponseBytes + this.#preemptibleBytes) return false;
    const youngest = [...this.#preemptibleResponses].findLast(
      ({ pendingRequest }) => pendingRequest !== undefined,
    );
    if (youngest === undefined) return false;
    const { onSettled } = youngest.pendingRequest!;
    this.#releaseMemory(youngest);
    onSettled("gave-way");
    return true;
  }

  #fitsSmallAllowance(heldBytes: number, requestedBytes: number): boolean {
    const { bytesMax } = this.options;
    const smallResponseBytesMax = Math.min(UNCOUNTED_BYTES_MAX, bytesMax * SMALL_RESPONSE_FRACTION.each);
    return (
      heldBytes + requestedBytes <= smallResponseBytesMax &&
      this.#smallResponseBytes + requestedBytes <= bytesMax * SMALL_RESPONSE_FRACTION.all
    );
  }

  /**
   * Whether the priority response may take `bytes` more. A response that exceeds the budget fits only if no
   * other large response holds memory. Under memory pressure, a new response also waits until most complete
   * responses are sent.
   */
  #fitsAsPriority(heldBytes: number, bytes: number): boolean {
    const { bytesMax } = this.options;
    if (this.#largeResponseBytes === 0) return true;
    const completeResponseBytes = this.#largeResponseBytes - this.#preemptibleBytes;
    if (
      heldBytes === 0 &&
      this.memory.isUnderPressure &&
      completeResponseBytes > 0 &&
      completeResponseBytes + bytes > bytesMax / 4
    )
      return false;
    return this.#largeResponseBytes + bytes <= bytesMax;
  }

  #fitsAsPreemptible(bytes: number, isLastRequest: boolean): boolean {
    const { bytesMax, behindFraction = 1 / 4 } = this.options;
    if (this.memory.isUnderPressure) return isLastRequest && this.#largeResponseBytes + bytes <= bytesMax / 4;
    if (this.#largeResponseBytes + bytes > bytesMax) return false;
    return isLastRequest || this.#preemptibleBytes + bytes <= bytesMax * behindFraction;
  }

  /**
   * Takes away the response's status as the priority response or as a preemptible one. It keeps its memory.
   */
  #stopGrowing(response: BudgetedResponse): void {
    if (this.#priorityResponse === response) this.#priorityResponse = undefined;
    if (this.#preemptibleResponses.delete(response)) this.#preemptibleBytes -= response.bytes;
  }

  #releaseMemory(response: BudgetedResponse): void {
    this.#stopGrowing(response);
    if (response.ticket !== undefined) this.#waitQueue.remove(response.ticket);
    if (response.isSmall) this.#smallResponseBytes -= response.bytes;
    else this.#addLargeResponseBytes(response, -response.bytes);
    invariant(
      this.#smallResponseBytes >= 0 && this.#largeResponseBytes >= 0,
      "an answer gives back only the memory that it has got",
    );
    response.bytes = 0;
    response.pendingRequest = undefined;
    response.ticket = undefined;
  }

  #addLargeResponseBytes({ flow }: BudgetedResponse, bytes: number): void {
    this.#largeResponseBytes += bytes;
    const usedBytes = this.usedBytesOf(flow) + bytes;
    if (usedBytes === 0) this.#bytesByConnection.delete(connectionKey(flow));
    else this.#bytesByConnection.set(connectionKey(flow), usedBytes);
  }
}

export function connectionKey(flow: FlowKey): string {
  return flow.join(" ");
}

/**
 * Returns how many bytes would be added to the total of large responses if this response's pending request
 * were granted. A response that was small so far also brings the bytes that it already holds.
 */
function addedLargeBytes({ isSmall, bytes, pendingRequest }: BudgetedResponse): number {
  return pendingRequest!.bytes + (isSmall ? bytes : 0);
}

/** The memory that one response has reserved from the budget. */
export interface MemoryReservation {
  /**
   * Requests memory for more bytes of the response.
   *
   * @param onSettled Called once, possibly at once: with `undefined` when there is memory, otherwise with the
   *   reason.
   * @param isLast The response is complete with these bytes.
   */
  grow(bytes: number, onSettled: (refusal: ResponseRefusal | undefined) => void, isLast?: boolean): void;
  /** Reserves memory in advance, before the response is read. Later calls of `grow` use this memory first. */
  reserve(bytes: number, onSettled: () => void): void;
  /**
   * Requests the memory for a whole response in one step, as an alternative to `grow`. The request is never
   * refused: a response that exceeds the budget waits until no other response holds memory.
   */
  takeAll(bytes: number, onSettled: () => void): void;
  /** Frees the reserved memory and cancels any pending request. Idempotent. */
  release(): void;
}

/** Responds with bytes for which `reservation` holds memory, and frees that memory once they are sent. */
export function respondWithReservation(
  bytes: Uint8Array,
  reservation: Pick<MemoryReservation, "release">,
  done: ResponseCallback,
  remainingData?: { readonly parts: PartFetcher } | { readonly chunks?: JoinedBytes },
): void {
  let isRetained = false;
  const release = (): void => reservation.release();
  done({
    kind: "ok",
    bytes,
    ...remainingData,
    memoryHandle: { retain: () => void (isRetained = true), release },
  });
  if (!isRetained) release();
}
