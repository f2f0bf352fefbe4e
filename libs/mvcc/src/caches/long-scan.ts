import { ByteArena, compareBytes, EMPTY_BYTES, successorOf } from "@quorate/base";
import { isBefore } from "../model/key-range";
import { keyOfName, MISSING_PART_MAX, readNamed } from "./named-rows";
import type { RowCache } from "./row-cache";
import type { MvccColumn, ReadView, Row, RowIterator, ScanOptions } from "../model/view";

/** Rows that an ordinary scan reads first. Most ranges have fewer. */
const FIRST_ROWS = 112;
/** Each part has twice as many rows as the one before, up to this number. */
const PART_ROWS_MAX = 1000;

export interface LongScanBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly options: ScanOptions;
}

/**
 * A forward scan of `latest`. If it turns out to be long, it reads only the names of the keys, and takes their rows from the cache while
 * that has most of them. The store must not change meanwhile.
 */
export class LongScan implements RowIterator {
  /** Until `FIRST_ROWS` are read. */
  #first: RowIterator | undefined;
  #firstLeft = FIRST_ROWS;
  /** Where the next part begins; `undefined`: there is none. */
  #next: Uint8Array | undefined;
  #part: readonly Row[] = [];
  #at = 0;
  #partRows = FIRST_ROWS;
  #isCached = true;

  constructor(
    private readonly bounds: LongScanBounds,
    private readonly dependencies: { readonly view: ReadView; readonly cache: RowCache },
  ) {
    this.#first = dependencies.view.scan("latest", bounds.from, bounds.to, bounds.options);
  }

  next(): Row | undefined {
    if (this.#first === undefined) {
      if (this.#at === this.#part.length) this.#readPart();
      return this.#at === this.#part.length ? undefined : this.#part[this.#at++];
    }
    const row = this.#first.next();
    this.#firstLeft -= 1;
    if (row !== undefined && this.#firstLeft === 0) {
      this[Symbol.dispose]();
      this.#next = successorOf(row.key);
    }
    return row;
  }

  seek(key: Uint8Array): void {
    if (this.#first !== undefined) return this.#first.seek(key);
    while (this.#at < this.#part.length && compareBytes(this.#part[this.#at]!.key, key) < 0) this.#at += 1;
    if (this.#next !== undefined && compareBytes(this.#next, key) < 0) this.#next = Uint8Array.from(key);
  }

  [Symbol.dispose](): void {
    this.#first?.[Symbol.dispose]();
    this.#first = undefined;
  }

  #readPart(): void {
    const { to, options } = this.bounds;
    const from = this.#next;
    if (from === undefined || !isBefore(from, to)) return;
    this.#partRows = Math.min(2 * this.#partRows, PART_ROWS_MAX);
    const keysOnly = options.keysOnly === true || this.#isCached;
    const scan = { from, to, sharedBytes: 0, keysOnly, rowsMax: this.#partRows };
    const { names, values, isLast } = readNamed<MvccColumn>(this.dependencies.view, "latest", scan);
    const memory = new ByteArena();
    const keys = names.map((name) => keyOfName(name, memory));
    const rows = options.keysOnly === true || !keysOnly ? values : this.#rowsOf(names, keys, memory);
    this.#part = keys.map((key, at) => ({ key, value: rows[at] ?? EMPTY_BYTES }));
    this.#at = 0;
    this.#next = isLast ? undefined : successorOf(keys.at(-1)!);
  }

  #rowsOf(names: readonly string[], keys: readonly Uint8Array[], memory: ByteArena): readonly Uint8Array[] {
    const { view, cache } = this.dependencies;
    const cached = names.map((name) => cache.get(name));
    const missing = keys.filter((_key, at) => cached[at] === undefined);
    if (missing.length > MISSING_PART_MAX * names.length) this.#isCached = false;
    const stored = missing.length === 0 ? [] : view.getMany("latest", missing);
    let next = 0;
    return cached.map((row) => memory.copy(row ?? stored[next++]!));
  }
}
