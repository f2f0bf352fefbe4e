/**
 * Limits the memory that a gateway uses for large responses.
 *
 * A large response is joined from slices, and its size is known only when it is complete. So its memory can't be reserved in advance. Giving
 * memory to whoever asks, until none is left, ends in a deadlock: with a budget of 100 MiB, two responses of 80 MiB get 50 MiB each, and each
 * waits for the other. Joining only one answer at a time avoids that, but makes every response wait for the largest.
 *
 * So one incomplete answer is the *first*. It may grow to the whole budget, and therefore always ends. The incomplete answers *behind* it
 * share a part of the budget, by default a quarter, and then wait. If the first response needs their memory as well, the youngest one that
 * waits *gives way*: it loses its memory, and must be read again. In the example, the second response stops at 25 MiB, and gives way when the
 * first grows beyond 75 MiB. The small share limits how much work is lost like this.
 *
 * A complete response holds its memory until it is sent. It never gives way, and nobody has to give way while such memory will still be
 * freed. *Short* answers have a small allowance on top of the budget, so that they don't wait for *long* ones. Among the responses that wait,
 * clients take turns by bytes.
 */
import { invariant, type JoinedBytes } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import type { Share } from "@quorate/protocol";
import { NO_PRESSURE, type MemoryPressure } from "@quorate/service";
import type { AnswerParts } from "../call/answer-parts";
import type { AnswerCallback } from "../call/api-method";

/** Why a response gets no memory: it exceeds the budget, or a response before it needed what it held. */
export type AnswerRefusal = "answer-too-large" | "gave-way";

/** Larger responses count as memory in use until the client has them. */
const FREE_BYTES_MAX = 2 * 1024 * 1024;
/** The same while the process is short of memory. */
const SHORT_FREE_BYTES_MAX = 16 * 1024;

/** A response is short up to the part `each` of the budget. All short responses together may take the part `all`, on top of the budget. */
const SHORT_PART = { each: 1 / 32, all: 1 / 8 };

export interface AnswerBudgetOptions {
  readonly bytesMax: number;
  /**
   * The part of the budget for the incomplete answers behind the first one. They may have to give way, so a small part loses less work.
   * Default: a quarter.
   */
  readonly behindPart?: number;
}

/** A response that holds memory or waits for some. */
interface Holder {
  readonly share: Share;
  bytes: number;
  /** True while its bytes count as those of a short response. */
  isShort: boolean;
  waiting: MemoryRequest | undefined;
  ticket: Ticket<Holder> | undefined;
}

interface MemoryRequest {
  readonly bytes: number;
  /** True if the response needs no more after this. */
  readonly isLast: boolean;
  readonly settled: (refusal: AnswerRefusal | undefined) => void;
}

/** Hands out the memory for large responses. Each response asks for it through an {@link AnswerClaim}. */
export class AnswerBudget {
  readonly #queue = new FairQueue<Holder>();
  #first: Holder | undefined;
  /** In the order in which they got memory. */
  readonly #behind = new Set<Holder>();
  #behindBytes = 0;
  #longBytes = 0;
  #shortBytes = 0;
  /** The bytes of long responses, by connection. */
  readonly #byConnection = new Map<string, number>();
  #grants = 0;
  #isServing = false;

