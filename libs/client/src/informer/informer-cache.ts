import { isDeepStrictEqual } from "node:util";
import { binaryString, binaryStringToBytes } from "@quorate/base";
import type { KeyValue } from "../values/key-value";
import { InformerEntry, InvalidEntry, type AnyEntry } from "./informer-entry";
import type { Change } from "./informer-event";

/** Decodes the value of a key. If it throws, only that key becomes invalid. */
export type Decode<T> = (keyValue: KeyValue) => T;

/**
 * The informer's cache: the keys of a range with their decoded values, at one revision. The map's keys are
 * binary strings (one character per byte), which take less memory than byte arrays.
 */
export class InformerCache<T> {
  #entries = new Map<string, AnyEntry<T>>();
  /**
   * True if an equal `modRevision` proves that a key is unchanged. False after the store was restored from a
   * backup.
   */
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
    const binaryKey = binaryString(key);
    const before = this.#entries.get(binaryKey);
    const after = this.#decodeEntry(keyValue);
    this.#entries.set(binaryKey, after);
    return { key, before, after, revision };
  }

  delete(key: Uint8Array, revision: number): Change<T> {
    const binaryKey = binaryString(key);
    const before = this.#entries.get(binaryKey);
    this.#entries.delete(binaryKey);
    return { key, before, after: undefined, revision };
  }

  /**
   * Called after the store was restored from a backup. Until the next `replace`, equal revisions of a key
   * don't imply equal values.
   */
  markRestored(): void {
    this.#canCompareRevisions = false;
  }

  /**
   * Replaces all cached entries with `listedEntries`, which holds the whole range at `revision`.
   *
   * @returns The differences: deleted keys first, then new and changed ones.
   */
  replace(listedEntries: ReadonlyMap<string, AnyEntry<T>>, revision: number): Change<T>[] {
    const changes: Change<T>[] = [];
    for (const [binaryKey, before] of this.#entries) {
      if (listedEntries.has(binaryKey)) continue;
      changes.push({ key: binaryStringToBytes(binaryKey), before, after: undefined, revision });
    }
    for (const [binaryKey, after] of listedEntries) {
      const before = this.#entries.get(binaryKey);
      if (
        before?.modRevision === after.modRevision &&
        (this.#canCompareRevisions || isDeepStrictEqual(before, after))
      )
        continue;
      changes.push({ key: after.key, before, after, revision: after.modRevision });
    }
    this.#entries = new Map(listedEntries);
    this.#canCompareRevisions = true;
    return changes;
  }

  /**
   * Decodes one page of a range read into `listedEntries`, which the caller later passes to `replace`.
   * Unchanged values aren't decoded again.
   */
  collect(keyValues: readonly KeyValue[], listedEntries: Map<string, AnyEntry<T>>): void {
    for (const keyValue of keyValues) {
      const binaryKey = binaryString(keyValue.key);
      const cached = this.#canCompareRevisions ? this.#entries.get(binaryKey) : undefined;
      listedEntries.set(
        binaryKey,
        cached?.modRevision === keyValue.modRevision ? cached : this.#decodeEntry(keyValue),
      );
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
