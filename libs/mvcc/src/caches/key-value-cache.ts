/**
 * Caches the current key-values in memory, in key order.
 *
 * Each row that comes from the engine is an `ArrayBuffer` of its own. Allocating and collecting those takes
 * most of the time of a list request. So the cache packs its data into large memory blocks (slabs). One
 * record holds a key, its row of the `latest` column and its large value. Writes update the cache. If the
 * whole store fits, then gets, lists and the lookups of puts need the engine only for large values: those
 * that the cache hasn't loaded yet, or that are too large for it.
 *
 * The cache returns views into its slabs. Reads only add records, so the views stay valid until the next
 * `change` or `reclaim`. `reclaim` defragments the slabs: it moves the live records out of the emptiest one.
 * If memory is short, it evicts from the oldest slab instead. A record that was read since it was written
 * then gets a second chance. An unread record loses its large value at its first eviction, and is removed at
 * its second.
 */
import { EMPTY_BYTES } from "@quorate/base";
import type { KeyValue, Revision } from "../model/types";
import type { ReferringVersion, Row } from "../model/view";
import { hasValueReference, modRevisionOfLatest, subRevisionOfLatest } from "../rows/latest-row";
import { KeyIndex } from "./key-index";
import { RecentMisses } from "./recent-misses";
import { Slabs, type Address } from "./slabs";

/**
 * The bounds for the size of a slab. A large cache uses the maximum, and so caches key-values of up to 64
 * KiB. Larger ones are read fast enough from the engine.
 */
const SLAB_BYTES = { min: 256, max: 256 * 1024 };
/** The slab size is chosen so that the cache has room for at least this many slabs. */
const SLABS_MIN = 16;
const KEYS_PER_INDEX_PAGE = { min: 4, max: 256 };

/**
 * Watermarks, as fractions of the cache's memory limit. Above `full`, the cache admits only data that are
 * read repeatedly. Above `evict`, it evicts records. The whole cache is then cleared if its key index alone
 * takes more than `index`.
 */
const WATERMARKS = { full: 5 / 8, evict: 7 / 8, index: 1 / 2 };
/**
 * The tolerated fragmentation: gaps may take this fraction of the memory of the live records. A lower value
 * would make each write move more records.
 */
const FRAGMENTATION_MAX = 1 / 3;
/**
 * The base number of slabs (memory blocks) that one `reclaim` call may free. The call may free this many more
 * for each slab that was filled since the last call.
 */
const SLABS_PER_RECLAIM = 4;
/**
 * How much memory in freed slabs is retained for reuse: this fraction of the used memory, at least one slab
 * and at most `bytesMax`.
 */
const SPARE_MEMORY = { fraction: 1 / 4, bytesMax: 16 * 1024 * 1024 };

/**
 * What a read missed in the cache. The admission policy tracks misses of rows and of large values separately.
 */
const MISS_KIND = { rows: 1, values: 2 };

/** The first rows of a range. */
export interface CachedRows {
  readonly rows: readonly Row[];
  /** The key at which the rest of the range begins; `undefined` if these are all its rows. */
  readonly next: Uint8Array | undefined;
}

/**
 * A cached row that creates the views of its key and its value only when they are accessed. Most readers need
 * only the key or only the value.
 */
class LazyCachedRow implements Row {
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
  /**
   * The addresses of the records with large values that writes have replaced since the last `reclaim`. They
   * are remembered, because the events for watchers are about to need these previous values.
   */
  readonly #supersededAddresses: Address[] = [];
  /**
   * The addresses of the replaced records, by main revision and sub-revision. The addresses are moved here
   * from `#supersededAddresses` when a replaced value is first looked up.
   */
  readonly #supersededByRevision = new Map<Revision, Map<number, Address>>();
  #limitBytes: number;
  #usedBytesAtLastReclaim = 0;

