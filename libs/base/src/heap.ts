/** An item that remembers its index in the heap, so that it can be moved or removed without a search. */
export interface HeapItem {
  /** The item's index in `Heap.items`, or -1 while it is not in the heap. */
  heapIndex: number;
}

/** A binary heap. Each change is O(log size). */
export class Heap<T extends HeapItem> {
  /** The items in heap order. `items[0]` is the item that sorts first. */
  readonly items: T[] = [];

  /**
   * @param isBefore The ordering of items. It must break ties, so that the order never depends on the
   *   sequence of earlier heap operations.
   */
  constructor(private readonly isBefore: (a: T, b: T) => boolean) {}

  /** Adds the item, or repositions it after its priority has changed. */
  set(item: T): void {
    this.#sift(item, item.heapIndex < 0 ? this.items.push(item) - 1 : item.heapIndex);
  }

  /** Removes the item. Does nothing if the item is not in the heap. */
  delete(item: T): void {
    if (item.heapIndex < 0) return;
    const last = this.items.pop()!;
    if (last !== item) this.#sift(last, item.heapIndex);
    item.heapIndex = -1;
  }

  /** Sifts the item up or down from the index `startIndex`, until the heap is in order. */
  #sift(item: T, startIndex: number): void {
    const { items, isBefore } = this;
    let index = startIndex;
    while (index > 0 && isBefore(item, items[(index - 1) >> 1]!)) index = this.#move((index - 1) >> 1, index);
    for (let child = index * 2 + 1; child < items.length; child = index * 2 + 1) {
      if (child + 1 < items.length && isBefore(items[child + 1]!, items[child]!)) child += 1;
      if (!isBefore(items[child]!, item)) break;
      index = this.#move(child, index);
    }
    items[index] = item;
    item.heapIndex = index;
  }

  /**
   * Moves an item to another index.
   *
   * @returns The index that is free now.
   */
  #move(from: number, to: number): number {
    const item = this.items[from]!;
    this.items[to] = item;
    item.heapIndex = to;
    return from;
  }
}
