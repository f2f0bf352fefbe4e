/**
 * Limits the memory that a gateway uses for large responses.
 *
 * A large response is joined from slices, and its size is known only when it is complete. So its memory can't
 * be reserved in advance. Granting memory on request, until none is left, ends in a deadlock: with a budget
 * of 100 MiB, two responses of 80 MiB get 50 MiB each, and each waits for the other. Joining only one
 * response at a time avoids that, but makes every response wait for the largest.
 *
 * So one incomplete response is the *first*. It may grow to the whole budget, and therefore always completes.
 * The incomplete responses *behind* it share a part of the budget, by default a quarter, and then wait. If
 * the first response needs their memory as well, the youngest one that waits is *preempted*: it loses its
 * memory, and must be read again. In the example, the second response stops at 25 MiB, and is preempted when
 * the first grows beyond 75 MiB. The small share limits how much work is lost like this.
 *
 * A complete response holds its memory until it is sent. It is never preempted, and neither is any other
 * while such memory will still be freed. *Small* responses have a small allowance on top of the budget, so
 * that they don't wait for *large* ones. Waiting responses are queued fairly by client and bytes.
 */
import { invariant, type JoinedBytes } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { NO_PRESSURE, type MemoryPressure } from "@quorate/memory";
import type { FlowKey } from "@quorate/protocol";
import type { PartFetcher } from "../call/part-fetcher";
import type { ResponseCallback } from "../call/api-method";

/** Why a response gets no memory: it exceeds the budget, or it was preempted by an earlier response. */
export type ResponseRefusal = "answer-too-large" | "gave-way";

/**
 * Responses up to this size aren't counted against the budget. Larger ones count until the client has them.
 */
const UNCOUNTED_BYTES_MAX = 2 * 1024 * 1024;
/** The size up to which responses aren't counted while the process is under memory pressure. */
const UNCOUNTED_BYTES_MAX_UNDER_PRESSURE = 16 * 1024;

/**
 * A response is small up to the fraction `each` of the budget. All small responses together may use the
 * fraction `all`, on top of the budget.
 */
const SMALL_FRACTION = { each: 1 / 32, all: 1 / 8 };

export interface ResponseBudgetOptions {
  readonly bytesMax: number;
  /**
   * The fraction of the budget for the incomplete responses behind the first one. They may be preempted, so a
   * small fraction loses less work. Default: a quarter.
   */
  readonly behindFraction?: number;
}

/** A response that holds memory or waits for some. */
interface Holder {
  readonly flow: FlowKey;
  bytes: number;
  /** True while its bytes count against the allowance for small responses. */
  isSmall: boolean;
  pendingRequest: MemoryRequest | undefined;
  ticket: Ticket<Holder> | undefined;
}

interface MemoryRequest {
  readonly bytes: number;
  /** True if the response needs no more after this. */
  readonly isLast: boolean;
  readonly onSettled: (refusal: ResponseRefusal | undefined) => void;
}

/**
 * Allocates the memory for large responses. Each response requests it through a {@link MemoryReservation}.
 */
export class ResponseBudget {
  readonly #queue = new FairQueue<Holder>();
  #first: Holder | undefined;
  /** The incomplete responses behind the first one, in the order in which they got memory. */
  readonly #behind = new Set<Holder>();
  #behindBytes = 0;
  #largeBytes = 0;
  #smallBytes = 0;
  /** The bytes of large responses, by connection. */
  readonly #byConnection = new Map<string, number>();
  #grants = 0;
  #isServing = false;

