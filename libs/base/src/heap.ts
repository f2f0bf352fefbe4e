/** An item that remembers its place in the heap, so that it can be moved or removed without a search. */
export interface HeapItem {
  /** -1 while it is not in the heap. */
  place: number;
}

/** A binary heap. Each change is O(log size). */
export class Heap<T extends HeapItem> {
  /** `items[0]` comes before all others. */
  readonly items: T[] = [];

  /** @param isBefore Must break ties, so that the order never depends on the history of the heap. */
  constructor(private readonly isBefore: (a: T, b: T) => boolean) {}

  /** Adds the item, or moves it after its order has changed. */
  set(item: T): void {
    this.#settle(item, item.place < 0 ? this.items.push(item) - 1 : item.place);
  }

  /** Does nothing if the item is not in the heap. */
  delete(item: T): void {
    if (item.place < 0) return;
    const last = this.items.pop()!;
    if (last !== item) this.#settle(last, item.place);
    item.place = -1;
  }

  #settle(item: T, from: number): void {
    const { items, isBefore } = this;
    let place = from;
    while (place > 0 && isBefore(item, items[(place - 1) >> 1]!)) place = this.#move((place - 1) >> 1, place);
    for (let child = place * 2 + 1; child < items.length; child = place * 2 + 1) {
      if (child + 1 < items.length && isBefore(items[child + 1]!, items[child]!)) child += 1;
      if (!isBefore(items[child]!, item)) break;
      place = this.#move(child, place);
    }
    items[place] = item;
    item.place = place;
  }

  /** @returns The place that is free now. */
  #move(from: number, to: number): number {
    (this.items[to] = this.items[from]!).place = to;
    return from;
  }
}
