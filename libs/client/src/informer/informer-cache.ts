import { isDeepStrictEqual } from "node:util";
import { binaryString, binaryStringToBytes } from "@quorate/base";
import type { KeyValue } from "../values/key-value";
import { InformerEntry, InvalidEntry, type AnyEntry } from "./informer-entry";
import type { Change } from "./informer-event";

/** Decodes the value of a key. If it throws, only that key becomes invalid. */
export type Decode<T> = (keyValue: KeyValue) => T;

/**
 * The decoded keys of a range at one revision. It is indexed by binary strings, which take less memory than
 * byte arrays.
 */
export class InformerCache<T> {
  #entries = new Map<string, AnyEntry<T>>();
  #canCompareRevisions = true;

  constructor(private readonly decode: Decode<T>) {}

  get size(): number {
    return this.#entries.size;
  }

  get(key: Uint8Array): AnyEntry<T> | undefined {
    return this.#entries.get(binaryString(key));
  }

  values(): IterableIterator<AnyEntry<T>> {
    return this.#entries.values();
  }

  put(keyValue: KeyValue): Change<T> {
    const { key, modRevision: revision } = keyValue;
    const id = binaryString(key);
    const before = this.#entries.get(id);
    const after = this.#decodeEntry(keyValue);
    this.#entries.set(id, after);
    return { key, before, after, revision };
  }

  delete(key: Uint8Array, revision: number): Change<T> {
    const id = binaryString(key);
    const before = this.#entries.get(id);
    this.#entries.delete(id);
    return { key, before, after: undefined, revision };
  }

  /**
   * Called after a restore. Until the next `replace`, a key with the same revision may have another value.
   */
  markRestored(): void {
    this.#canCompareRevisions = false;
  }

  /**
   * Replaces all entries by `listed`, the whole range at `revision`.
   *
   * @returns The differences: deleted keys first, then new and changed ones.
   */
  replace(listed: ReadonlyMap<string, AnyEntry<T>>, revision: number): Change<T>[] {
    const changes: Change<T>[] = [];
    for (const [id, before] of this.#entries) {
      if (listed.has(id)) continue;
      changes.push({ key: binaryStringToBytes(id), before, after: undefined, revision });
    }
    for (const [id, after] of listed) {
      const before = this.#entries.get(id);
      if (
        before?.modRevision === after.modRevision &&
        (this.#canCompareRevisions || isDeepStrictEqual(before, after))
      )
        continue;
      changes.push({ key: after.key, before, after, revision: after.modRevision });
    }
    this.#entries = new Map(listed);
    this.#canCompareRevisions = true;
    return changes;
  }

  /** Adds a page to `listed`, for `replace`. Unchanged values aren't decoded again. */
  collect(keyValues: readonly KeyValue[], listed: Map<string, AnyEntry<T>>): void {
    for (const keyValue of keyValues) {
      const id = binaryString(keyValue.key);
      const cached = this.#canCompareRevisions ? this.#entries.get(id) : undefined;
      listed.set(id, cached?.modRevision === keyValue.modRevision ? cached : this.#decodeEntry(keyValue));
    }
  }

  #decodeEntry(keyValue: KeyValue): AnyEntry<T> {
    try {
      return new InformerEntry(keyValue, this.decode(keyValue));
    } catch (error) {
      return new InvalidEntry(keyValue, error);
    }
  }
}