  constructor(
    private readonly options: AnswerBudgetOptions,
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  /** True if a response waits for the memory of others. */
  get hasWaiting(): boolean {
    return this.#queue.size > 0 || this.#first?.waiting !== undefined;
  }

  /** Notes a response that has arrived. @returns True if it is so large that it needs a claim. */
  noteArrival(bytes: number): boolean {
    this.memory.took(bytes);
    return bytes > (this.memory.isShort ? SHORT_FREE_BYTES_MAX : FREE_BYTES_MAX);
  }

  /** True if a new response would get these bytes at once. @param isLast They are all of it. */
  hasRoom(bytes: number, isLast: boolean): boolean {
    if (this.#fitsShort(0, bytes)) return true;
    if (this.hasWaiting) return false;
    return this.#first === undefined ? this.#fitsFirst(0, bytes) : this.#fitsBehind(bytes, isLast);
  }

  get bytesMax(): number {
    return this.options.bytesMax;
  }

  /** Bytes held by all answers. */
  get held(): number {
    return this.#longBytes + this.#shortBytes;
  }

  /** The bytes that the long responses of one connection hold. */
  heldBy(share: Share): number {
    return this.#byConnection.get(connectionOf(share)) ?? 0;
  }

  /** Changes whenever a long response gets memory. It stands still while clients that read slowly hold all of it. */
  get grants(): number {
    return this.#grants;
  }

  open(share: Share): AnswerClaim {
    const holder: Holder = { share, bytes: 0, isShort: true, waiting: undefined, ticket: undefined };
    let reserved = 0;
    return {
      grow: (bytes, settled, isLast = false) => {
        const more = Math.max(0, bytes - reserved);
        reserved -= bytes - more;
        if (holder.bytes + more > this.options.bytesMax) return settled("answer-too-large");
        if (more > 0) return this.#ask(holder, { bytes: more, isLast, settled });
        if (isLast) this.#stopGrowing(holder);
        settled(undefined);
        this.#serve();
      },
      reserve: (bytes, settled) => {
        reserved = bytes;
        this.#ask(holder, { bytes, isLast: false, settled: () => settled() });
      },
      takeAll: (bytes, settled) => this.#ask(holder, { bytes, isLast: true, settled: () => settled() }),
      release: () => {
        this.#drop(holder);
        this.#serve();
      },
    };
  }

  #ask(holder: Holder, request: MemoryRequest): void {
    if (holder.isShort && this.#fitsShort(holder.bytes, request.bytes)) {
      holder.bytes += request.bytes;
      this.#shortBytes += request.bytes;
      return request.settled(undefined);
    }
    holder.waiting = request;
    if (holder === this.#first) this.#queue.charge(holder.share, request.bytes);
    else holder.ticket = this.#queue.push(holder.share, holder, Math.max(1, request.bytes));
    this.#serve();
  }

  /** Gives memory to waiting responses. Their callbacks may ask for more and so call this again. The loop that already runs serves them. */
  #serve(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    try {
      while (this.#serveNext());
    } finally {
      this.#isServing = false;
    }
  }

  /** @returns False if nothing can be done until a response grows or is released. */
  #serveNext(): boolean {
    const first = this.#first;
    if (first?.waiting !== undefined) {
      const own = first.isShort ? 0 : first.bytes;
      if (!this.#fitsFirst(own, longBytesOf(first))) return this.#takeFromBehind(own);
      this.#grant(first);
      return true;
    }
    const ticket = this.#queue.next;
    if (ticket === undefined) return false;
    const next = ticket.item;
    if (first !== undefined && !this.#fitsBehind(longBytesOf(next), next.waiting!.isLast)) return false;
    this.#queue.take(ticket);
    next.ticket = undefined;
    this.#stopGrowing(next);
    if (first === undefined) this.#first = next;
    else this.#grant(next);
    return true;
  }

  #grant(holder: Holder): void {
    const { bytes, isLast, settled } = holder.waiting!;
    this.#countLong(holder, longBytesOf(holder));
    this.#grants += 1;
    if (holder.isShort) this.#shortBytes -= holder.bytes;
    holder.isShort = false;
    holder.waiting = undefined;
    holder.bytes += bytes;
    if (isLast) this.#stopGrowing(holder);
    else if (holder !== this.#first) {
      this.#behind.add(holder);
      this.#behindBytes += holder.bytes;
    }
    settled(undefined);
  }

  /** Takes the memory of the youngest answer behind the first one, unless complete responses will free some. */
  #takeFromBehind(firstBytes: number): boolean {
    if (this.#longBytes > firstBytes + this.#behindBytes) return false;
    const youngest = [...this.#behind].findLast(({ waiting }) => waiting !== undefined);
    if (youngest === undefined) return false;
    const { settled } = youngest.waiting!;
    this.#drop(youngest);
    settled("gave-way");
    return true;
  }

  #fitsShort(own: number, bytes: number): boolean {
    const { bytesMax } = this.options;
    const eachMax = Math.min(FREE_BYTES_MAX, bytesMax * SHORT_PART.each);
    return own + bytes <= eachMax && this.#shortBytes + bytes <= bytesMax * SHORT_PART.all;
  }

  /**
   * Whether the first response may take `bytes` more. A response that exceeds the budget fits only if no other long response holds memory. While
   * the process is short of memory, a new response also waits until most complete responses are sent.
   */
  #fitsFirst(own: number, bytes: number): boolean {
    const { bytesMax } = this.options;
    if (this.#longBytes === 0) return true;
    const complete = this.#longBytes - this.#behindBytes;
    if (own === 0 && this.memory.isShort && complete > 0 && complete + bytes > bytesMax / 4) return false;
    return this.#longBytes + bytes <= bytesMax;
  }

  #fitsBehind(bytes: number, isLast: boolean): boolean {
    const { bytesMax, behindPart = 1 / 4 } = this.options;
    if (this.memory.isShort) return isLast && this.#longBytes + bytes <= bytesMax / 4;
    if (this.#longBytes + bytes > bytesMax) return false;
    return isLast || this.#behindBytes + bytes <= bytesMax * behindPart;
  }

  #stopGrowing(holder: Holder): void {
    if (this.#first === holder) this.#first = undefined;
    if (this.#behind.delete(holder)) this.#behindBytes -= holder.bytes;
  }

  #drop(holder: Holder): void {
    this.#stopGrowing(holder);
    if (holder.ticket !== undefined) this.#queue.remove(holder.ticket);
    if (holder.isShort) this.#shortBytes -= holder.bytes;
    else this.#countLong(holder, -holder.bytes);
    invariant(
      this.#shortBytes >= 0 && this.#longBytes >= 0,
      "an answer gives back only the memory that it has got",
    );
    holder.bytes = 0;
    holder.waiting = holder.ticket = undefined;
  }

  #countLong({ share }: Holder, bytes: number): void {
    this.#longBytes += bytes;
    const held = this.heldBy(share) + bytes;
    if (held === 0) this.#byConnection.delete(connectionOf(share));
    else this.#byConnection.set(connectionOf(share), held);
  }
}

