import { BackOff, type Clock, type Timer } from "@quorate/base";

/**
 * The backoff for repeating a watch progress request while the fan-out lags. It starts short, because the
 * fan-out usually lags by only one message. It grows, because a fan-out that has lost contact with the leader
 * may lag for a long time.
 */
const BACK_OFF = { firstMs: 2, maxMs: 500 };
/**
 * The maximum number of waiting progress requests. At the limit, a new request replaces the newest waiting
 * request.
 */
const WAITING_REQUESTS_MAX = 64;

/**
 * Makes sure that the response to a watch progress request never has an older revision than the client has
 * already seen. The fan-out responds with the last revision that it has received from a raft-node. So the
 * request is repeated until the fan-out has caught up.
 */
export class ProgressRequests {
  /** For each waiting progress request, the lowest revision that its response may have. In rising order. */
  #requiredRevisions: number[] = [];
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
    if (this.#requiredRevisions.length === WAITING_REQUESTS_MAX) this.#requiredRevisions.pop();
    this.#requiredRevisions.push(revision);
    this.requestFromFanout();
  }

  /**
   * Handles a progress response of the fan-out. Returns true if it is new enough to be sent to the client.
   */
  onResponse(revision: number): boolean {
    const isNewEnough = (this.#requiredRevisions[0] ?? 0) <= revision;
    this.#requiredRevisions = this.#requiredRevisions.filter(
      (requiredRevision) => requiredRevision > revision,
    );
    this.#retryTimer?.cancel();
    if (isNewEnough) this.#backOff.reset();
    if (this.#requiredRevisions.length > 0)
      this.#retryTimer = this.clock.setTimer(this.#backOff.next(), this.requestFromFanout);
    return isNewEnough;
  }

  close(): void {
    this.#retryTimer?.cancel();
  }
}
