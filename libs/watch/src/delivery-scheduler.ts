import { FairQueue, type Ticket } from "@quorate/fair";
import type { HubStream } from "./watcher";

/**
 * Schedules the watch streams that have items to deliver. An event is shared by all streams until their
 * deliveries are encoded, so one large value could turn into hundreds of copies at once. Therefore large
 * deliveries wait in a queue that is fair among clients, and only small deliveries are sent at once.
 */
export class DeliveryScheduler {
  readonly #smallDeliveries = new Set<HubStream>();
  readonly #largeDeliveries = new FairQueue<HubStream>();
  readonly #tickets = new Map<HubStream, Ticket<HubStream>>();
  /** The total size of all large deliveries that `take` has returned so far. */
  takenBytes = 0;

  constructor(private readonly smallBytesMax = Infinity) {}

  get hasLargeDeliveries(): boolean {
    return this.#largeDeliveries.size > 0;
  }

  isLarge(stream: HubStream): boolean {
    return stream.queue.waitingBytes > this.smallBytesMax;
  }

  /** Schedules a watch stream for delivery. Call this method after each item that is pushed to the stream. */
  add(stream: HubStream): void {
    if (!this.isLarge(stream)) return void this.#smallDeliveries.add(stream);
    if (this.#tickets.has(stream)) return;
    this.#smallDeliveries.delete(stream);
    this.#tickets.set(stream, this.#largeDeliveries.push(stream.flow, stream, stream.queue.waitingBytes));
  }

  delete(stream: HubStream): void {
    this.#smallDeliveries.delete(stream);
    const ticket = this.#tickets.get(stream);
    if (ticket !== undefined) this.#largeDeliveries.remove(ticket);
    this.#tickets.delete(stream);
  }

  /**
   * Takes the watch streams to deliver now: all streams with small deliveries, and streams with large
   * deliveries until these add up to `largeBytesBudget`.
   */
  take(largeBytesBudget: number): HubStream[] {
    const streams = [...this.#smallDeliveries];
    this.#smallDeliveries.clear();
    for (
      const takenBytesLimit = this.takenBytes + largeBytesBudget;
      this.hasLargeDeliveries && this.takenBytes < takenBytesLimit;
    ) {
      const { item: stream, cost } = this.#largeDeliveries.next!;
      this.#largeDeliveries.shift();
      // Charges the client for the items that were added while the stream waited in the fair queue.
      this.#largeDeliveries.charge(stream.flow, stream.queue.waitingBytes - cost);
      this.#tickets.delete(stream);
      this.takenBytes += stream.queue.waitingBytes;
      streams.push(stream);
    }
    return streams;
  }
}
