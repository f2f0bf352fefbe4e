/**
 * Estimates how many bytes may be in flight to a follower without delaying other messages.
 *
 * A fixed window that is large enough for a fast link would queue many seconds of data on a slow link.
 * Heartbeats and the brokers' pings would wait behind that data, the brokers would drop their route, and
 * everything would be sent again. A limit in bytes per second would have to be set by hand for each link. So
 * each acknowledgement is used to measure the bandwidth: the bytes that were in flight took this many ticks.
 * The chunks of a snapshot are paced in the same way.
 */

/**
 * The limit for the queueing delay that appends may add to a round trip, in ticks. The limit is far below an
 * election timeout.
 */
const QUEUEING_DELAY_TICKS_MAX = 3;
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
  #windowBytes: number;
  /** The round-trip time without queueing delay. This time includes the follower's disk write. */
  #baseRoundTripTicks = 0;

  /** @param bytesMin The initial and minimum size of the window. */
  constructor(private readonly bytesMin: number) {
    this.#windowBytes = bytesMin;
  }

  /** The size of the window. Light traffic doesn't enlarge it, because that says nothing about the link. */
  get bytes(): number {
    return this.#windowBytes;
  }

  /**
   * Adjusts the window to one measurement: an append was acknowledged after `roundTripTicks`.
   *
   * @param bytesInFlight The bytes in flight when the append was sent, including its own.
   */
  recordAck(bytesInFlight: number, roundTripTicks: number): void {
    // A sample with few bytes in flight has no queueing delay, so it gives the base round-trip time. If that
    // time is long, the link has a high latency or the disk is slow, and a smaller window wouldn't help.
    if (bytesInFlight <= 2 * this.bytesMin || roundTripTicks < this.#baseRoundTripTicks)
      this.#baseRoundTripTicks = roundTripTicks;
    // Add one tick, because the response may have arrived just before the next tick.
    const estimatedWindowBytes = (bytesInFlight * this.#targetRoundTripTicks) / (roundTripTicks + 1);
    this.#windowBytes = Math.max(
      estimatedWindowBytes,
      roundTripTicks < this.#targetRoundTripTicks ? this.#windowBytes : this.bytesMin,
    );
  }

  /**
   * Returns the timeout for an acknowledgement: twice the expected transfer time of `bytesInFlight`, with an
   * upper limit.
   */
  timeoutTicksFor(bytesInFlight: number): number {
    return Math.min(
      Math.floor((2 * bytesInFlight * this.#targetRoundTripTicks) / this.#windowBytes),
      RESPONSE_TIMEOUT_TICKS_MAX,
    );
  }

  get #targetRoundTripTicks(): number {
    return this.#baseRoundTripTicks + QUEUEING_DELAY_TICKS_MAX;
  }
}
