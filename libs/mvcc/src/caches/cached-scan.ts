import { ByteArena, compareBytes, successorOf } from "@quorate/base";
import { indexOfKey } from "../changes/sorted-rows";
import { isBefore } from "../model/key-range";
import type { ReadView, Row, RowIterator, ScanOptions } from "../model/view";
import type { KeyValueCache } from "./key-value-cache";

/**
 * The number of rows in one chunk of a scan. The first chunk has the number of rows that the caller expects,
 * or else `first`. Each later chunk is twice as large as the previous chunk, up to `max`.
 */
const CHUNK_ROWS = { first: 16, max: 256 };
/** The size limit of a chunk. A row limit alone is not enough, because a row may have several KiB. */
const CHUNK_BYTES_MAX = 256 * 1024;

/**
 * The memory block (arena) into which cached keys are copied. It is separate from that of the rows, so that a
 * caller that retains a key doesn't keep the memory of rows alive.
 */
const KEY_ARENA = new ByteArena();
const ROW_ARENA = new ByteArena();

export interface CachedScanBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly options: ScanOptions;
}

export interface CachedScanDependencies {
  readonly engine: ReadView;
  readonly cache: KeyValueCache;
  /**
   * If true, the reader gets views into the cache's memory, including large values. If false, it gets copies
   * of the rows.
   */
  readonly isZeroCopy: boolean;
}

/** A scan of the storage engine over a key range that the cache may not have in full. */
interface CacheGapScan {
  readonly rows: RowIterator;
  /** The exclusive end of the scanned key range; `undefined` means no upper end. */
  readonly to: Uint8Array | undefined;
}

/**
 * A forward scan of the `latest` column, in chunks of rows. A chunk comes from the cache if the cache has all
 * its keys. Otherwise the chunk is read from the storage engine, and may be added to the cache. The store
 * must not change during the scan.
 */
export class CachedScan implements RowIterator {
  /** The start of the next chunk; `undefined` if there is none. */
  #nextChunkStart: Uint8Array | undefined;
  #chunk: readonly Row[] = [];
  #indexInChunk = 0;
  /** True if the current chunk consists of views into the cache, and the reader needs copies. */
  #mustCopyRows = false;
  #chunkRowsMax: number;
  #cacheGapScan: CacheGapScan | undefined;

  constructor(
    private readonly bounds: CachedScanBounds,
    private readonly dependencies: CachedScanDependencies,
  ) {
    this.#nextChunkStart = bounds.from;
    this.#chunkRowsMax = Math.min(Math.max(1, bounds.options.expect ?? CHUNK_ROWS.first), CHUNK_ROWS.max);
  }

  next(): Row | undefined {
    while (this.#indexInChunk === this.#chunk.length) {
      if (this.#nextChunkStart === undefined || !isBefore(this.#nextChunkStart, this.bounds.to))
        return undefined;
      this.#readChunk(this.#nextChunkStart);
    }
    const row = this.#chunk[this.#indexInChunk++]!;
    return this.#mustCopyRows ? { key: KEY_ARENA.copy(row.key), value: ROW_ARENA.copy(row.value) } : row;
  }

  seek(key: Uint8Array): void {
    this.#indexInChunk = indexOfKey(this.#chunk, key, this.#indexInChunk);
    if (this.#nextChunkStart === undefined || compareBytes(key, this.#nextChunkStart) <= 0) return;
    this.#closeCacheGapScan();
    this.#nextChunkStart = new Uint8Array(key);
  }

  [Symbol.dispose](): void {
    this.#closeCacheGapScan();
  }

  #readChunk(from: Uint8Array): void {
    const { cache, isZeroCopy } = this.dependencies;
    const cached =
      this.#cacheGapScan === undefined ? cache.rowsFrom(from, this.bounds.to, this.#chunkRowsMax) : undefined;
    this.#mustCopyRows = cached !== undefined && !isZeroCopy;
    this.#indexInChunk = 0;
    if (cached === undefined) this.#readChunkFromEngine(from);
    else {
      this.#chunk = cached.rows;
      this.#nextChunkStart = cached.next;
    }
    this.#chunkRowsMax = Math.min(2 * this.#chunkRowsMax, CHUNK_ROWS.max);
  }

  #readChunkFromEngine(from: Uint8Array): void {
    const { engine, cache } = this.dependencies;
    const { options } = this.bounds;
    if (this.#cacheGapScan === undefined) {
      const to = cache.gapEnd(from, this.bounds.to);
      this.#cacheGapScan = { rows: engine.scan("latest", from, to, options), to };
    }
    const chunk: Row[] = [];
    let row: Row | undefined;
    for (let bytes = 0; chunk.length < this.#chunkRowsMax && bytes < CHUNK_BYTES_MAX;) {
      row = this.#cacheGapScan.rows.next();
      if (row === undefined) break;
      chunk.push(row);
      bytes += row.key.length + row.value.length;
    }
    this.#chunk = chunk;
    this.#nextChunkStart = row === undefined ? this.#cacheGapScan.to : successorOf(row.key);
    if (row === undefined) this.#closeCacheGapScan();
    if (options.keysOnly !== true) cache.admitRows(from, this.#nextChunkStart, chunk);
  }

  #closeCacheGapScan(): void {
    this.#cacheGapScan?.rows[Symbol.dispose]();
    this.#cacheGapScan = undefined;
  }
}