export function connectionOf(share: Share): string {
  return share.join(" ");
}

/** The bytes that the request of a holder adds to those of long responses. */
function longBytesOf({ isShort, bytes, waiting }: Holder): number {
  return waiting!.bytes + (isShort ? bytes : 0);
}

/** The memory of one answer. */
export interface AnswerClaim {
  /**
   * @param settled Called once, possibly at once: with `undefined` when there is memory, otherwise with the reason.
   * @param isLast The response is complete with these bytes.
   */
  grow(bytes: number, settled: (refusal: AnswerRefusal | undefined) => void, isLast?: boolean): void;
  /** Waits for memory before the response is read. `grow` uses it up first. */
  reserve(bytes: number, settled: () => void): void;
  /**
   * Takes the memory for a whole response at once, instead of `grow`. It is never refused: if the response exceeds the budget, it
   * waits until no other response holds memory.
   */
  takeAll(bytes: number, settled: () => void): void;
  /** Frees the memory and ends a wait. Idempotent. */
  release(): void;
}

/** Answers with bytes that `claim` has memory for, and frees it once they are sent. */
export function answerHolding(
  bytes: Uint8Array,
  claim: Pick<AnswerClaim, "release">,
  done: AnswerCallback,
  rest?: { readonly parts: AnswerParts } | { readonly pieces?: JoinedBytes },
): void {
  let kept = false;
  const release = (): void => claim.release();
  done({ kind: "ok", bytes, ...rest, hold: { keep: () => void (kept = true), release } });
  if (!kept) release();
}
