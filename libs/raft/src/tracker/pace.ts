/**
 * Estimates how many bytes may be under way to a follower without holding up other messages.
 *
 * The window that fills a fast link puts many seconds of data into the queue of a slow one. Heartbeats and the brokers' pings wait behind
 * them, the brokers drop their route, and all is sent again. A limit in bytes per second would have to be set by hand for each link. So each
 * response counts as a measurement, as for the parts of a snapshot: the bytes that were under way have needed this many ticks.
 */

/** A queue may add less than this many ticks to a round trip. It is far below an election timeout. */
const QUEUE_TICKS = 3;
/** By then a connection that has delivered nothing counts as broken. */
const PATIENCE_TICKS_MAX = 50;

/** The speed of the link to one follower. */
export class Pace {
  #bytes: number;
  /** The round trip without a queue. It includes the follower's disk. */
  #emptyTicks = 0;

  constructor(private readonly bytesMin: number) {
    this.#bytes = bytesMin;
  }

  /** The size of the window. Light traffic doesn't enlarge it, because that says nothing about the link. */
  get bytes(): number {
    return this.#bytes;
  }

  /** @param queued The bytes that were under way when the append left, with its own. */
  answered(queued: number, ticks: number): void {
    // So few bytes make no queue. If they take long, the link is long or the disk is slow, and a smaller window wouldn't help.
    if (queued <= 2 * this.bytesMin || ticks < this.#emptyTicks) this.#emptyTicks = ticks;
    // The response may have come just before the next tick.
    const fitting = (queued * this.#windowTicks) / (ticks + 1);
    this.#bytes = Math.max(fitting, ticks < this.#windowTicks ? this.#bytes : this.bytesMin);
  }

  /** Returns twice the ticks that `queued` bytes are expected to need. */
  patienceFor(queued: number): number {
    return Math.min(Math.floor((2 * queued * this.#windowTicks) / this.#bytes), PATIENCE_TICKS_MAX);
  }

  get #windowTicks(): number {
    return this.#emptyTicks + QUEUE_TICKS;
  }
}
