import { binaryString, bytesOfBinaryString, compareBytes } from "@quorate/base";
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
 * Keys of the store that a batch has deleted. They have only a name, because an object for each of some hundred thousand keys takes
 * longer than its deletion.
 */
export class RemovedKeys {
  readonly #spans: Span[] = [];
  /** The deletion that isn't finished. */
  #names: string[] = [];
  #liveBytes: number[] = [];
  /** The deleted keys that a later command of the batch has touched. Each of them has got a `LatestEntry`. */
  readonly #recalled = new Set<string>();
  /** The revision that deleted each key. Filled only when a key between the bounds is looked up. After most large deletions none is. */
  readonly #mains = new Map<string, Revision>();
  #spansInMains = 0;
  /** The lowest and the highest key of the finished deletions. */
  #bounds: { readonly lowest: Uint8Array; readonly highest: Uint8Array } | undefined;

  /** A deletion adds its keys in key order, and `finish` follows. */
  add(name: string, liveBytes: number): void {
    this.#names.push(name);
    this.#liveBytes.push(liveBytes);
  }

  /** Ends a deletion. Its keys are found from now on. */
  finish(main: Revision): void {
    const names = this.#names;
    if (names.length === 0) return;
    const first = bytesOfBinaryString(names[0]!);
    const last = bytesOfBinaryString(names.at(-1)!);
    const { lowest = first, highest = last } = this.#bounds ?? {};
    this.#bounds = {
      lowest: compareBytes(first, lowest) < 0 ? first : lowest,
      highest: compareBytes(last, highest) > 0 ? last : highest,
    };
    this.#spans.push({ names, liveBytes: this.#liveBytes, main });
    this.#names = [];
    this.#liveBytes = [];
  }

  /** True if a range can have some of the keys. */
  overlaps(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const bounds = this.#bounds;
    return bounds !== undefined && compareBytes(bounds.highest, from) >= 0 && isBefore(bounds.lowest, to);
  }

  /** Also true for a key that was recalled. */
  has(key: Uint8Array): boolean {
    return this.#mainOf(key) !== undefined;
  }

  /** Notes that the key gets an entry. @returns The revision that deleted it; `undefined` if it isn't one of these. */
  recall(key: Uint8Array): Revision | undefined {
    const main = this.#mainOf(key);
    if (main !== undefined) this.#recalled.add(binaryString(key));
    return main;
  }

  /** The keys that were not recalled. */
  get spans(): readonly Span[] {
    if (this.#recalled.size === 0) return this.#spans;
    return this.#spans.flatMap(({ names, liveBytes, main }) => {
      const isLeft = (_each: unknown, at: number): boolean => !this.#recalled.has(names[at]!);
      const left = { names: names.filter(isLeft), liveBytes: liveBytes.filter(isLeft), main };
      return left.names.length === 0 ? [] : left;
    });
  }

  #mainOf(key: Uint8Array): Revision | undefined {
    const bounds = this.#bounds;
    if (bounds === undefined || compareBytes(key, bounds.lowest) < 0 || compareBytes(key, bounds.highest) > 0)
      return undefined;
    for (; this.#spansInMains < this.#spans.length; this.#spansInMains += 1) {
      const { names, main } = this.#spans[this.#spansInMains]!;
      for (const name of names) this.#mains.set(name, main);
    }
    return this.#mains.get(binaryString(key));
  }
}
