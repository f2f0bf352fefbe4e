import { binaryString } from "@quorate/base";
import { QUOTA_PREFIX_BYTES_MAX } from "./quota";

export interface PrefixEntry<Value> {
  /** The prefix as a binary string. */
  readonly name: string;
  readonly value: Value;
  /** The entry of the longest prefix of `name`. */
  readonly outer: PrefixEntry<Value> | undefined;
}

interface Entry<Value> extends PrefixEntry<Value> {
  value: Value;
  outer: Entry<Value> | undefined;
}

/** Values by prefix, in key order. One binary search finds all prefixes of a key. */
export class PrefixTable<Value> {
  readonly #entries: Entry<Value>[] = [];
  /** The last search of `innermost`. A put asks twice: to be checked, and to be counted. */
  #last: { readonly name: string; readonly entry: Entry<Value> | undefined } | undefined;

  get size(): number {
    return this.#entries.length;
  }

  get(prefix: Uint8Array): Value | undefined {
    const name = binaryString(prefix);
    const entry = this.#entries[this.#countUpTo(name) - 1];
    return entry?.name === name ? entry.value : undefined;
  }

  /** The entry of the longest prefix of `key`. Its `outer` leads to the others. */
  innermost(key: Uint8Array): PrefixEntry<Value> | undefined {
    const isLong = key.length > QUOTA_PREFIX_BYTES_MAX;
    const name = binaryString(isLong ? key.subarray(0, QUOTA_PREFIX_BYTES_MAX) : key);
    if (this.#last?.name !== name) this.#last = { name, entry: this.#innermost(name, this.#countUpTo(name)) };
    return this.#last.entry;
  }

  set(prefix: Uint8Array, value: Value): void {
    const name = binaryString(prefix);
    const at = this.#countUpTo(name);
    const outer = this.#innermost(name, at);
    if (outer?.name === name) return void (outer.value = value);
    const entry = { name, value, outer };
    this.#last = undefined;
    this.#relink(at, name, outer, entry);
    this.#entries.splice(at, 0, entry);
  }

  delete(prefix: Uint8Array): void {
    const name = binaryString(prefix);
    const at = this.#countUpTo(name) - 1;
    const entry = this.#entries[at];
    if (entry?.name !== name) return;
    this.#last = undefined;
    this.#entries.splice(at, 1);
    this.#relink(at, name, entry, entry.outer);
  }

  /** The values of `first` and of all later prefixes. The table must not change meanwhile. */
  *from(first: Uint8Array): Generator<Value, void, undefined> {
    const name = binaryString(first);
    let at = this.#countUpTo(name);
    if (this.#entries[at - 1]?.name === name) at -= 1;
    for (; at < this.#entries.length; at += 1) yield this.#entries[at]!.value;
  }

  /** Each prefix of a name is also a prefix of the last entry that isn't after the name. */
  #innermost(name: string, countUpTo: number): Entry<Value> | undefined {
    let entry = countUpTo === 0 ? undefined : this.#entries[countUpTo - 1];
    while (entry !== undefined && !name.startsWith(entry.name)) entry = entry.outer;
    return entry;
  }

  /** Gives the entries directly inside `name` another outer one. They begin at `first`. */
  #relink(first: number, name: string, from: Entry<Value> | undefined, to: Entry<Value> | undefined): void {
    for (let at = first; this.#entries[at]?.name.startsWith(name) === true; at += 1)
      if (this.#entries[at]!.outer === from) this.#entries[at]!.outer = to;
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
