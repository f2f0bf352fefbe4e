/** How many keys are skipped to find the next one. A transaction skips the keys of the branch that it doesn't take. */
const SKIPPED_MAX = 128;

/**
 * Entries of keys that will be looked up in about this order, by the same objects. So most lookups compare one pointer, and need neither
 * a string nor a `Map`.
 */
export class ExpectedEntries<Entry> {
  #next = 0;

  /** @param entries One for each of `keys`. */
  constructor(
    private readonly keys: readonly Uint8Array[],
    private readonly entries: readonly Entry[],
  ) {}

  /** @returns `undefined` if `key` isn't among the next keys. It may still have an entry. */
  find(key: Uint8Array): Entry | undefined {
    const end = Math.min(this.#next + SKIPPED_MAX, this.keys.length);
    for (let at = this.#next; at < end; at += 1) {
      if (this.keys[at] !== key) continue;
      this.#next = at + 1;
      return this.entries[at];
    }
    return undefined;
  }
}
