import { compareBytes, copyOf } from "@quorate/base";
import { ByteWriter } from "./byte-writer";
import type { ChangedLatestRow } from "./sorted-rows";
import type { Revision } from "./types";

/**
 * Keys that one command has deleted, in key order. They share memory, because an object for each of some hundred thousand keys takes
 * longer than its deletion.
 */
export class RemovedKeys {
  readonly #bytes = new ByteWriter(1 << 16);
  /** Where each key ends. */
  readonly #ends: number[] = [];
  /** The bytes of each key with its value. */
  readonly #liveBytes: number[] = [];
  /** Positions of keys that have an entry of their own by now. */
  readonly #recalled = new Set<number>();

  /** @param main The revision that deleted them. */
  constructor(readonly main: Revision) {}

  /** Copies the key. It must come after all others. */
  add(key: Uint8Array, liveBytes: number): void {
    this.#liveBytes.push(liveBytes);
    this.#bytes.raw(key);
    this.#ends.push(this.#bytes.length);
  }

  /** True if a range can have some of the keys. */
  overlaps(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const { length } = this.#ends;
    if (length === 0 || compareBytes(this.#at(length - 1), from) < 0) return false;
    return to === undefined || compareBytes(this.#at(0), to) < 0;
  }

  /** @returns False if the key isn't one of these, or was recalled before. */
  recall(key: Uint8Array): boolean {
    let [from, to] = [0, this.#ends.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareBytes(this.#at(middle), key) < 0) from = middle + 1;
      else to = middle;
    }
    if (from === this.#ends.length || compareBytes(this.#at(from), key) !== 0) return false;
    if (this.#recalled.has(from)) return false;
    this.#recalled.add(from);
    return true;
  }

  /** Copies of the keys that were not recalled. */
  rest(): Uint8Array[] {
    const keys: Uint8Array[] = [];
    for (const { key } of this.changes()) keys.push(copyOf(key));
    return keys;
  }

  /** The deleted rows of all keys that were not recalled. */
  *changes(): Generator<ChangedLatestRow, void, undefined> {
    for (let at = 0; at < this.#ends.length; at += 1)
      if (!this.#recalled.has(at))
        yield { key: this.#at(at), row: undefined, stored: true, liveBytesBefore: this.#liveBytes[at]! };
  }

  #at(index: number): Uint8Array {
    return this.#bytes.view(this.#ends[index - 1] ?? 0, this.#ends[index]!);
  }
}
