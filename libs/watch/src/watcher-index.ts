import { IntervalTree } from "./interval-tree";
import { addValue, has, removeValue, visitAll, type OneOrMore } from "./one-or-more";
import type { PackedRange } from "./packed-range";

/** Finds the watchers of a key. Watchers of a single key are in a map, watchers of ranges in a tree. */
export class WatcherIndex<T> {
  readonly #byKey = new Map<string, OneOrMore<T>>();
  readonly #ranges = new IntervalTree<T>();
  #singleKeyWatcherCount = 0;

  get size(): number {
    return this.#singleKeyWatcherCount + this.#ranges.size;
  }

  add(range: PackedRange, value: T): void {
    if (range.end !== undefined) return this.#ranges.add(range, value);
    const values = this.#byKey.get(range.from);
    if (has(values, value)) return;
    this.#byKey.set(range.from, addValue(values, value));
    this.#singleKeyWatcherCount += 1;
  }

  delete(range: PackedRange, value: T): void {
    if (range.end !== undefined) return this.#ranges.delete(range, value);
    const values = this.#byKey.get(range.from);
    if (!has(values, value)) return;
    this.#singleKeyWatcherCount -= 1;
    if (removeValue(values!, value) === undefined) this.#byKey.delete(range.from);
  }

  addAll(ranges: readonly PackedRange[], value: T): void {
    for (const range of ranges) this.add(range, value);
  }

  deleteAll(ranges: readonly PackedRange[], value: T): void {
    for (const range of ranges) this.delete(range, value);
  }

  /** Calls `visitor` with every value whose range contains `key`, which is a binary string. */
  visit(key: string, visitor: (value: T) => void): void {
    visitAll(this.#byKey.get(key), visitor);
    this.#ranges.visit(key, visitor);
  }
}
