import { IntervalTree } from "./interval-tree";
import { addValue, hasValue, removeValue, visitAll, type OneOrMore } from "./one-or-more";
import type { PackedRange } from "./packed-range";

/** Finds the watchers of a key. Watchers of a single key are in a map, watchers of ranges in a tree. */
export class WatcherIndex<T> {
  readonly #watchersBySingleKey = new Map<string, OneOrMore<T>>();
  readonly #watchersByRange = new IntervalTree<T>();
  #singleKeyWatcherCount = 0;

  get size(): number {
    return this.#singleKeyWatcherCount + this.#watchersByRange.size;
  }

  add(range: PackedRange, value: T): void {
    if (range.end !== undefined) return this.#watchersByRange.add(range, value);
    const values = this.#watchersBySingleKey.get(range.from);
    if (hasValue(values, value)) return;
    this.#watchersBySingleKey.set(range.from, addValue(values, value));
    this.#singleKeyWatcherCount += 1;
  }

  delete(range: PackedRange, value: T): void {
    if (range.end !== undefined) return this.#watchersByRange.delete(range, value);
    const values = this.#watchersBySingleKey.get(range.from);
    if (!hasValue(values, value)) return;
    this.#singleKeyWatcherCount -= 1;
    if (removeValue(values!, value) === undefined) this.#watchersBySingleKey.delete(range.from);
  }

  addAll(ranges: readonly PackedRange[], value: T): void {
    for (const range of ranges) this.add(range, value);
  }

  deleteAll(ranges: readonly PackedRange[], value: T): void {
    for (const range of ranges) this.delete(range, value);
  }

  /** Calls `visitor` with every value whose range contains `key`, which is a binary string. */
  visit(key: string, visitor: (value: T) => void): void {
    visitAll(this.#watchersBySingleKey.get(key), visitor);
    this.#watchersByRange.visit(key, visitor);
  }
}
