/**
 * Keeps the current key-values in memory, in key order.
 *
 * Each row that comes from the engine is an `ArrayBuffer` of its own, and making and collecting those takes most of the time of a list.
 * So the cache holds each key, its row of `latest` and its large value as one record in a slab. Writes keep it current. If the store fits,
 * a get, a list and the lookup of a put need the engine only for values that the cache hasn't seen yet, or that are too large for it.
 *
 * The cache returns views into its slabs. Reads only add records, so the views stay valid until the next `change` or `tidy`. `tidy` fills
 * the gaps that changed keys leave, by moving the live records out of the emptiest slab. If memory is short, it empties the oldest slab
 * instead. A record that was read since it was written then gets a second chance. Another one first loses its value, and then its row.
 */
import { EMPTY_BYTES } from "@quorate/base";
import type { KeyValue, Revision } from "../model/types";
import type { ReferringVersion, Row } from "../model/view";
import { isReferring, modOfLatest, subOfLatest } from "../rows/latest-row";
import { KeyIndex } from "./key-index";
import { RecentMisses } from "./recent-misses";
import { Slabs, type Address } from "./slabs";

/** A large cache has slabs of the largest size, and so keeps key-values of up to 64 KiB. Larger ones are read fast enough. */
const SLAB_BYTES = { min: 256, max: 256 * 1024 };
const SLABS_MIN = 16;
const PAGE_KEYS = { min: 4, max: 256 };

/** Parts of the limit. Above `full` the cache takes only what is read repeatedly, and above `kept` it drops records. */
const PARTS = { full: 5 / 8, kept: 7 / 8, index: 1 / 2 };
/** Gaps may take this part of the memory of the live records. Smaller gaps would make each write move more records. */
const GAP_PART = 1 / 3;
/** One `tidy` empties so many slabs, and as many again for each slab that was filled since the last one. */
const TIDIED_SLABS = 4;
/** The memory that waits for new records: this part of what is in use, between one slab and `bytesMax`. */
const SPARE = { part: 1 / 4, bytesMax: 16 * 1024 * 1024 };

const MISSED = { rows: 1, values: 2 };

/** The first rows of a range. */
export interface CachedRows {
  readonly rows: readonly Row[];
  /** Where the rest begins; `undefined` if there is none. */
  readonly next: Uint8Array | undefined;
}

/** A row whose parts are made only when they are read. Most readers need only one of them. */
class RecordRow implements Row {
  constructor(
    private readonly slabs: Slabs,
    private readonly address: Address,
  ) {}

  get key(): Uint8Array {
    return this.slabs.key(this.address);
  }

  get value(): Uint8Array {
    return this.slabs.row(this.address);
  }

  get keyValue(): KeyValue | undefined {
    return this.slabs.keyValue(this.address);
  }
}

export class KeyValueCache {
  readonly #slabs: Slabs;
  readonly #index: KeyIndex;
  readonly #misses = new RecentMisses();
  /** The records with values that writes have replaced since the last `tidy`. Watchers want these values next. */
  readonly #superseded: Address[] = [];
  /** They move here, by main and sub revision, once a value is looked for. */
  readonly #supersededByPlace = new Map<Revision, Map<number, Address>>();
  #limit: number;
  #usedAtTidy = 0;