  /** @param bytesMax At most 7 GiB. 0 turns the cache off. */
  constructor(readonly bytesMax: number) {
    const idealSlabBytes = 2 ** Math.floor(Math.log2(bytesMax / SLABS_MIN));
    const slabBytes = Math.min(SLAB_BYTES.max, Math.max(SLAB_BYTES.min, idealSlabBytes));
    this.#slabs = new Slabs(slabBytes);
    this.#index = new KeyIndex(
      this.#slabs,
      Math.min(KEYS_PER_INDEX_PAGE.max, Math.max(KEYS_PER_INDEX_PAGE.min, slabBytes / 256)),
    );
    this.#limitBytes = bytesMax;
  }

  /** All memory that the cache holds. */
  get bytes(): number {
    return this.#usedBytes + this.#slabs.spareBytes;
  }

  /** The current memory limit, at most `bytesMax`. `reclaim` releases the memory above it. */
  get limit(): number {
    return this.#limitBytes;
  }

  set limit(bytes: number) {
    this.#limitBytes = Math.min(bytes, this.bytesMax);
  }

  /**
   * Returns the key's row of `latest`, `undefined` if the store has no such key, or "unknown" on a cache
   * miss.
   */
  getRow(key: Uint8Array): Uint8Array | undefined | "unknown" {
    if (!this.#index.find(key)) return this.#index.isComplete ? undefined : "unknown";
    this.#slabs.markRead(this.#index.address);
    return this.#slabs.row(this.#index.address);
  }

  /**
   * Returns the first rows of a non-empty range.
   *
   * @returns `undefined` if the cache may lack some keys there.
   */
  rowsFrom(from: Uint8Array, to: Uint8Array | undefined, rowsMax: number): CachedRows | undefined {
    const run = this.#index.runFrom(from, to, rowsMax);
    if (run === undefined) return undefined;
    const slabs = this.#slabs;
    const rows: Row[] = [];
    // A separate, tight loop lets the CPU fetch many records in parallel.
    for (const address of run.addresses) slabs.markRead(address);
    for (const address of run.addresses) rows.push(new LazyCachedRow(slabs, address));
    return { rows, next: run.next };
  }

  /** Returns true if the cache has every key of the store in the index page that covers `key`. */
  isCompleteAt(key: Uint8Array): boolean {
    this.#index.find(key);
    return this.#index.isComplete;
  }

  /**
   * Returns where the uncached part of a range ends. The keys from `from` up to that end must be read from
   * the storage engine.
   */
  gapEnd(from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
    return this.#index.gapEnd(from, to);
  }

  /** Returns the cached large value of a key's version, or `undefined` on a cache miss. */
  valueOf(version: ReferringVersion): Uint8Array | undefined {
    const address = this.#findRecord(version) ?? this.#findSupersededRecord(version);
    if (address === undefined || !this.#slabs.hasValue(address)) return undefined;
    this.#slabs.markRead(address);
    return this.#slabs.value(address);
  }

  /** Adds a row that was read from the engine, if the admission policy accepts it. */
  admitRow(key: Uint8Array, row: Uint8Array): void {
    if (this.#shouldAdmit(key, MISS_KIND.rows, key.length + row.length)) this.#addRow(key, row);
  }

  /**
   * Adds the rows that a scan of the engine returned, if the admission policy accepts them. They must be all
   * rows from `from` (included) to `to` (excluded).
   */
  admitRows(from: Uint8Array, to: Uint8Array | undefined, rows: readonly Row[]): void {
    const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    if (!this.#shouldAdmit(from, MISS_KIND.rows, bytes)) return;
    const areAllRowsCached = rows.every(({ key, value }) => this.#addRow(key, value));
    if (areAllRowsCached && this.#hasRoomForAnotherSlab) this.#index.markComplete(from, to);
  }

  /**
   * Adds large values that were read from the engine, if the admission policy accepts them. The values of
   * superseded versions are ignored.
   */
  admitValues(versions: readonly ReferringVersion[], values: readonly Uint8Array[]): void {
    const bytes = values.reduce((sum, { length }) => sum + length, 0);
    if (!this.#shouldAdmit(versions[0]!.key, MISS_KIND.values, bytes)) return;
    const slabs = this.#slabs;
    for (const [index, version] of versions.entries()) {
      const address = this.#findRecord(version);
      if (address === undefined || slabs.hasValue(address)) continue;
      const row = slabs.row(address);
      if (this.#canStoreRecord(version.key.length + row.length + values[index]!.length))
        this.#replaceRecordAtCursor(slabs.add(version.key, row, values[index]!));
    }
  }

  /**
   * Applies a put or delete to the cache. It must be called for each change of `latest`, before the next
   * read.
   *
   * @param row `undefined`: the key is deleted.
   * @param value The large value to which the row refers.
   */
  change(key: Uint8Array, row: Uint8Array | undefined, value: Uint8Array = EMPTY_BYTES): void {
    const slabs = this.#slabs;
    const index = this.#index;
    const oldAddress = index.find(key) ? index.address : undefined;
    const hadValue = oldAddress !== undefined && slabs.hasValue(oldAddress);
    if (hadValue) this.#supersededAddresses.push(oldAddress);
    if (row === undefined) {
      if (oldAddress !== undefined) this.#deleteRecordAtCursor();
      return;
    }
    // In a full cache, a large value is stored only if the key's previous value was cached too. Otherwise
    // values that nobody reads would displace the small `latest` rows, which every write must look up.
    const shouldCacheValue =
      (hadValue || !this.#isAboveFullWatermark) &&
      this.#canStoreRecord(key.length + row.length + value.length);
    const cachedValue = shouldCacheValue ? value : EMPTY_BYTES;
    if (oldAddress !== undefined && cachedValue.length === 0 && slabs.overwrite(oldAddress, row)) return;
    if (!shouldCacheValue && !this.#canStoreRecord(key.length + row.length)) {
      index.markIncomplete();
      if (oldAddress !== undefined) this.#deleteRecordAtCursor();
      return;
    }
    const address = slabs.add(key, row, cachedValue);
    if (oldAddress === undefined) index.insert(key, address);
    else this.#replaceRecordAtCursor(address);
  }

  /**
   * Reclaims memory by defragmentation and eviction, with a bounded amount of work. All views that the cache
   * has returned become invalid.
   *
   * @returns True if more work is left.
   */
  reclaim(): boolean {
    const slabs = this.#slabs;
    this.#supersededAddresses.length = 0;
    if (this.#supersededByRevision.size > 0) this.#supersededByRevision.clear();
    if (
      this.#index.bytes > WATERMARKS.index * this.#limitBytes &&
      this.#usedBytes > WATERMARKS.evict * this.#limitBytes
    )
      this.#clear();
    let slabsLeftToFree =
      SLABS_PER_RECLAIM * (1 + Math.max(0, slabs.usedBytes - this.#usedBytesAtLastReclaim) / slabs.slabBytes);
    while (slabsLeftToFree > 0 && this.#freeOneSlab()) slabsLeftToFree -= 1;
    this.#usedBytesAtLastReclaim = slabs.usedBytes;
    const spareBytes = Math.min(
      SPARE_MEMORY.bytesMax,
      Math.max(slabs.slabBytes, SPARE_MEMORY.fraction * slabs.usedBytes),
    );
    slabs.trim(Math.min(spareBytes, this.#limitBytes - this.#usedBytes));
    return slabsLeftToFree === 0;
  }

  get #usedBytes(): number {
    return this.#slabs.usedBytes + this.#index.bytes;
  }

  get #isAboveFullWatermark(): boolean {
    return this.#slabs.liveBytes + this.#index.bytes >= WATERMARKS.full * this.#limitBytes;
  }

  get #hasRoomForAnotherSlab(): boolean {
    return this.#usedBytes + this.#slabs.slabBytes <= this.#limitBytes;
  }

  #canStoreRecord(bytes: number): boolean {
    return this.#hasRoomForAnotherSlab && this.#slabs.canStore(bytes);
  }

  /**
   * The cache's admission policy. A cache that isn't full accepts the data of every read. A full cache
   * accepts only the data of reads that miss repeatedly.
   */
  #shouldAdmit(firstKey: Uint8Array, missKind: number, bytes: number): boolean {
    if (!this.#isAboveFullWatermark) return true;
    return (
      this.#hasRoomForAnotherSlab &&
      this.#misses.recordMiss(firstKey, missKind, bytes, WATERMARKS.full * this.#limitBytes)
    );
  }

  /**
   * Adds a row unless its key is cached already or the row doesn't fit. Returns true if the cache has the key
   * afterwards.
   */
  #addRow(key: Uint8Array, row: Uint8Array): boolean {
    if (this.#index.find(key)) return true;
    if (!this.#canStoreRecord(key.length + row.length)) return false;
    this.#index.insert(key, this.#slabs.add(key, row, EMPTY_BYTES));
    return true;
  }

  /**
   * Moves the index cursor to the key, and returns the address of the key's record if the record has exactly
   * this version.
   */
  #findRecord({ key, modRevision, value }: ReferringVersion): Address | undefined {
    if (!this.#index.find(key)) return undefined;
    const { address } = this.#index;
    const row = this.#slabs.row(address);
    const isSameVersion =
      modRevisionOfLatest(row) === modRevision &&
      hasValueReference(row) &&
      subRevisionOfLatest(row) === value.sub;
    return isSameVersion ? address : undefined;
  }

  #findSupersededRecord({ modRevision, value }: ReferringVersion): Address | undefined {
    for (
      let address = this.#supersededAddresses.pop();
      address !== undefined;
      address = this.#supersededAddresses.pop()
    ) {
      const row = this.#slabs.row(address);
      this.#supersededByRevision
        .getOrInsertComputed(modRevisionOfLatest(row), () => new Map())
        .set(subRevisionOfLatest(row), address);
    }
    return this.#supersededByRevision.get(modRevision)?.get(value.sub);
  }

  /** Replaces the record of the key at the cursor. */
  #replaceRecordAtCursor(address: Address): void {
    this.#slabs.remove(this.#index.address);
    this.#index.address = address;
  }

  #deleteRecordAtCursor(): void {
    this.#slabs.remove(this.#index.address);
    this.#index.delete();
  }

  /**
   * Empties the cache. Eviction frees only records, never the index pages that have no records. Such pages
   * can fill the cache if clients read many small ranges that lie far apart, and only clearing the cache
   * frees them.
   */
  #clear(): void {
    for (const addresses of this.#index.clear()) for (const address of addresses) this.#slabs.remove(address);
  }

  /**
   * Frees one slab: the emptiest if the cache is fragmented, and otherwise the oldest.
   *
   * @returns False if no slab needs to be freed.
   */
  #freeOneSlab(): boolean {
    const slabs = this.#slabs;
    const fragmentedBytes = slabs.usedBytes - slabs.slabBytes - slabs.liveBytes;
    const isFragmented = fragmentedBytes > FRAGMENTATION_MAX * slabs.liveBytes + slabs.slabBytes;
    if (!isFragmented && this.#usedBytes <= WATERMARKS.evict * this.#limitBytes - slabs.slabBytes)
      return false;
    const slab = isFragmented ? slabs.emptiest : slabs.oldest;
    if (slab === undefined) return false;
    slabs.free(slab, isFragmented ? this.#relocate : this.#evictOrRelocate);
    return true;
  }

  /** Moves a record to the newest slab, and keeps its "was read" flag. */
  readonly #relocate = (address: Address): void => {
    const newAddress = this.#moveToNewestSlab(address, this.#slabs.value(address));
    if (this.#slabs.wasRead(address)) this.#slabs.markRead(newAddress);
  };

  /**
   * Second-chance eviction: a record that was read is moved unchanged to the newest slab. An unread record
   * loses its large value, or is evicted if it has no large value.
   */
  readonly #evictOrRelocate = (address: Address): void => {
    const slabs = this.#slabs;
    if (slabs.wasRead(address)) this.#moveToNewestSlab(address, slabs.value(address));
    else if (slabs.hasValue(address)) this.#moveToNewestSlab(address, EMPTY_BYTES);
    else {
      this.#index.find(slabs.key(address));
      this.#index.markIncomplete();
      this.#deleteRecordAtCursor();
    }
  };

  /** Moves a record into the newest slab. */
  #moveToNewestSlab(address: Address, value: Uint8Array): Address {
    const key = this.#slabs.key(address);
    const newAddress = this.#slabs.add(key, this.#slabs.row(address), value);
    this.#index.find(key);
    this.#replaceRecordAtCursor(newAddress);
    return newAddress;
  }
}
