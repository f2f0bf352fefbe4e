/**
 * Estimates how many bytes may be in flight to a follower without holding up other messages.
 *
 * The window that fills a fast link puts many seconds of data into the queue of a slow one. Heartbeats and
 * the brokers' pings wait behind them, the brokers drop their route, and all is sent again. A limit in bytes
 * per second would have to be set by hand for each link. So each response counts as a measurement, as for the
 * parts of a snapshot: the bytes that were in flight have needed this many ticks.
 */

/** A queue may add less than this many ticks to a round trip. It is far below an election timeout. */
const QUEUE_TICKS = 3;
/**
 * The longest wait for the response to an append. By then a connection that has delivered nothing counts as
 * broken.
 */
const RESPONSE_TIMEOUT_TICKS_MAX = 50;

/**
 * The congestion window of the link to one follower: how many bytes may be in flight, judged by the link's
 * measured speed.
 */
export class CongestionWindow {
  #bytes: number;
  /** The round trip without a queue. It includes the follower's disk. */
  #baseRoundTripTicks = 0;

  constructor(private readonly bytesMin: number) {
    this.#bytes = bytesMin;
  }

  /** The size of the window. Light traffic doesn't enlarge it, because that says nothing about the link. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adjusts the window to one measurement: an append was acknowledged after `ticks`.
   *
   * @param bytesInFlight The bytes in flight when the append was sent, including its own.
   */
  recordAck(bytesInFlight: number, ticks: number): void {
    // So few bytes make no queue. If they take long, the link is long or the disk is slow, and a smaller
    // window wouldn't help.
    if (bytesInFlight <= 2 * this.bytesMin || ticks < this.#baseRoundTripTicks)
      this.#baseRoundTripTicks = ticks;
    // The response may have come just before the next tick.
    const estimatedBytes = (bytesInFlight * this.#windowTicks) / (ticks + 1);
    this.#bytes = Math.max(estimatedBytes, ticks < this.#windowTicks ? this.#bytes : this.bytesMin);
  }

  /** Returns twice the ticks that `bytesInFlight` are expected to need. */
  timeoutTicksFor(bytesInFlight: number): number {
    return Math.min(
      Math.floor((2 * bytesInFlight * this.#windowTicks) / this.#bytes),
      RESPONSE_TIMEOUT_TICKS_MAX,
    );
  }

  get #windowTicks(): number {
    return this.#baseRoundTripTicks + QUEUE_TICKS;
  }
}
