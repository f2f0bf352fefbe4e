import { binaryString } from "@quorate/base";
import { QUOTA_PREFIX_BYTES_MAX } from "./quota";

export interface PrefixEntry<Value> {
  /** The prefix as a binary string. */
  readonly name: string;
  readonly value: Value;
  /** The entry of the longest other prefix that contains this one. */
  readonly parent: PrefixEntry<Value> | undefined;
}

interface Entry<Value> extends PrefixEntry<Value> {
  value: Value;
  parent: Entry<Value> | undefined;
}

/** Values by prefix, in key order. One binary search finds all prefixes of a key. */
export class PrefixTable<Value> {
  readonly #entries: Entry<Value>[] = [];
  /**
   * The cached result of the last `longestMatch`. Each put looks its key up twice: for the check, and for the
   * accounting.
   */
  #lastMatch: { readonly name: string; readonly entry: Entry<Value> | undefined } | undefined;

  get size(): number {
    return this.#entries.length;
  }

  get(prefix: Uint8Array): Value | undefined {
    const name = binaryString(prefix);
    const entry = this.#entries[this.#countUpTo(name) - 1];
    return entry?.name === name ? entry.value : undefined;
  }

  /** Returns the entry of the longest prefix of `key`. Its `parent` chain leads to the shorter ones. */
  longestMatch(key: Uint8Array): PrefixEntry<Value> | undefined {
    const isLong = key.length > QUOTA_PREFIX_BYTES_MAX;
    const name = binaryString(isLong ? key.subarray(0, QUOTA_PREFIX_BYTES_MAX) : key);
    if (this.#lastMatch?.name !== name)
      this.#lastMatch = { name, entry: this.#longestMatch(name, this.#countUpTo(name)) };
    return this.#lastMatch.entry;
  }

  set(prefix: Uint8Array, value: Value): void {
    const name = binaryString(prefix);
    const index = this.#countUpTo(name);
    const parent = this.#longestMatch(name, index);
    if (parent?.name === name) {
      parent.value = value;
      return;
    }
    const entry = { name, value, parent };
    this.#lastMatch = undefined;
    this.#relink(index, name, parent, entry);
    this.#entries.splice(index, 0, entry);
  }

  delete(prefix: Uint8Array): void {
    const name = binaryString(prefix);
    const index = this.#countUpTo(name) - 1;
    const entry = this.#entries[index];
    if (entry?.name !== name) return;
    this.#lastMatch = undefined;
    this.#entries.splice(index, 1);
    this.#relink(index, name, entry, entry.parent);
  }

  /** The values of `first` and of all later prefixes. The table must not change meanwhile. */
  *from(first: Uint8Array): Generator<Value, void, undefined> {
    const name = binaryString(first);
    let index = this.#countUpTo(name);
    if (this.#entries[index - 1]?.name === name) index -= 1;
    for (; index < this.#entries.length; index += 1) yield this.#entries[index]!.value;
  }

  /**
   * Finds the longest prefix of `name`. Each prefix of `name` is also a prefix of the last entry that doesn't
   * sort after it, so only that entry's parents are searched.
   */
  #longestMatch(name: string, countUpTo: number): Entry<Value> | undefined {
    let entry = countUpTo === 0 ? undefined : this.#entries[countUpTo - 1];
    while (entry !== undefined && !name.startsWith(entry.name)) entry = entry.parent;
    return entry;
  }

  /** Changes the parent of the entries directly inside the prefix `name`. They begin at the index `first`. */
  #relink(first: number, name: string, from: Entry<Value> | undefined, to: Entry<Value> | undefined): void {
    for (let index = first; this.#entries[index]?.name.startsWith(name) === true; index += 1)
      if (this.#entries[index]!.parent === from) this.#entries[index]!.parent = to;
  }

  /** The number of entries that are not after `name`. */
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
