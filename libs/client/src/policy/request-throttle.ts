import { Deque, type Clock, type Timer } from "@quorate/base";

const UNANSWERED_MAX = 128;
/** Unanswered requests lose their places after this time. Otherwise a hanging server would stop the requests to all other servers. */
const PLACE_MS = 50;

/**
 * Lets only a few requests be under way at once. If tens of thousands of watches sent theirs together, the responses would come after
 * the timeout. Every watch would then ask again, and none would ever be served.
 */
export class RequestThrottle {
  readonly #waiting = new Deque<{ readonly send: () => void; readonly dueAt: number }>();
  readonly #places = new Set<object>();
  #timer: Timer | undefined;

  /** @param waitMsMax After this time a request is sent although no place is free. */
  constructor(
    private readonly clock: Clock,
    private readonly waitMsMax = Infinity,
  ) {}

  /** Calls `send` when a place is free, possibly at once. `send` calls {@link take} if it sends a request. */
  whenFree(send: () => void): void {
    this.#waiting.push({ send, dueAt: this.clock.now() + this.waitMsMax });
    this.#sendWaiting();
  }

  /** Takes a place for a request. @returns The function to call when the request has ended. */
  take(): () => void {
    const place = {};
    this.#places.add(place);
    return () => {
      if (this.#places.delete(place)) this.#sendWaiting();
    };
  }

  #sendWaiting(): void {
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (this.#places.size >= UNANSWERED_MAX && this.clock.now() < next.dueAt) break;
      this.#waiting.shift()!.send();
    }
    if (this.#waiting.size === 0) return;
    this.#timer ??= this.clock.setTimer(PLACE_MS, () => {
      this.#timer = undefined;
      this.#places.clear();
      this.#sendWaiting();
    });
  }
}