  /** @param bytesMax At most 7 GiB. 0 turns the cache off. */
  constructor(readonly bytesMax: number) {
    const fitting = 2 ** Math.floor(Math.log2(bytesMax / SLABS_MIN));
    const slabBytes = Math.min(SLAB_BYTES.max, Math.max(SLAB_BYTES.min, fitting));
    this.#slabs = new Slabs(slabBytes);
    this.#index = new KeyIndex(
      this.#slabs,
      Math.min(PAGE_KEYS.max, Math.max(PAGE_KEYS.min, slabBytes / 256)),
    );
    this.#limit = bytesMax;
  }

  /** All memory that the cache holds. */
  get bytes(): number {
    return this.#usedBytes + this.#slabs.spareBytes;
  }

  /** The memory that the cache may hold for now, up to `bytesMax`. `tidy` gives back what is above. */
  get limit(): number {
    return this.#limit;
  }

  set limit(bytes: number) {
    this.#limit = Math.min(bytes, this.bytesMax);
  }

  /** The key's row of `latest`; `undefined` if the store has none. */
  rowOf(key: Uint8Array): Uint8Array | undefined | "unknown" {
    if (!this.#index.find(key)) return this.#index.isComplete ? undefined : "unknown";
    this.#slabs.markRead(this.#index.address);
    return this.#slabs.row(this.#index.address);
  }

  /** The first rows of a range that isn't empty. @returns `undefined` if the cache may lack some. */
  rowsFrom(from: Uint8Array, to: Uint8Array | undefined, rowsMax: number): CachedRows | undefined {
    const run = this.#index.runFrom(from, to, rowsMax);
    if (run === undefined) return undefined;
    const slabs = this.#slabs;
    const rows: Row[] = [];
    // A loop that does nothing else lets the processor fetch many records at once.
    for (const address of run.addresses) slabs.markRead(address);
    for (const address of run.addresses) rows.push(new RecordRow(slabs, address));
    return { rows, next: run.next };
  }

  /** True if the cache has all keys around this one. */
  isCompleteAt(key: Uint8Array): boolean {
    this.#index.find(key);
    return this.#index.isComplete;
  }

  /** Returns the end of the part of a range that must be read from the engine. */
  gapEnd(from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
    return this.#index.gapEnd(from, to);
  }

  valueOf(version: ReferringVersion): Uint8Array | undefined {
    const address = this.#recordOf(version) ?? this.#supersededRecordOf(version);
    if (address === undefined || !this.#slabs.hasValue(address)) return undefined;
    this.#slabs.markRead(address);
    return this.#slabs.value(address);
  }

  /** Offers a row that was looked up in the engine. */
  offerRow(key: Uint8Array, row: Uint8Array): void {
    if (this.#admits(key, MISSED.rows, key.length + row.length)) this.#addRow(key, row);
  }

  /** Offers all rows from `from` (included) to `to` (excluded), as the engine has them. */
  offerRows(from: Uint8Array, to: Uint8Array | undefined, rows: readonly Row[]): void {
    const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    if (!this.#admits(from, MISSED.rows, bytes)) return;
    if (rows.every(({ key, value }) => this.#addRow(key, value)) && this.#hasRoom)
      this.#index.markComplete(from, to);
  }

  /** Offers the values of some versions, which may be old ones. */
  offerValues(versions: readonly ReferringVersion[], values: readonly Uint8Array[]): void {
    const bytes = values.reduce((sum, { length }) => sum + length, 0);
    if (!this.#admits(versions[0]!.key, MISSED.values, bytes)) return;
    const slabs = this.#slabs;
    for (const [at, version] of versions.entries()) {
      const address = this.#recordOf(version);
      if (address === undefined || slabs.hasValue(address)) continue;
      const row = slabs.row(address);
      if (this.#fits(version.key.length + row.length + values[at]!.length))
        this.#replace(slabs.add(version.key, row, values[at]!));
    }
  }

  /**
   * Must be called for each change of `latest`, before the next read.
   *
   * @param row `undefined`: the key is deleted.
   * @param value The large value to which the row refers.
   */
  change(key: Uint8Array, row: Uint8Array | undefined, value: Uint8Array = EMPTY_BYTES): void {
    const slabs = this.#slabs;
    const index = this.#index;
    const old = index.find(key) ? index.address : undefined;
    const hadValue = old !== undefined && slabs.hasValue(old);
    if (hadValue) this.#superseded.push(old);
    if (row === undefined) return old === undefined ? undefined : this.#delete();
    // In a full cache, values that nobody reads would displace the rows, which each write needs.
    const keepsValue = (hadValue || !this.#isFull) && this.#fits(key.length + row.length + value.length);
    const kept = keepsValue ? value : EMPTY_BYTES;
    if (old !== undefined && kept.length === 0 && slabs.overwrite(old, row)) return;
    if (!keepsValue && !this.#fits(key.length + row.length)) {
      index.markIncomplete();
      return old === undefined ? undefined : this.#delete();
    }
    const address = slabs.add(key, row, kept);
    if (old === undefined) index.insert(key, address);
    else this.#replace(address);
  }

  /**
   * Makes room for new records, with a bounded amount of work. Nothing that the cache has returned may be used afterwards.
   *
   * @returns True if more is left to do.
   */
  tidy(): boolean {
    const slabs = this.#slabs;
    this.#superseded.length = 0;
    if (this.#supersededByPlace.size > 0) this.#supersededByPlace.clear();
    if (this.#index.bytes > PARTS.index * this.#limit && this.#usedBytes > PARTS.kept * this.#limit)
      this.#clear();
    let left = TIDIED_SLABS * (1 + Math.max(0, slabs.usedBytes - this.#usedAtTidy) / slabs.slabBytes);
    while (left > 0 && this.#emptySlab()) left -= 1;
    this.#usedAtTidy = slabs.usedBytes;
    const spareBytes = Math.min(SPARE.bytesMax, Math.max(slabs.slabBytes, SPARE.part * slabs.usedBytes));
    slabs.trim(Math.min(spareBytes, this.#limit - this.#usedBytes));
    return left === 0;
  }

  get #usedBytes(): number {
    return this.#slabs.usedBytes + this.#index.bytes;
  }

  get #isFull(): boolean {
    return this.#slabs.liveBytes + this.#index.bytes >= PARTS.full * this.#limit;
  }

  get #hasRoom(): boolean {
    return this.#usedBytes + this.#slabs.slabBytes <= this.#limit;
  }

  #fits(bytes: number): boolean {
    return this.#hasRoom && this.#slabs.takes(bytes);
  }

  #admits(firstKey: Uint8Array, kind: number, bytes: number): boolean {
    if (!this.#isFull) return true;
    return this.#hasRoom && this.#misses.isRepeated(firstKey, kind, bytes, PARTS.full * this.#limit);
  }

  /** @returns True if the cache has the key afterwards. */
  #addRow(key: Uint8Array, row: Uint8Array): boolean {
    if (this.#index.find(key)) return true;
    if (!this.#fits(key.length + row.length)) return false;
    this.#index.insert(key, this.#slabs.add(key, row, EMPTY_BYTES));
    return true;
  }

  /** Moves the cursor to the key. @returns Its record, if that is of this very version. */
  #recordOf({ key, modRevision, value }: ReferringVersion): Address | undefined {
    if (!this.#index.find(key)) return undefined;
    const { address } = this.#index;
    const row = this.#slabs.row(address);
    const isSame = modOfLatest(row) === modRevision && isReferring(row) && subOfLatest(row) === value.sub;
    return isSame ? address : undefined;
  }

  #supersededRecordOf({ modRevision, value }: ReferringVersion): Address | undefined {
    for (let address = this.#superseded.pop(); address !== undefined; address = this.#superseded.pop()) {
      const row = this.#slabs.row(address);
      this.#supersededByPlace
        .getOrInsertComputed(modOfLatest(row), () => new Map())
        .set(subOfLatest(row), address);
    }
    return this.#supersededByPlace.get(modRevision)?.get(value.sub);
  }

  /** Gives the key at the cursor another record. */
  #replace(address: Address): void {
    this.#slabs.remove(this.#index.address);
    this.#index.address = address;
  }

  #delete(): void {
    this.#slabs.remove(this.#index.address);
    this.#index.delete();
  }

  /** Pages without records are never dropped one by one. They fill the cache if many small ranges are read that lie far apart. */
  #clear(): void {
    for (const addresses of this.#index.clear()) for (const address of addresses) this.#slabs.remove(address);
  }

  /** @returns False if there is no need. */
  #emptySlab(): boolean {
    const slabs = this.#slabs;
    const gapBytes = slabs.usedBytes - slabs.slabBytes - slabs.liveBytes;
    const hasGaps = gapBytes > GAP_PART * slabs.liveBytes + slabs.slabBytes;
    if (!hasGaps && this.#usedBytes <= PARTS.kept * this.#limit - slabs.slabBytes) return false;
    const slab = hasGaps ? slabs.emptiest : slabs.oldest;
    if (slab === undefined) return false;
    slabs.free(slab, hasGaps ? this.#move : this.#age);
    return true;
  }

  readonly #move = (address: Address): void => {
    const moved = this.#append(address, this.#slabs.value(address));
    if (this.#slabs.wasRead(address)) this.#slabs.markRead(moved);
  };

  readonly #age = (address: Address): void => {
    const slabs = this.#slabs;
    if (slabs.wasRead(address)) this.#append(address, slabs.value(address));
    else if (slabs.hasValue(address)) this.#append(address, EMPTY_BYTES);
    else {
      this.#index.find(slabs.key(address));
      this.#index.markIncomplete();
      this.#delete();
    }
  };

  /** Moves a record into the newest slab. */
  #append(address: Address, value: Uint8Array): Address {
    const key = this.#slabs.key(address);
    const moved = this.#slabs.add(key, this.#slabs.row(address), value);
    this.#index.find(key);
    this.#replace(moved);
    return moved;
  }
}
