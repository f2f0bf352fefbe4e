import { copyBytes, ScratchMemory } from "@quorate/base";
import type { RemovedSpan } from "../changes/removed-keys";
import type { ChangedLatestRow } from "../changes/sorted-rows";
import type {
  CachedValues,
  MvccColumn,
  NamedRows,
  NamedScan,
  ReadView,
  RowIterator,
  ScanOptions,
} from "../model/view";
import { keyFromBinaryString } from "../rows/named-rows";
import { CachedScan } from "./cached-scan";
import type { KeyValueCache } from "./key-value-cache";

/** A reusable buffer for a key that is needed only briefly. */
const SCRATCH_KEY = new ScratchMemory();

/** A read-through cache in front of the engine, for the column `latest` and the current large values. */
export class CachedView implements ReadView {
  #isZeroCopy = false;

  /** Looks up large values in the cache, and offers it the values that were read from the engine. */
  readonly values: CachedValues = {
    find: (version) => {
      const value = this.cache.valueOf(version);
      return value === undefined || this.#isZeroCopy ? value : copyBytes(value);
    },
    admit: (versions, values) => this.cache.admitValues(versions, values),
  };

  constructor(
    private readonly engine: ReadView,
    private readonly cache: KeyValueCache,
  ) {}

  /** True if large values that the engine returns stay valid after the read. See `ReadView`. */
  get hasLastingValues(): boolean | undefined {
    return this.engine.hasLastingValues;
  }

  /**
   * Runs `read` without copying the bytes that it gets from the cache. The result is valid only until the
   * cache is changed or reclaims memory.
   */
  readZeroCopy<Result>(read: () => Result): Result {
    this.#isZeroCopy = true;
    try {
      return read();
    } finally {
      this.#isZeroCopy = false;
    }
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    const cached = column === "latest" ? this.cache.getRow(key) : "unknown";
    if (cached !== "unknown") return cached;
    const row = this.engine.get(column, key);
    if (column === "latest" && row !== undefined) this.cache.admitRow(key, row);
    return row;
  }

  /**
   * Reads several rows. They are not added to the cache, because the callers are writes, which replace these
   * rows next.
   */
  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    if (column !== "latest") return this.engine.getMany(column, keys);
    const cachedRows = keys.map((key) => this.cache.getRow(key));
    const missedKeys = keys.filter((_key, index) => cachedRows[index] === "unknown");
    const storedRows = missedKeys.length === 0 ? [] : this.engine.getMany(column, missedKeys);
    let storedIndex = 0;
    return cachedRows.map((row) => (row === "unknown" ? storedRows[storedIndex++] : row));
  }

  /**
   * Scans a key range of a column. The iterator of a forward scan of the `latest` column must not be used
   * after the store has changed.
   */
  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    const { engine, cache } = this;
    const isCacheable = column === "latest" && options.reverse !== true && options.seeksBack !== true;
    if (!isCacheable || cache.bytesMax === 0) return engine.scan(column, from, to, options);
    return new CachedScan({ from, to, options }, { engine, cache, isZeroCopy: this.#isZeroCopy });
  }

  /**
   * Reads many rows at once from the engine, with their keys as binary strings. Returns `undefined` if the
   * caller must use `scan` instead, as when the cache can serve the start of the range.
   */
  readNamed(column: MvccColumn, scan: NamedScan): NamedRows | undefined {
    if (column === "latest" && this.cache.isCompleteAt(scan.from)) return undefined;
    return this.engine.readNamed?.(column, scan);
  }

  /** Applies changes of `latest` to the cache. It must be called for every change before the next read. */
  applyChanges(rows: Iterable<ChangedLatestRow>, removedSpans: readonly RemovedSpan[] = []): void {
    for (const { names } of removedSpans)
      for (const name of names) this.cache.change(keyFromBinaryString(name, SCRATCH_KEY), undefined);
    for (const { key, row, largeValue } of rows) this.cache.change(key, row, largeValue);
  }
}
