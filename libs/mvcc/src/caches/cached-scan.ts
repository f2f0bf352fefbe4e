import { ByteArena, compareBytes, successorOf } from "@quorate/base";
import { indexOfKey } from "../changes/sorted-rows";
import { isBefore } from "../model/key-range";
import type { ReadView, Row, RowIterator, ScanOptions } from "../model/view";
import type { KeyValueCache } from "./key-value-cache";

/** The first chunk has the expected number of rows, or is small. Each later one is twice as large as the one before. */
const CHUNK_ROWS = { first: 16, max: 256 };
/** Rows may have several KiB. */
const CHUNK_BYTES_MAX = 256 * 1024;

/** Keys have memory of their own, so that a kept key doesn't keep rows alive. */
const KEYS = new ByteArena();
const ROWS = new ByteArena();

export interface CachedScanBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly options: ScanOptions;
}

export interface CachedScanDependencies {
  readonly engine: ReadView;
  readonly cache: KeyValueCache;
  /** True: the reader gets views into the cache, with their large values. False: it gets copies of the rows. */
  readonly lends: boolean;
}

/** A scan of the engine over keys that the cache may lack. */
interface Gap {
  readonly rows: RowIterator;
  readonly to: Uint8Array | undefined;
}

/**
 * A forward scan of `latest`, in chunks. A chunk comes from the cache if that has all its keys. Otherwise it comes from the engine, and is
 * offered to the cache. The store must not change during the scan.
 */
export class CachedScan implements RowIterator {
  /** The start of the next chunk; `undefined` if there is none. */
  #next: Uint8Array | undefined;
  #chunk: readonly Row[] = [];
  #at = 0;
  #mustCopy = false;
  #chunkRows: number;
  #gap: Gap | undefined;

  constructor(
    private readonly bounds: CachedScanBounds,
    private readonly dependencies: CachedScanDependencies,
  ) {
    this.#next = bounds.from;
    this.#chunkRows = Math.min(Math.max(1, bounds.options.expect ?? CHUNK_ROWS.first), CHUNK_ROWS.max);
  }

  next(): Row | undefined {
    while (this.#at === this.#chunk.length) {
      if (this.#next === undefined || !isBefore(this.#next, this.bounds.to)) return undefined;
      this.#readChunk(this.#next);
    }
    const row = this.#chunk[this.#at++]!;
    return this.#mustCopy ? { key: KEYS.copy(row.key), value: ROWS.copy(row.value) } : row;
  }

  seek(key: Uint8Array): void {
    this.#at = indexOfKey(this.#chunk, key, this.#at);
    if (this.#next === undefined || compareBytes(key, this.#next) <= 0) return;
    this.#closeGap();
    this.#next = new Uint8Array(key);
  }

  [Symbol.dispose](): void {
    this.#closeGap();
  }

  #readChunk(from: Uint8Array): void {
    const { cache, lends } = this.dependencies;
    const cached =
      this.#gap === undefined ? cache.rowsFrom(from, this.bounds.to, this.#chunkRows) : undefined;
    this.#mustCopy = cached !== undefined && !lends;
    this.#at = 0;
    if (cached === undefined) this.#readGap(from);
    else {
      this.#chunk = cached.rows;
      this.#next = cached.next;
    }
    this.#chunkRows = Math.min(2 * this.#chunkRows, CHUNK_ROWS.max);
  }

  #readGap(from: Uint8Array): void {
    const { engine, cache } = this.dependencies;
    const { options } = this.bounds;
    if (this.#gap === undefined) {
      const to = cache.gapEnd(from, this.bounds.to);
      this.#gap = { rows: engine.scan("latest", from, to, options), to };
    }
    const chunk: Row[] = [];
    let row: Row | undefined;
    for (let bytes = 0; chunk.length < this.#chunkRows && bytes < CHUNK_BYTES_MAX;) {
      row = this.#gap.rows.next();
      if (row === undefined) break;
      chunk.push(row);
      bytes += row.key.length + row.value.length;
    }
    this.#chunk = chunk;
    this.#next = row === undefined ? this.#gap.to : successorOf(row.key);
    if (row === undefined) this.#closeGap();
    if (options.keysOnly !== true) cache.offerRows(from, this.#next, chunk);
  }

  #closeGap(): void {
    this.#gap?.rows[Symbol.dispose]();
    this.#gap = undefined;
  }
}
