import { Deque } from "@quorate/base";
import type { WatchItem } from "./types";

/**
 * The outgoing items (events and notifications) of one watch stream. The queue batches the items into
 * numbered deliveries, and counts the unacknowledged bytes for flow control.
 */
export class DeliveryQueue {
  #unsentItems: WatchItem[] = [];
  #unsentBytes = 0;
  readonly #unacknowledgedDeliveries = new Deque<{ readonly sequence: number; readonly bytes: number }>();
  #unacknowledgedBytes = 0;
  #lastSequence = 0;

  constructor(private readonly options: { readonly windowBytes: number; readonly deliveriesMax: number }) {}

  get isEmpty(): boolean {
    return this.#unsentItems.length === 0;
  }

  /** The size in bytes of the items that wait for the next delivery. */
  get waitingBytes(): number {
    return this.#unsentBytes;
  }

  /**
   * True if the flow-control window is full: no more events may be pushed until the subscriber acknowledges a
   * delivery. A single item may be larger than the window.
   */
  get isFull(): boolean {
    return (
      this.#unacknowledgedBytes + this.#unsentBytes >= this.options.windowBytes ||
      this.#unacknowledgedDeliveries.size >= this.options.deliveriesMax
    );
  }

  /** How many more bytes fit before the queue is full. */
  get freeBytes(): number {
    return this.isFull ? 0 : this.options.windowBytes - this.#unacknowledgedBytes - this.#unsentBytes;
  }

  /** The sequence number of the last delivery. */
  get sequence(): number {
    return this.#lastSequence;
  }

  push(item: WatchItem): void {
    this.#unsentItems.push(item);
    this.#unsentBytes += itemSize(item);
  }

  /** Takes all items pushed since the last call as one delivery. */
  take(): readonly WatchItem[] {
    const items = this.#unsentItems;
    // Return a new empty array, not `items`, because later pushes would still be added to `items`.
    if (items.length === 0) return [];
    this.#lastSequence += 1;
    this.#unacknowledgedDeliveries.push({ sequence: this.#lastSequence, bytes: this.#unsentBytes });
    this.#unacknowledgedBytes += this.#unsentBytes;
    this.#unsentItems = [];
    this.#unsentBytes = 0;
    return items;
  }

  /**
   * Marks the deliveries up to `sequence` as acknowledged. Returns true if the queue was full before, and has
   * room now.
   */
  acknowledge(sequence: number): boolean {
    const wasFull = this.isFull;
    for (
      let oldestDelivery = this.#unacknowledgedDeliveries.peek();
      oldestDelivery !== undefined;
      oldestDelivery = this.#unacknowledgedDeliveries.peek()
    ) {
      if (oldestDelivery.sequence > sequence) break;
      this.#unacknowledgedBytes -= oldestDelivery.bytes;
      this.#unacknowledgedDeliveries.shift();
    }
    return wasFull && !this.isFull;
  }
}

const ITEM_OVERHEAD_BYTES = 32;
const WATCHER_NUMBER_BYTES = 4;

/** Returns the number of bytes that an item occupies in the flow-control window of its watch stream. */
export function itemSize(item: WatchItem): number {
  if (item.kind !== "events") return ITEM_OVERHEAD_BYTES;
  let bytes = ITEM_OVERHEAD_BYTES + item.watchers.length * WATCHER_NUMBER_BYTES;
  for (const event of item.events) bytes += event.length + 4;
  return bytes;
}
