/**
 * The maximum number of prefetched keys that a lookup skips. Skips occur because a transaction doesn't look
 * up the keys of the branch that it doesn't take.
 */
const SKIPPED_KEYS_MAX = 128;

/**
 * The entries of prefetched keys. Commands look the keys up in about the order of the prefetch, and with the
 * same key objects. So most lookups compare one pointer, and need neither a string nor a `Map`.
 */
export class PrefetchedEntries<Entry> {
  #nextIndex = 0;

  /** @param entries One for each of `keys`. */
  constructor(
    private readonly keys: readonly Uint8Array[],
    private readonly entries: readonly Entry[],
  ) {}

  /**
   * Returns the entry of `key` if it is among the next prefetched keys. `undefined` doesn't prove that the
   * key has no entry.
   */
  find(key: Uint8Array): Entry | undefined {
    const end = Math.min(this.#nextIndex + SKIPPED_KEYS_MAX, this.keys.length);
    for (let index = this.#nextIndex; index < end; index += 1) {
      if (this.keys[index] !== key) continue;
      this.#nextIndex = index + 1;
      return this.entries[index];
    }
    return undefined;
  }
}
