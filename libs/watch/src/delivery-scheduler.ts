import { FairQueue, type Ticket } from "@quorate/fair";
import type { HubStream } from "./watcher";

/**
 * Schedules the streams that have items to deliver. All streams share an event until its delivery is encoded,
 * so one large value could become hundreds of copies at once. Therefore large deliveries go through a fair
 * queue by client, and only small ones leave at once.
 */
export class DeliveryScheduler {
  readonly #smallDeliveries = new Set<HubStream>();
  readonly #largeDeliveries = new FairQueue<HubStream>();
  readonly #tickets = new Map<HubStream, Ticket<HubStream>>();
  /** The bytes of all large deliveries that were taken. */
  takenBytes = 0;

  constructor(private readonly smallBytesMax = Infinity) {}

  get hasLarge(): boolean {
    return this.#largeDeliveries.size > 0;
  }

  isLarge(stream: HubStream): boolean {
    return stream.queue.waitingBytes > this.smallBytesMax;
  }

  /** Schedules a stream for delivery. Call it after each item that the stream gets. */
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

  /** Takes all streams with small deliveries, and others until their deliveries reach `largeBytes`. */
  take(largeBytes: number): HubStream[] {
    const streams = [...this.#smallDeliveries];
    this.#smallDeliveries.clear();
    for (const end = this.takenBytes + largeBytes; this.hasLarge && this.takenBytes < end;) {
      const { item: stream, cost } = this.#largeDeliveries.next!;
      this.#largeDeliveries.shift();
      // The items that came while it waited.
      this.#largeDeliveries.charge(stream.flow, stream.queue.waitingBytes - cost);
      this.#tickets.delete(stream);
      this.takenBytes += stream.queue.waitingBytes;
      streams.push(stream);
    }
    return streams;
  }
}
