import { Deque } from "@quorate/base";
import type { WatchItem } from "./types";

/**
 * The items of a stream that wait or are in flight. It numbers deliveries and counts the bytes not
 * acknowledged yet.
 */
export class DeliveryQueue {
  #items: WatchItem[] = [];
  #itemBytes = 0;
  readonly #unacknowledged = new Deque<{ readonly sequence: number; readonly bytes: number }>();
  #unacknowledgedBytes = 0;
  #sequence = 0;

  constructor(private readonly options: { readonly windowBytes: number; readonly deliveriesMax: number }) {}

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  /** The size of the next delivery. */
  get waitingBytes(): number {
    return this.#itemBytes;
  }

  /**
   * True if no more events may be pushed until the subscriber acknowledges some. An item may exceed the
   * window by itself.
   */
  get isFull(): boolean {
    return (
      this.#unacknowledgedBytes + this.#itemBytes >= this.options.windowBytes ||
      this.#unacknowledged.size >= this.options.deliveriesMax
    );
  }

  /** How many more bytes fit before the queue is full. */
  get freeBytes(): number {
    return this.isFull ? 0 : this.options.windowBytes - this.#unacknowledgedBytes - this.#itemBytes;
  }

  /** The number of the last delivery. */
  get sequence(): number {
    return this.#sequence;
  }

  push(item: WatchItem): void {
    this.#items.push(item);
    this.#itemBytes += itemSize(item);
  }

  /** Takes all items pushed since the last call as one delivery. */
  take(): readonly WatchItem[] {
    const items = this.#items;
    if (items.length === 0) return []; // the array itself will still be filled, so it must not be returned
    this.#sequence += 1;
    this.#unacknowledged.push({ sequence: this.#sequence, bytes: this.#itemBytes });
    this.#unacknowledgedBytes += this.#itemBytes;
    this.#items = [];
    this.#itemBytes = 0;
    return items;
  }

  /** Marks deliveries up to `sequence` as consumed. Returns whether that has unblocked a full queue. */
  acknowledge(sequence: number): boolean {
    const wasFull = this.isFull;
    for (let next = this.#unacknowledged.peek(); next !== undefined; next = this.#unacknowledged.peek()) {
      if (next.sequence > sequence) break;
      this.#unacknowledgedBytes -= next.bytes;
      this.#unacknowledged.shift();
    }
    return wasFull && !this.isFull;
  }
}

const ITEM_BYTES = 32;
const WATCHER_BYTES = 4;

/** Returns how many bytes of its stream's flow-control window an item uses. */
export function itemSize(item: WatchItem): number {
  if (item.kind !== "events") return ITEM_BYTES;
  let bytes = ITEM_BYTES + item.watchers.length * WATCHER_BYTES;
  for (const event of item.events) bytes += event.length + 4;
  return bytes;
}
