import { BackOff, type Clock, type Timer } from "@quorate/base";

/**
 * The backoff for repeating a progress request. The fan-out usually lags by one message, but one that is cut
 * off may lag for long.
 */
const BACK_OFF = { firstMs: 2, maxMs: 500 };
/** The limit for waiting progress requests. A further request replaces the last one. */
const WAITING_MAX = 64;

/**
 * Makes sure that the response to a client's progress request never has an older revision than the client has
 * seen. The fan-out responds with the revision of its feed, so the request is repeated until the feed has
 * caught up.
 */
export class ProgressRequests {
  /** The revision that each waiting request needs, in rising order. */
  #revisions: number[] = [];
  readonly #backOff = new BackOff(BACK_OFF);
  #retryTimer: Timer | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly requestFromFanout: () => void,
  ) {}

  /**
   * Requests progress.
   *
   * @param revision The newest revision that the client may have seen.
   */
  request(revision: number): void {
    if (this.#revisions.length === WAITING_MAX) this.#revisions.pop();
    this.#revisions.push(revision);
    this.requestFromFanout();
  }

  /**
   * Handles a progress response of the fan-out. Returns true if it is new enough to be sent to the client.
   */
  onResponse(revision: number): boolean {
    const isNewEnough = (this.#revisions[0] ?? 0) <= revision;
    this.#revisions = this.#revisions.filter((needed) => needed > revision);
    this.#retryTimer?.cancel();
    if (isNewEnough) this.#backOff.reset();
    if (this.#revisions.length > 0)
      this.#retryTimer = this.clock.setTimer(this.#backOff.next(), this.requestFromFanout);
    return isNewEnough;
  }

  close(): void {
    this.#retryTimer?.cancel();
  }
}
