import { binaryString, copyOf, Deque } from "@quorate/base";
import { mainOfEventRowKey } from "../rows/event-row";
import type { CountOptions, MvccColumn, ReadView, RowIterator, ScanOptions, KeyCount } from "../model/view";

/** Heap bytes of a row besides its value. */
const ROW_BYTES = 200;
/** Larger rows would drive out many others, and a lookup costs little in comparison to what is done with them. */
const CACHED_ROW_BYTES_MAX = 64 * 1024;

type Name = number | string;

interface KeptRow {
  readonly name: Name;
  readonly row: Uint8Array;
  /**
   * True if the row was read since it was last put into `#ages`. When it is the oldest, it is then queued again instead of being dropped.
   */
  isUsed: boolean;
}

/**
 * A view that keeps the event rows of large values that were read, because most ranges are requested again. These rows never change,
 * and nobody asks for one after its version was deleted.
 */
export class ValueCache implements ReadView {
  readonly #rows = new Map<Name, KeptRow>();
  /** Oldest first. */
  readonly #ages = new Deque<KeptRow>();
  #bytes = 0;

  /** @param bytesMax Heap memory for kept rows. 0 turns this off. */
  constructor(
    private readonly view: ReadView,
    private readonly bytesMax: number,
  ) {}

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    return column === "event" ? this.getMany(column, [key])[0] : this.view.get(column, key);
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    if (column !== "event" || this.bytesMax === 0) return this.view.getMany(column, keys);
    const names = keys.map(nameOf);
    const rows = names.map((name) => this.#use(name));
    const missing = keys.filter((_key, at) => rows[at] === undefined);
    if (missing.length === 0) return rows;
    const found = this.view.getMany(column, missing);
    let next = 0;
    return rows.map((row, at) => row ?? this.#keep(names[at]!, found[next++]));
  }

  getLastingEvents(keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] | undefined {
    if (this.bytesMax === 0) return undefined;
    // A row that is too large for the cache still lies in the engine's memory, which the next call reuses. So it is copied.
    return this.getMany("event", keys).map((row) =>
      row !== undefined && row.length > CACHED_ROW_BYTES_MAX ? copyOf(row) : row,
    );
  }

  scan(column: MvccColumn, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator {
    return this.view.scan(column, from, to, options);
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined {
    return this.view.countKeys?.(from, to, options);
  }

  /** Drops the rows that nobody has read again since the last call. Otherwise superseded values would fill the cache of a small store. */
  dropUnused(): void {
    for (const kept of this.#ages.drain()) this.#age(kept);
  }

  #use(name: Name): Uint8Array | undefined {
    const kept = this.#rows.get(name);
    if (kept !== undefined) kept.isUsed = true;
    return kept?.row;
  }

  #keep(name: Name, row: Uint8Array | undefined): Uint8Array | undefined {
    if (row === undefined || row.length > CACHED_ROW_BYTES_MAX) return row;
    const known = this.#use(name); // one call may ask for a row twice
    if (known !== undefined) return known;
    // The copy gets memory of its own. A slice of Node's buffer pool would keep 64 KiB alive for as long as the row is cached.
    const kept = { name, row: new Uint8Array(row), isUsed: false };
    this.#rows.set(name, kept);
    this.#ages.push(kept);
    this.#bytes += ROW_BYTES + row.length;
    while (this.#bytes > this.bytesMax) this.#age(this.#ages.shift()!);
    return kept.row;
  }

  #age(oldest: KeptRow): void {
    if (oldest.isUsed) {
      oldest.isUsed = false;
      return this.#ages.push(oldest);
    }
    this.#rows.delete(oldest.name);
    this.#bytes -= ROW_BYTES + oldest.row.length;
  }
}

/** Most keys are only a main revision, and a number is much cheaper to look up than a string. */
function nameOf(key: Uint8Array): Name {
  return key.length === 8 ? mainOfEventRowKey(key) : binaryString(key);
}
