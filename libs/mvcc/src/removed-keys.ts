import { binaryString, compareBytes, copyOf } from "@quorate/base";
import { ByteWriter } from "./byte-writer";
import { isBefore } from "./key-range";
import type { ChangedLatestRow } from "./sorted-rows";
import type { Revision } from "./types";

/**
 * Keys of the store that a batch has deleted. They share memory, because an object for each of some hundred thousand keys takes longer
 * than its deletion.
 */
export class RemovedKeys {
  readonly #bytes = new ByteWriter(0);
  /** Where each key ends. */
  readonly #ends: number[] = [];
  /** The bytes of each key with its value. */
  readonly #liveBytes: number[] = [];
  /** The revision that deleted each key. */
  readonly #mains: Revision[] = [];
  /** Positions of keys that have an entry of their own by now. */
  readonly #recalled = new Set<number>();
  /** Filled only when a key between the bounds is looked up. After most large deletions none is. */
  readonly #positions = new Map<string, number>();
  /** The lowest and the highest key of the finished deletions. */
  #bounds: { readonly lowest: Uint8Array; readonly highest: Uint8Array } | undefined;
  #finished = 0;

  /** Copies the key. A deletion adds its keys in key order, and `finish` follows. */
  add(key: Uint8Array, liveBytes: number, main: Revision): void {
    this.#liveBytes.push(liveBytes);
    this.#mains.push(main);
    this.#bytes.raw(key);
    this.#ends.push(this.#bytes.length);
  }

  /** Ends a deletion. Its keys are found from now on. */
  finish(): void {
    const { length } = this.#ends;
    if (length === this.#finished) return;
    const [first, last] = [copyOf(this.#at(this.#finished)), copyOf(this.#at(length - 1))];
    const { lowest = first, highest = last } = this.#bounds ?? {};
    this.#bounds = {
      lowest: compareBytes(first, lowest) < 0 ? first : lowest,
      highest: compareBytes(last, highest) > 0 ? last : highest,
    };
    this.#finished = length;
  }

  /** True if a range can have some of the keys. */
  overlaps(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const bounds = this.#bounds;
    return bounds !== undefined && compareBytes(bounds.highest, from) >= 0 && isBefore(bounds.lowest, to);
  }

  get isEmpty(): boolean {
    return this.#finished === 0;
  }

  /** Also true for a key that was recalled. */
  has(key: Uint8Array): boolean {
    return this.#positionOf(key) !== undefined;
  }

  /** Notes that the key gets an entry. @returns The revision that deleted it; `undefined` if it isn't one of these. */
  recall(key: Uint8Array): Revision | undefined {
    const position = this.#positionOf(key);
    if (position === undefined) return undefined;
    this.#recalled.add(position);
    return this.#mains[position];
  }

  /** Copies of the keys that were not recalled. */
  rest(): { readonly key: Uint8Array; readonly main: Revision }[] {
    return this.#mains.flatMap((main, at) =>
      this.#recalled.has(at) ? [] : { key: copyOf(this.#at(at)), main },
    );
  }

  /** The deleted rows of all keys that were not recalled. */
  *changes(): Generator<ChangedLatestRow, void, undefined> {
    for (let at = 0; at < this.#ends.length; at += 1)
      if (!this.#recalled.has(at))
        yield { key: this.#at(at), row: undefined, stored: true, liveBytesBefore: this.#liveBytes[at]! };
  }

  #positionOf(key: Uint8Array): number | undefined {
    const bounds = this.#bounds;
    if (bounds === undefined || compareBytes(key, bounds.lowest) < 0 || compareBytes(key, bounds.highest) > 0)
      return undefined;
    for (let at = this.#positions.size; at < this.#finished; at += 1)
      this.#positions.set(binaryString(this.#at(at)), at);
    return this.#positions.get(binaryString(key));
  }

  #at(index: number): Uint8Array {
    return this.#bytes.view(this.#ends[index - 1] ?? 0, this.#ends[index]!);
  }
}
