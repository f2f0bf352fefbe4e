/**
 * Decides how many bytes of a transfer may be in flight.
 *
 * Nobody knows the bandwidth of a link. A window that fills a fast link puts seconds of data into the queue
 * of a slow one, and heartbeats, writes and the brokers' pings then wait behind them. TCP doesn't help,
 * because it only slows down when a queue overflows, and our messages share connections. A limit in bytes per
 * second would have to be set by hand for each link.
 *
 * So the window follows the delay, as in FAST TCP and LEDBAT (RFC 6817). The shortest round trip is that of
 * an empty queue. The window grows while a round trip takes less than `TARGET_QUEUE_DELAY_MS` longer than
 * that, and shrinks while it takes more.
 */

/**
 * The queueing delay that a transfer may add to other messages on the link. It is far below an election
 * timeout.
 */
const TARGET_QUEUE_DELAY_MS = 150;
/**
 * The flow-control window is divided into this many requests, so that the link stays busy while a request is
 * under way.
 */
const PARTS_PER_WINDOW = 8;
const PART_BYTES_MIN = 4 * 1024;
/**
 * The maximum size of a requested part of a chunk. An ordinary chunk fits into one such part, and the part
 * fits into one NATS message.
 */
const PART_BYTES_MAX = 500 * 1024;

/** The flow-control window of one transfer: how many requested bytes may be in flight. */
export class LinkWindow {
  #windowBytes = PARTS_PER_WINDOW * PART_BYTES_MIN;
  #minRoundTripMs = Infinity;

  get bytes(): number {
    return this.#windowBytes;
  }

  /** How many bytes one request may ask for. */
  get partBytes(): number {
    return Math.floor(this.#windowBytes / PARTS_PER_WINDOW);
  }

  /**
   * Adjusts the flow-control window after a response. The window at most doubles in one round trip.
   *
   * @param roundTripMs Excludes the time that the sender needed to read the bytes.
   */
  onResponse(responseBytes: number, roundTripMs: number): void {
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, roundTripMs);
    const growthFactor = Math.min(2, (this.#minRoundTripMs + TARGET_QUEUE_DELAY_MS) / roundTripMs);
    this.#resize(this.#windowBytes + responseBytes * (growthFactor - 1));
  }

  /** Halves the window after a response was lost, because the link may have become slower. */
  onLoss(): void {
    this.#resize(this.#windowBytes / 2);
  }

  #resize(bytes: number): void {
    this.#windowBytes = Math.min(
      Math.max(bytes, PARTS_PER_WINDOW * PART_BYTES_MIN),
      PARTS_PER_WINDOW * PART_BYTES_MAX,
    );
  }
}
