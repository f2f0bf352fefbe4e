import { binaryString, binaryStringToBytes, compareBytes } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { Revision } from "../model/types";

/** Keys of the store that one deletion has removed: at least one, ascending. */
export interface RemovedSpan {
  /** The keys as binary strings. */
  readonly names: readonly string[];
  /** The bytes of each key with its value. */
  readonly liveBytes: readonly number[];
}

interface Span extends RemovedSpan {
  readonly main: Revision;
}

/**
 * The keys that a batch has removed from the store by bulk deletions. Only their binary strings are stored,
 * because creating an object for each of some hundred thousand keys takes longer than deleting them.
 */
export class RemovedKeys {
  readonly #spans: Span[] = [];
  /** The keys of the deletion that is in progress. */
  #names: string[] = [];
  #liveBytes: number[] = [];
  /**
   * The deleted keys that a later command of the batch has touched. Each of them was materialized: it now has
   * a `LatestEntry`.
   */
  readonly #materialized = new Set<string>();
  /**
   * The revision that deleted each key. Filled only when a key between the bounds is looked up. After most
   * large deletions none is.
   */
  readonly #deleteRevisions = new Map<string, Revision>();
  #indexedSpanCount = 0;
  /** The lowest and the highest key of the finished deletions. */
  #bounds: { readonly lowest: Uint8Array; readonly highest: Uint8Array } | undefined;

  /**
   * Adds a key to the deletion that is in progress. Keys must come in order, and `finish` must follow the
   * last one.
   */
  add(name: string, liveBytes: number): void {
    this.#names.push(name);
    this.#liveBytes.push(liveBytes);
  }

  /** Ends the deletion that is in progress. Lookups find its keys from now on. */
  finish(main: Revision): void {
    const names = this.#names;
    if (names.length === 0) return;
    const first = binaryStringToBytes(names[0]!);
    const last = binaryStringToBytes(names.at(-1)!);
    const { lowest = first, highest = last } = this.#bounds ?? {};
    this.#bounds = {
      lowest: compareBytes(first, lowest) < 0 ? first : lowest,
      highest: compareBytes(last, highest) > 0 ? last : highest,
    };
    this.#spans.push({ names, liveBytes: this.#liveBytes, main });
    this.#names = [];
    this.#liveBytes = [];
  }

  /** True if a range may contain some of the deleted keys. */
  overlaps(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const bounds = this.#bounds;
    return bounds !== undefined && compareBytes(bounds.highest, from) >= 0 && isBefore(bounds.lowest, to);
  }

  /** True if the key was deleted, even if it was materialized since. */
  has(key: Uint8Array): boolean {
    return this.#findDeleteRevision(key) !== undefined;
  }

  /**
   * Records that the key gets a `LatestEntry`.
   *
   * @returns The revision that deleted the key; `undefined` if no bulk deletion did.
   */
  markMaterialized(key: Uint8Array): Revision | undefined {
    const main = this.#findDeleteRevision(key);
    if (main !== undefined) this.#materialized.add(binaryString(key));
    return main;
  }

  /** The deleted keys that were not materialized, grouped by deletion. */
  get spans(): readonly Span[] {
    if (this.#materialized.size === 0) return this.#spans;
    return this.#spans.flatMap(({ names, liveBytes, main }) => {
      const isRemaining = (_each: unknown, index: number): boolean => !this.#materialized.has(names[index]!);
      const remaining = { names: names.filter(isRemaining), liveBytes: liveBytes.filter(isRemaining), main };
      return remaining.names.length === 0 ? [] : remaining;
    });
  }

  #findDeleteRevision(key: Uint8Array): Revision | undefined {
    const bounds = this.#bounds;
    if (bounds === undefined || compareBytes(key, bounds.lowest) < 0 || compareBytes(key, bounds.highest) > 0)
      return undefined;
    for (; this.#indexedSpanCount < this.#spans.length; this.#indexedSpanCount += 1) {
      const { names, main } = this.#spans[this.#indexedSpanCount]!;
      for (const name of names) this.#deleteRevisions.set(name, main);
    }
    return this.#deleteRevisions.get(binaryString(key));
  }
}
