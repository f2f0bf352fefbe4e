import { binaryString } from "@quorate/base";
import { QUOTA_PREFIX_BYTES_MAX } from "./quota";

export interface PrefixEntry<Value> {
  /** The prefix as a binary string. */
  readonly name: string;
  readonly value: Value;
  /** The entry of the longest shorter prefix that this prefix starts with. */
  readonly parent: PrefixEntry<Value> | undefined;
}

interface MutablePrefixEntry<Value> extends PrefixEntry<Value> {
  value: Value;
  parent: MutablePrefixEntry<Value> | undefined;
}

/** Maps key prefixes to values, sorted by prefix. One binary search finds all stored prefixes of a key. */
export class PrefixTable<Value> {
  readonly #entries: MutablePrefixEntry<Value>[] = [];
  /**
   * The cached result of the last `longestMatch`. Each put looks up its key twice: once to check the quota,
   * and once to update the usage.
   */
  #lastMatch: { readonly name: string; readonly entry: MutablePrefixEntry<Value> | undefined } | undefined;

  get size(): number {
    return this.#entries.length;
  }

  get(prefix: Uint8Array): Value | undefined {
    const binaryPrefix = binaryString(prefix);
    const entry = this.#entries[this.#countUpTo(binaryPrefix) - 1];
    return entry?.name === binaryPrefix ? entry.value : undefined;
  }

  /** Returns the entry of the longest prefix of `key`. Its `parent` chain leads to the shorter ones. */
  longestMatch(key: Uint8Array): PrefixEntry<Value> | undefined {
    const isLong = key.length > QUOTA_PREFIX_BYTES_MAX;
    const binaryKey = binaryString(isLong ? key.subarray(0, QUOTA_PREFIX_BYTES_MAX) : key);
    if (this.#lastMatch?.name !== binaryKey)
      this.#lastMatch = { name: binaryKey, entry: this.#longestMatch(binaryKey, this.#countUpTo(binaryKey)) };
    return this.#lastMatch.entry;
  }

  set(prefix: Uint8Array, value: Value): void {
    const binaryPrefix = binaryString(prefix);
    const index = this.#countUpTo(binaryPrefix);
    const parent = this.#longestMatch(binaryPrefix, index);
    if (parent?.name === binaryPrefix) {
      parent.value = value;
      return;
    }
    const entry = { name: binaryPrefix, value, parent };
    this.#lastMatch = undefined;
    this.#reparentChildren(index, binaryPrefix, parent, entry);
    this.#entries.splice(index, 0, entry);
  }

  delete(prefix: Uint8Array): void {
    const binaryPrefix = binaryString(prefix);
    const index = this.#countUpTo(binaryPrefix) - 1;
    const entry = this.#entries[index];
    if (entry?.name !== binaryPrefix) return;
    this.#lastMatch = undefined;
    this.#entries.splice(index, 1);
    this.#reparentChildren(index, binaryPrefix, entry, entry.parent);
  }

  /**
   * Yields the values of the prefix `first` and of all later prefixes. The table must not change during the
   * iteration.
   */
  *from(first: Uint8Array): Generator<Value, void, undefined> {
    const binaryPrefix = binaryString(first);
    let index = this.#countUpTo(binaryPrefix);
    if (this.#entries[index - 1]?.name === binaryPrefix) index -= 1;
    for (; index < this.#entries.length; index += 1) yield this.#entries[index]!.value;
  }

  /**
   * Finds the longest stored prefix of `name`. Take the last entry that sorts at or before `name`: every
   * stored prefix of `name` is also a prefix of that entry. So only that entry and its parents are searched.
   */
  #longestMatch(name: string, countUpTo: number): MutablePrefixEntry<Value> | undefined {
    let entry = countUpTo === 0 ? undefined : this.#entries[countUpTo - 1];
    while (entry !== undefined && !name.startsWith(entry.name)) entry = entry.parent;
    return entry;
  }

  /**
   * Changes the parent from `oldParent` to `newParent` for the entries directly below the prefix `name`.
   * These entries begin at `firstIndex`.
   */
  #reparentChildren(
    firstIndex: number,
    name: string,
    oldParent: MutablePrefixEntry<Value> | undefined,
    newParent: MutablePrefixEntry<Value> | undefined,
  ): void {
    for (let index = firstIndex; this.#entries[index]?.name.startsWith(name) === true; index += 1)
      if (this.#entries[index]!.parent === oldParent) this.#entries[index]!.parent = newParent;
  }

  /** Returns the number of entries that sort at or before `name`, by binary search. */
  #countUpTo(name: string): number {
    let low = 0;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#entries[middle]!.name <= name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
