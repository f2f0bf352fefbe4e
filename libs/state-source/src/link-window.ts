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

/** The delay that a transfer may add to other messages. It is far below an election timeout. */
const TARGET_QUEUE_DELAY_MS = 150;
/** A window has this many parts, so that the link stays busy while a request is under way. */
const PARTS_PER_WINDOW = 8;
const PART_BYTES_MIN = 4 * 1024;
/** An ordinary chunk fits into one such part, and the part into one message of the broker. */
const PART_BYTES_MAX = 500 * 1024;

/** The window of one transfer. */
export class LinkWindow {
  #bytes = PARTS_PER_WINDOW * PART_BYTES_MIN;
  #shortestMs = Infinity;

  get bytes(): number {
    return this.#bytes;
  }

  /** How many bytes one request may ask for. */
  get partBytes(): number {
    return Math.floor(this.#bytes / PARTS_PER_WINDOW);
  }

  /**
   * Adjusts the window after a response. It at most doubles in one round trip.
   *
   * @param roundTripMs Excludes the time that the sender needed to read the bytes.
   */
  onResponse(bytes: number, roundTripMs: number): void {
    this.#shortestMs = Math.min(this.#shortestMs, roundTripMs);
    const factor = Math.min(2, (this.#shortestMs + TARGET_QUEUE_DELAY_MS) / roundTripMs);
    this.#resize(this.#bytes + bytes * (factor - 1));
  }

  /** Halves the window after a response was lost, because the link may have become slower. */
  onLoss(): void {
    this.#resize(this.#bytes / 2);
  }

  #resize(bytes: number): void {
    this.#bytes = Math.min(
      Math.max(bytes, PARTS_PER_WINDOW * PART_BYTES_MIN),
      PARTS_PER_WINDOW * PART_BYTES_MAX,
    );
  }
}
