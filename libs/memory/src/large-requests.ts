import type { Clock, Instant, Timer } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import type { Share } from "@quorate/protocol";
import { NO_PRESSURE, type MemoryPressure } from "./memory-pressure";

/** A request of which the client may send only this much before it is its turn. HTTP/2 begins with this window. */
export const FIRST_BYTES = 65_535;

/** A request whose size is known, and whose client waits for the permission to send the rest. */
export interface LargeRequest {
  /** True until all of it has arrived. */
  readonly isIncomplete: boolean;
  /** Lets the client send the rest. */
  admit(bytes: number): void;
  giveUp(why: "too-many"): void;
}

interface Place {
  readonly bytes: number;
  readonly since: Instant;
}

/** The size of all admitted requests while memory is short. The queue of writes holds them all. */
const SHORT_BYTES_MAX = 3 * 1024 * 1024;
const CHECK_MS = 500;
/** A request that hasn't arrived after this time loses its place, so that a slow client blocks no other. It may still arrive. */
const ARRIVAL_MS = 2000;
/** A request that has waited for this long is refused. */
const WAIT_MS = 20_000;
/** Its client is told to come back after this time. */
export const RETRY_MS = 1000;

/**
 * Lets clients send large requests in turn, as fast as they are answered. If all sent at once, a small memory would be full of halves of
 * requests, and the gateway would spend its time on reading what it has to refuse.
 */
export class LargeRequests {
  readonly #turns = new FairQueue<LargeRequest>();
  readonly #waiting = new Map<
    LargeRequest,
    { readonly ticket: Ticket<LargeRequest>; readonly since: Instant }
  >();
  readonly #admitted = new Map<LargeRequest, Place>();
  #bytes = 0;
  #timer: Timer | undefined;

  /** @param bytesMax The size of all admitted requests. One alone may be larger. */
  constructor(
    private readonly bytesMax: number,
    private readonly clock: Clock,
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  enter(request: LargeRequest, bytes: number, share: Share): void {
    this.#waiting.set(request, { ticket: this.#turns.push(share, request, bytes), since: this.clock.now() });
    this.#admit();
  }

  /** The request was answered, or its client is gone. Idempotent. */
  leave(request: LargeRequest): void {
    this.#endWait(request);
    this.#bytes -= this.#admitted.get(request)?.bytes ?? 0;
    this.#admitted.delete(request);
    this.#admit();
  }

  #admit(): void {
    const bytesMax = this.memory.isShort ? SHORT_BYTES_MAX : this.bytesMax;
    for (let ticket = this.#turns.next; ticket !== undefined; ticket = this.#turns.next) {
      const { item: request, cost: bytes } = ticket;
      if (this.#bytes > 0 && this.#bytes + bytes > bytesMax) break;
      this.#turns.take(ticket);
      this.#waiting.delete(request);
      this.#admitted.set(request, { bytes, since: this.clock.now() });
      this.#bytes += bytes;
      request.admit(bytes);
    }
    if (this.#waiting.size > 0) this.#timer ??= this.clock.setTimer(CHECK_MS, () => this.#check());
  }

  #endWait(request: LargeRequest): void {
    const ticket = this.#waiting.get(request)?.ticket;
    if (ticket !== undefined) this.#turns.remove(ticket);
    this.#waiting.delete(request);
  }

  #check(): void {
    this.#timer = undefined;
    const now = this.clock.now();
    for (const [request, { since }] of this.#admitted)
      if (request.isIncomplete && now - since >= ARRIVAL_MS) this.leave(request);
    for (const [request, { since }] of this.#waiting) {
      if (now - since < WAIT_MS) break;
      this.#endWait(request);
      request.giveUp("too-many");
    }
    this.#admit();
  }
}
