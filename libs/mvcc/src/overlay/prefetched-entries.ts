/** How many keys a lookup skips at most. A transaction skips the keys of the branch that it doesn't take. */
const SKIPPED_MAX = 128;

/**
 * The entries of prefetched keys. They are looked up in about the same order, and with the same key objects.
 * So most lookups compare one pointer, and need neither a string nor a `Map`.
 */
export class PrefetchedEntries<Entry> {
  #nextIndex = 0;

  /** @param entries One for each of `keys`. */
  constructor(
    private readonly keys: readonly Uint8Array[],
    private readonly entries: readonly Entry[],
  ) {}

  /** @returns `undefined` if `key` isn't among the next keys. It may still have an entry. */
  find(key: Uint8Array): Entry | undefined {
    const end = Math.min(this.#nextIndex + SKIPPED_MAX, this.keys.length);
    for (let index = this.#nextIndex; index < end; index += 1) {
      if (this.keys[index] !== key) continue;
      this.#nextIndex = index + 1;
      return this.entries[index];
    }
    return undefined;
  }
}
