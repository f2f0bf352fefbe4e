/** A first-in-first-out queue with O(1) push and shift. `Array.shift` becomes O(n) for large arrays. */
export class Deque<T> {
  #items: (T | undefined)[] = [];
  #firstItemIndex = 0;

  get size(): number {
    return this.#items.length - this.#firstItemIndex;
  }

  push(item: T): void {
    this.#items.push(item);
  }

  peek(): T | undefined {
    return this.#items[this.#firstItemIndex];
  }

  shift(): T | undefined {
    if (this.#firstItemIndex === this.#items.length) return undefined;
    const item = this.#items[this.#firstItemIndex];
    this.#items[this.#firstItemIndex] = undefined;
    this.#firstItemIndex += 1;
    // Drop the consumed slots once they make up half of the array. This keeps the amortized cost at O(1), and
    // limits memory by the queue's peak size.
    if (this.#firstItemIndex > 32 && this.#firstItemIndex * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#firstItemIndex);
      this.#firstItemIndex = 0;
    }
    return item;
  }

  /** Removes and returns all items, in order. */
  drain(): T[] {
    const items = this.#items.slice(this.#firstItemIndex) as T[];
    this.#items = [];
    this.#firstItemIndex = 0;
    return items;
  }

  *[Symbol.iterator](): Iterator<T> {
    for (let index = this.#firstItemIndex; index < this.#items.length; index += 1)
      yield this.#items[index] as T;
  }
}
