import { binaryString } from "@quorate/base";
import { QUOTA_PREFIX_BYTES_MAX } from "./quota";

export interface PrefixEntry<Value> {
  /** The prefix as a binary string. */
  readonly name: string;
  readonly value: Value;
  /** The closest ancestor: the entry with the longest other prefix that this prefix starts with. */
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
   * Yields the values of `firstPrefix` and of all later prefixes. The table must not change during the
   * iteration.
   */
  *from(firstPrefix: Uint8Array): Generator<Value, void, undefined> {
    const binaryPrefix = binaryString(firstPrefix);
    let index = this.#countUpTo(binaryPrefix);
    if (this.#entries[index - 1]?.name === binaryPrefix) index -= 1;
    for (; index < this.#entries.length; index += 1) yield this.#entries[index]!.value;
  }

  /**
   * Finds the longest stored prefix of `binaryKey`. Every such prefix is also a prefix of the last entry that
   * sorts at or before the key. So only that entry and its parents are searched.
   */
  #longestMatch(binaryKey: string, entriesUpToKey: number): MutablePrefixEntry<Value> | undefined {
    let entry = entriesUpToKey === 0 ? undefined : this.#entries[entriesUpToKey - 1];
    while (entry !== undefined && !binaryKey.startsWith(entry.name)) entry = entry.parent;
    return entry;
  }

  /**
   * Changes the parent from `oldParent` to `newParent` for the entries directly below the prefix
   * `binaryPrefix`. These entries begin at `firstIndex`.
   */
  #reparentChildren(
    firstIndex: number,
    binaryPrefix: string,
    oldParent: MutablePrefixEntry<Value> | undefined,
    newParent: MutablePrefixEntry<Value> | undefined,
  ): void {
    for (let index = firstIndex; this.#entries[index]?.name.startsWith(binaryPrefix) === true; index += 1)
      if (this.#entries[index]!.parent === oldParent) this.#entries[index]!.parent = newParent;
  }

  /** Returns the number of entries that sort at or before `binaryKey`, by binary search. */
  #countUpTo(binaryKey: string): number {
    let low = 0;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#entries[middle]!.name <= binaryKey) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
