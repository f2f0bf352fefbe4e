import { binaryString, binaryStringToBytes, EMPTY_BYTES } from "@quorate/base";
import { StorageClosedError } from "./errors";
import type { KeyValueIterator, KeyValueScanOptions } from "./key-value-store";
import type { MemoryTree } from "./memory-disk";

export interface MemoryIteratorOptions extends KeyValueScanOptions {
  /** First key of the range. */
  readonly from: string;
  /** First key after the range; `undefined`: no upper end. */
  readonly to: string | undefined;
}

/** An iterator over a clone of a column's tree, so that later writes aren't visible. */
export class MemoryIterator implements KeyValueIterator {
  readonly #options: MemoryIteratorOptions;
  readonly #assertStoreOpen: () => void;
  #tree: MemoryTree | undefined;
  #rows: IterableIterator<[string, Uint8Array]>;
  #lastReturnedKey: string | undefined;

  constructor(options: MemoryIteratorOptions, tree: MemoryTree, assertStoreOpen: () => void) {
    this.#options = options;
    this.#tree = tree;
    this.#assertStoreOpen = assertStoreOpen;
    const { from, to, reverse = false } = options;
    if (!reverse) this.#rows = tree.entries(from);
    else this.#rows = to === undefined ? tree.entriesReversed() : tree.entriesReversed(to, undefined, true);
  }

  next(): { readonly key: Uint8Array; readonly value: Uint8Array } | undefined {
    this.#requireOpenTree();
    const row = this.#rows.next();
    if (row.done === true) return undefined;
    const [key, value] = row.value;
    if (!this.#isInRange(key)) {
      this.#rows = [][Symbol.iterator]();
      return undefined;
    }
    this.#lastReturnedKey = key;
    return { key: binaryStringToBytes(key), value: this.#options.keysOnly === true ? EMPTY_BYTES : value };
  }

  seek(target: Uint8Array): void {
    const tree = this.#requireOpenTree();
    const { from, to, reverse = false, seeksBack = false } = this.#options;
    const key = binaryString(target);
    if (seeksBack) this.#lastReturnedKey = undefined;
    // A seek only moves forward. A target that the iterator has passed, or that is before the range, has no
    // effect.
    if (!reverse) {
      if (key <= (this.#lastReturnedKey ?? from)) return;
      this.#rows = tree.entries(key);
    } else {
      const end = this.#lastReturnedKey ?? to;
      if (end !== undefined && key >= end) return;
      this.#rows = tree.entriesReversed(key);
    }
  }

  [Symbol.dispose](): void {
    this.#tree = undefined;
  }

  #isInRange(key: string): boolean {
    const { from, to, reverse = false } = this.#options;
    return reverse ? key >= from : to === undefined || key < to;
  }

  #requireOpenTree(): MemoryTree {
    this.#assertStoreOpen();
    if (this.#tree === undefined) throw new StorageClosedError("Cannot read on: the iterator is closed");
    return this.#tree;
  }
}
