import { BackOff, type Clock, type Timer } from "@quorate/base";

/** The fan-out usually lags by one message. One that is cut off may lag for long. */
const BACK_OFF = { firstMs: 2, maxMs: 500 };
/** Further requests share the last place. */
const WAITING_MAX = 64;

/**
 * Keeps the response to a client's request for progress from naming a revision before one that the client has seen. The fan-out answers with
 * the revision of its feed, so it is asked again until the feed has caught up.
 */
export class ProgressRequests {
  /** The revision that each waiting request needs, in rising order. */
  #revisions: number[] = [];
  readonly #backOff = new BackOff(BACK_OFF);
  #again: Timer | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly askFanout: () => void,
  ) {}

  /** @param revision The newest one that the client may have seen. */
  request(revision: number): void {
    if (this.#revisions.length === WAITING_MAX) this.#revisions.pop();
    this.#revisions.push(revision);
    this.askFanout();
  }

  /** Takes a response of the fan-out. @returns True if the client may get it. */
  answered(revision: number): boolean {
    const isEnough = (this.#revisions[0] ?? 0) <= revision;
    this.#revisions = this.#revisions.filter((needed) => needed > revision);
    this.#again?.cancel();
    if (isEnough) this.#backOff.reset();
    if (this.#revisions.length > 0) this.#again = this.clock.setTimer(this.#backOff.next(), this.askFanout);
    return isEnough;
  }

  close(): void {
    this.#again?.cancel();
  }
}
