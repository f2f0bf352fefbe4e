import { binaryString, binaryStringToBytes, compareBytes } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { Revision } from "../model/types";

/** The keys that one bulk deletion has removed from the store, in ascending order. There is at least one. */
export interface RemovedSpan {
  /** The keys as binary strings. */
  readonly names: readonly string[];
  /** For each key, the size in bytes of the key and its value. */
  readonly liveBytes: readonly number[];
}

interface RemovedSpanAtRevision extends RemovedSpan {
  /** The revision of the deletion. */
  readonly main: Revision;
}

/**
 * The keys that a batch has removed from the store by bulk deletions. Only their binary strings are stored,
 * because creating an object for each of some hundred thousand keys takes longer than deleting them.
 */
export class RemovedKeys {
  readonly #spans: RemovedSpanAtRevision[] = [];
  /** The keys of the deletion that is in progress. */
  #pendingKeyStrings: string[] = [];
  #pendingLiveBytes: number[] = [];
  /**
   * The bulk-deleted keys that a later command of the same batch has accessed. Such a key is "materialized":
   * the batch tracks it with an object of its own (`LatestEntry`), like any other changed key.
   */
  readonly #materializedKeys = new Set<string>();
  /**
   * The revision that deleted each key. The map is filled lazily, when a key between the lowest and the
   * highest deleted key is looked up. After most large deletions, no such lookup happens.
   */
  readonly #deleteRevisions = new Map<string, Revision>();
  /** How many of the deletions in `#spans` have been entered into `#deleteRevisions`. */
  #indexedSpanCount = 0;
  /** The lowest and the highest key of the finished deletions. */
  #bounds: { readonly lowest: Uint8Array; readonly highest: Uint8Array } | undefined;

  /**
   * Adds a key to the deletion that is in progress. Keys must come in order, and `finish` must follow the
   * last one.
   */
  add(keyString: string, liveBytes: number): void {
    this.#pendingKeyStrings.push(keyString);
    this.#pendingLiveBytes.push(liveBytes);
  }

  /** Ends the deletion that is in progress. Lookups find its keys from now on. */
  finish(deleteRevision: Revision): void {
    const keyStrings = this.#pendingKeyStrings;
    if (keyStrings.length === 0) return;
    const firstKey = binaryStringToBytes(keyStrings[0]!);
    const lastKey = binaryStringToBytes(keyStrings.at(-1)!);
    const { lowest = firstKey, highest = lastKey } = this.#bounds ?? {};
    this.#bounds = {
      lowest: compareBytes(firstKey, lowest) < 0 ? firstKey : lowest,
      highest: compareBytes(lastKey, highest) > 0 ? lastKey : highest,
    };
    this.#spans.push({ names: keyStrings, liveBytes: this.#pendingLiveBytes, main: deleteRevision });
    this.#pendingKeyStrings = [];
    this.#pendingLiveBytes = [];
  }

  /** True if a range may contain some of the deleted keys. */
  overlaps(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const bounds = this.#bounds;
    return bounds !== undefined && compareBytes(bounds.highest, from) >= 0 && isBefore(bounds.lowest, to);
  }

  /**
   * Returns true if a bulk deletion removed the key, even if a later command has given the key a
   * `LatestEntry`.
   */
  has(key: Uint8Array): boolean {
    return this.#findDeleteRevision(key) !== undefined;
  }

  /**
   * Records that a bulk-deleted key gets its own `LatestEntry` object, because a later command accesses the
   * key.
   *
   * @returns The revision that deleted the key; `undefined` if no bulk deletion did.
   */
  markMaterialized(key: Uint8Array): Revision | undefined {
    const deleteRevision = this.#findDeleteRevision(key);
    if (deleteRevision !== undefined) this.#materializedKeys.add(binaryString(key));
    return deleteRevision;
  }

  /** The bulk-deleted keys that have no `LatestEntry` object of their own, grouped by deletion. */
  get spans(): readonly RemovedSpanAtRevision[] {
    if (this.#materializedKeys.size === 0) return this.#spans;
    return this.#spans.flatMap(({ names: keyStrings, liveBytes, main: deleteRevision }) => {
      const isRemaining = (_element: unknown, index: number): boolean =>
        !this.#materializedKeys.has(keyStrings[index]!);
      const remaining = {
        names: keyStrings.filter(isRemaining),
        liveBytes: liveBytes.filter(isRemaining),
        main: deleteRevision,
      };
      return remaining.names.length === 0 ? [] : remaining;
    });
  }

  #findDeleteRevision(key: Uint8Array): Revision | undefined {
    const bounds = this.#bounds;
    if (bounds === undefined || compareBytes(key, bounds.lowest) < 0 || compareBytes(key, bounds.highest) > 0)
      return undefined;
    for (; this.#indexedSpanCount < this.#spans.length; this.#indexedSpanCount += 1) {
      const { names: keyStrings, main: deleteRevision } = this.#spans[this.#indexedSpanCount]!;
      for (const keyString of keyStrings) this.#deleteRevisions.set(keyString, deleteRevision);
    }
    return this.#deleteRevisions.get(binaryString(key));
  }
}
