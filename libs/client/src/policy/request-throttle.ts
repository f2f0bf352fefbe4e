import { Deque, type Clock, type Timer } from "@quorate/base";

const REQUESTS_IN_FLIGHT_MAX = 128;
/**
 * While requests are queued, all requests in flight stop counting against the limit after this time.
 * Otherwise a hanging server would block the requests to all other servers.
 */
const SLOT_TIMEOUT_MS = 50;

/**
 * Limits how many requests are in flight at once. If tens of thousands of watches sent their requests
 * together, the responses would come after the timeout. Every watch would then retry, and none would ever be
 * served.
 */
export class RequestThrottle {
  readonly #queuedRequests = new Deque<{ readonly send: () => void; readonly dueAt: number }>();
  /** One token object for each request in flight. */
  readonly #slots = new Set<object>();
  #timer: Timer | undefined;

  /** @param waitMsMax After this time a request is sent although no slot is free. */
  constructor(
    private readonly clock: Clock,
    private readonly waitMsMax = Infinity,
  ) {}

  /**
   * Calls `send` when fewer than the maximum number of requests are in flight, possibly at once. If `send`
   * sends a request, it must call {@link take}.
   */
  whenFree(send: () => void): void {
    this.#queuedRequests.push({ send, dueAt: this.clock.now() + this.waitMsMax });
    this.#sendWaiting();
  }

  /**
   * Takes a slot for a request.
   *
   * @returns The function that releases the slot. Call it when the request has ended.
   */
  take(): () => void {
    const slot = {};
    this.#slots.add(slot);
    return () => {
      if (this.#slots.delete(slot)) this.#sendWaiting();
    };
  }

  #sendWaiting(): void {
    for (let next = this.#queuedRequests.peek(); next !== undefined; next = this.#queuedRequests.peek()) {
      if (this.#slots.size >= REQUESTS_IN_FLIGHT_MAX && this.clock.now() < next.dueAt) break;
      this.#queuedRequests.shift()!.send();
    }
    if (this.#queuedRequests.size === 0) return;
    this.#timer ??= this.clock.setTimer(SLOT_TIMEOUT_MS, () => {
      this.#timer = undefined;
      this.#slots.clear();
      this.#sendWaiting();
    });
  }
}
