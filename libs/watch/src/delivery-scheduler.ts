import { FairQueue, type Ticket } from "@quorate/fair";
import type { HubStream } from "./watcher";

/**
 * Schedules the watch streams that have items to deliver. All streams share one copy of an event, but
 * encoding a delivery copies the event. So one large value could turn into hundreds of copies at once. To
 * prevent that, large deliveries wait in a queue that is fair among clients. Only small deliveries are sent
 * at once.
 */
export class DeliveryScheduler {
  readonly #streamsWithSmallDelivery = new Set<HubStream>();
  readonly #largeDeliveries = new FairQueue<HubStream>();
  readonly #queueTicketsByStream = new Map<HubStream, Ticket<HubStream>>();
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
    if (!this.isLarge(stream)) return void this.#streamsWithSmallDelivery.add(stream);
    if (this.#queueTicketsByStream.has(stream)) return;
    this.#streamsWithSmallDelivery.delete(stream);
    this.#queueTicketsByStream.set(
      stream,
      this.#largeDeliveries.push(stream.flow, stream, stream.queue.waitingBytes),
    );
  }

  delete(stream: HubStream): void {
    this.#streamsWithSmallDelivery.delete(stream);
    const ticket = this.#queueTicketsByStream.get(stream);
    if (ticket !== undefined) this.#largeDeliveries.remove(ticket);
    this.#queueTicketsByStream.delete(stream);
  }

  /**
   * Takes the watch streams to deliver now: all streams with small deliveries, and streams with large
   * deliveries until these add up to `largeBytesBudget`.
   */
  take(largeBytesBudget: number): HubStream[] {
    const streams = [...this.#streamsWithSmallDelivery];
    this.#streamsWithSmallDelivery.clear();
    for (
      const takenBytesLimit = this.takenBytes + largeBytesBudget;
      this.hasLargeDeliveries && this.takenBytes < takenBytesLimit;
    ) {
      const { item: stream, cost: chargedBytes } = this.#largeDeliveries.next!;
      this.#largeDeliveries.shift();
      // Charges the client for the items that were added while the stream waited in the fair queue.
      this.#largeDeliveries.charge(stream.flow, stream.queue.waitingBytes - chargedBytes);
      this.#queueTicketsByStream.delete(stream);
      this.takenBytes += stream.queue.waitingBytes;
      streams.push(stream);
    }
    return streams;
  }
}
