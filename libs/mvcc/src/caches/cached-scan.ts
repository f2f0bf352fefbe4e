import { ByteArena, compareBytes, successorOf } from "@quorate/base";
import { indexOfKey } from "../changes/sorted-rows";
import { isBefore } from "../model/key-range";
import type { ReadView, Row, RowIterator, ScanOptions } from "../model/view";
import type { KeyValueCache } from "./key-value-cache";

/**
 * The number of rows in a chunk. The first chunk has the expected number of rows, or else `first`. Each later
 * one is twice as large, up to `max`.
 */
const CHUNK_ROWS = { first: 16, max: 256 };
/** The size limit of a chunk. A row limit alone is not enough, because a row may have several KiB. */
const CHUNK_BYTES_MAX = 256 * 1024;

/**
 * Keys are copied into their own arena, so that a caller that retains a key doesn't keep the memory of rows
 * alive.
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

/** A scan of the engine over keys that the cache may lack. */
interface Gap {
  readonly rows: RowIterator;
  readonly to: Uint8Array | undefined;
}

/**
 * A forward scan of `latest`, in chunks. A chunk comes from the cache if the cache has all its keys.
 * Otherwise it is read from the engine, and may be admitted to the cache. The store must not change during
 * the scan.
 */
export class CachedScan implements RowIterator {
  /** The start of the next chunk; `undefined` if there is none. */
  #nextChunkStart: Uint8Array | undefined;
  #chunk: readonly Row[] = [];
  #index = 0;
  #mustCopy = false;
  #chunkRows: number;
  #gap: Gap | undefined;

  constructor(
    private readonly bounds: CachedScanBounds,
    private readonly dependencies: CachedScanDependencies,
  ) {
    this.#nextChunkStart = bounds.from;
    this.#chunkRows = Math.min(Math.max(1, bounds.options.expect ?? CHUNK_ROWS.first), CHUNK_ROWS.max);
  }

  next(): Row | undefined {
    while (this.#index === this.#chunk.length) {
      if (this.#nextChunkStart === undefined || !isBefore(this.#nextChunkStart, this.bounds.to))
        return undefined;
      this.#readChunk(this.#nextChunkStart);
    }
    const row = this.#chunk[this.#index++]!;
    return this.#mustCopy ? { key: KEY_ARENA.copy(row.key), value: ROW_ARENA.copy(row.value) } : row;
  }

  seek(key: Uint8Array): void {
    this.#index = indexOfKey(this.#chunk, key, this.#index);
    if (this.#nextChunkStart === undefined || compareBytes(key, this.#nextChunkStart) <= 0) return;
    this.#closeGap();
    this.#nextChunkStart = new Uint8Array(key);
  }

  [Symbol.dispose](): void {
    this.#closeGap();
  }

  #readChunk(from: Uint8Array): void {
    const { cache, isZeroCopy } = this.dependencies;
    const cached =
      this.#gap === undefined ? cache.rowsFrom(from, this.bounds.to, this.#chunkRows) : undefined;
    this.#mustCopy = cached !== undefined && !isZeroCopy;
    this.#index = 0;
    if (cached === undefined) this.#readGap(from);
    else {
      this.#chunk = cached.rows;
      this.#nextChunkStart = cached.next;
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
    this.#nextChunkStart = row === undefined ? this.#gap.to : successorOf(row.key);
    if (row === undefined) this.#closeGap();
    if (options.keysOnly !== true) cache.admitRows(from, this.#nextChunkStart, chunk);
  }

  #closeGap(): void {
    this.#gap?.rows[Symbol.dispose]();
    this.#gap = undefined;
  }
}