  constructor(
    private readonly options: ResponseBudgetOptions,
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  /** True if a response waits for the memory of others. */
  get hasWaiting(): boolean {
    return this.#queue.size > 0 || this.#first?.pendingRequest !== undefined;
  }

  /**
   * Records a response that has arrived.
   *
   * @returns True if it is so large that it needs a reservation.
   */
  recordArrival(bytes: number): boolean {
    this.memory.recordAllocation(bytes);
    return bytes > (this.memory.isUnderPressure ? UNCOUNTED_BYTES_MAX_UNDER_PRESSURE : UNCOUNTED_BYTES_MAX);
  }

  /**
   * True if a new response would get these bytes at once.
   *
   * @param isLast True if the response needs no more than these.
   */
  hasCapacity(bytes: number, isLast: boolean): boolean {
    if (this.#fitsSmall(0, bytes)) return true;
    if (this.hasWaiting) return false;
    return this.#first === undefined ? this.#fitsFirst(0, bytes) : this.#fitsBehind(bytes, isLast);
  }

  get bytesMax(): number {
    return this.options.bytesMax;
  }

  /** The bytes in use by all responses. */
  get usedBytes(): number {
    return this.#largeBytes + this.#smallBytes;
  }

  /** Returns the bytes in use by the large responses of one connection. */
  usedBytesOf(flow: FlowKey): number {
    return this.#byConnection.get(connectionKey(flow)) ?? 0;
  }

  /**
   * Counts the grants of memory to large responses. It stands still while slow readers hold all of the
   * memory.
   */
  get grants(): number {
    return this.#grants;
  }

  open(flow: FlowKey): MemoryReservation {
    const holder: Holder = { flow, bytes: 0, isSmall: true, pendingRequest: undefined, ticket: undefined };
    let reserved = 0;
    return {
      grow: (bytes, onSettled, isLast = false) => {
        const extraBytes = Math.max(0, bytes - reserved);
        reserved -= bytes - extraBytes;
        if (holder.bytes + extraBytes > this.options.bytesMax) return onSettled("answer-too-large");
        if (extraBytes > 0) return this.#request(holder, { bytes: extraBytes, isLast, onSettled });
        if (isLast) this.#stopGrowing(holder);
        onSettled(undefined);
        this.#serve();
      },
      reserve: (bytes, onSettled) => {
        reserved = bytes;
        this.#request(holder, { bytes, isLast: false, onSettled: () => onSettled() });
      },
      takeAll: (bytes, onSettled) =>
        this.#request(holder, { bytes, isLast: true, onSettled: () => onSettled() }),
      release: () => {
        this.#drop(holder);
        this.#serve();
      },
    };
  }

  #request(holder: Holder, request: MemoryRequest): void {
    if (holder.isSmall && this.#fitsSmall(holder.bytes, request.bytes)) {
      holder.bytes += request.bytes;
      this.#smallBytes += request.bytes;
      return request.onSettled(undefined);
    }
    holder.pendingRequest = request;
    if (holder === this.#first) this.#queue.charge(holder.flow, request.bytes);
    else holder.ticket = this.#queue.push(holder.flow, holder, Math.max(1, request.bytes));
    this.#serve();
  }

  /**
   * Grants memory to waiting responses. Their callbacks may request more and so call this again. The loop
   * that already runs then serves them.
   */
  #serve(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    try {
      while (this.#serveNext());
    } finally {
      this.#isServing = false;
    }
  }

  /**
   * Serves one waiting response. Returns false if nothing can be done until a response grows or is released.
   */
  #serveNext(): boolean {
    const first = this.#first;
    if (first?.pendingRequest !== undefined) {
      const ownBytes = first.isSmall ? 0 : first.bytes;
      if (!this.#fitsFirst(ownBytes, addedLargeBytes(first))) return this.#preemptYoungest(ownBytes);
      this.#grant(first);
      return true;
    }
    const ticket = this.#queue.next;
    if (ticket === undefined) return false;
    const next = ticket.item;
    if (first !== undefined && !this.#fitsBehind(addedLargeBytes(next), next.pendingRequest!.isLast))
      return false;
    this.#queue.take(ticket);
    next.ticket = undefined;
    this.#stopGrowing(next);
    if (first === undefined) this.#first = next;
    else this.#grant(next);
    return true;
  }

  #grant(holder: Holder): void {
    const { bytes, isLast, onSettled } = holder.pendingRequest!;
    this.#countLarge(holder, addedLargeBytes(holder));
    this.#grants += 1;
    if (holder.isSmall) this.#smallBytes -= holder.bytes;
    holder.isSmall = false;
    holder.pendingRequest = undefined;
    holder.bytes += bytes;
    if (isLast) this.#stopGrowing(holder);
    else if (holder !== this.#first) {
      this.#behind.add(holder);
      this.#behindBytes += holder.bytes;
    }
    onSettled(undefined);
  }

  /**
   * Preempts the youngest waiting response behind the first one, unless complete responses will free some
   * memory.
   */
  #preemptYoungest(firstBytes: number): boolean {
    if (this.#largeBytes > firstBytes + this.#behindBytes) return false;
    const youngest = [...this.#behind].findLast(({ pendingRequest: waiting }) => waiting !== undefined);
    if (youngest === undefined) return false;
    const { onSettled } = youngest.pendingRequest!;
    this.#drop(youngest);
    onSettled("gave-way");
    return true;
  }

  #fitsSmall(ownBytes: number, bytes: number): boolean {
    const { bytesMax } = this.options;
    const eachMax = Math.min(UNCOUNTED_BYTES_MAX, bytesMax * SMALL_FRACTION.each);
    return ownBytes + bytes <= eachMax && this.#smallBytes + bytes <= bytesMax * SMALL_FRACTION.all;
  }

  /**
   * Whether the first response may take `bytes` more. A response that exceeds the budget fits only if no
   * other large response holds memory. Under memory pressure, a new response also waits until most complete
   * responses are sent.
   */
  #fitsFirst(ownBytes: number, bytes: number): boolean {
    const { bytesMax } = this.options;
    if (this.#largeBytes === 0) return true;
    const completeBytes = this.#largeBytes - this.#behindBytes;
    if (
      ownBytes === 0 &&
      this.memory.isUnderPressure &&
      completeBytes > 0 &&
      completeBytes + bytes > bytesMax / 4
    )
      return false;
    return this.#largeBytes + bytes <= bytesMax;
  }

  #fitsBehind(bytes: number, isLast: boolean): boolean {
    const { bytesMax, behindFraction: behindPart = 1 / 4 } = this.options;
    if (this.memory.isUnderPressure) return isLast && this.#largeBytes + bytes <= bytesMax / 4;
    if (this.#largeBytes + bytes > bytesMax) return false;
    return isLast || this.#behindBytes + bytes <= bytesMax * behindPart;
  }

  #stopGrowing(holder: Holder): void {
    if (this.#first === holder) this.#first = undefined;
    if (this.#behind.delete(holder)) this.#behindBytes -= holder.bytes;
  }

  #drop(holder: Holder): void {
    this.#stopGrowing(holder);
    if (holder.ticket !== undefined) this.#queue.remove(holder.ticket);
    if (holder.isSmall) this.#smallBytes -= holder.bytes;
    else this.#countLarge(holder, -holder.bytes);
    invariant(
      this.#smallBytes >= 0 && this.#largeBytes >= 0,
      "an answer gives back only the memory that it has got",
    );
    holder.bytes = 0;
    holder.pendingRequest = undefined;
    holder.ticket = undefined;
  }

  #countLarge({ flow }: Holder, bytes: number): void {
    this.#largeBytes += bytes;
    const usedBytes = this.usedBytesOf(flow) + bytes;
    if (usedBytes === 0) this.#byConnection.delete(connectionKey(flow));
    else this.#byConnection.set(connectionKey(flow), usedBytes);
  }
}

export function connectionKey(flow: FlowKey): string {
  return flow.join(" ");
}

/** Returns the bytes that a holder's pending request would add to those of large responses. */
function addedLargeBytes({ isSmall, bytes, pendingRequest }: Holder): number {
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
  /** Waits for memory before the response is read. `grow` uses it up first. */
  reserve(bytes: number, onSettled: () => void): void;
  /**
   * Takes the memory for a whole response at once, instead of `grow`. It is never refused: if the response
   * exceeds the budget, it waits until no other response holds memory.
   */
  takeAll(bytes: number, onSettled: () => void): void;
  /** Frees the memory and ends a wait. Idempotent. */
  release(): void;
}

/** Responds with bytes for which `reservation` holds memory, and frees that memory once they are sent. */
export function respondWithReservation(
  bytes: Uint8Array,
  reservation: Pick<MemoryReservation, "release">,
  done: ResponseCallback,
  remainder?: { readonly parts: PartFetcher } | { readonly chunks?: JoinedBytes },
): void {
  let isRetained = false;
  const release = (): void => reservation.release();
  done({
    kind: "ok",
    bytes,
    ...remainder,
    memoryHandle: { retain: () => void (isRetained = true), release },
  });
  if (!isRetained) release();
}
