import { copyOf, ScratchMemory } from "@quorate/base";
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
import { keyOfName } from "../rows/named-rows";
import { CachedScan } from "./cached-scan";
import type { KeyValueCache } from "./key-value-cache";

const SCRATCH_KEY = new ScratchMemory();

/** A view that reads `latest` and the current large values from a cache, as far as that has them, and fills the cache. */
export class CachedView implements ReadView {
  #isLending = false;

  readonly values: CachedValues = {
    find: (version) => {
      const value = this.cache.valueOf(version);
      return value === undefined || this.#isLending ? value : copyOf(value);
    },
    offer: (versions, values) => this.cache.offerValues(versions, values),
  };

  constructor(
    private readonly engine: ReadView,
    private readonly cache: KeyValueCache,
  ) {}

  get hasLastingValues(): boolean | undefined {
    return this.engine.hasLastingValues;
  }

  /** Runs a read without copying what it gets from the cache. Its result is valid only until the cache is changed or tidied. */
  lend<Result>(read: () => Result): Result {
    this.#isLending = true;
    try {
      return read();
    } finally {
      this.#isLending = false;
    }
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    const cached = column === "latest" ? this.cache.rowOf(key) : "unknown";
    if (cached !== "unknown") return cached;
    const row = this.engine.get(column, key);
    if (column === "latest" && row !== undefined) this.cache.offerRow(key, row);
    return row;
  }

  /** Rows aren't offered to the cache, because writes ask for them, and replace them next. */
  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    if (column !== "latest") return this.engine.getMany(column, keys);
    const cached = keys.map((key) => this.cache.rowOf(key));
    const unknown = keys.filter((_key, at) => cached[at] === "unknown");
    const stored = unknown.length === 0 ? [] : this.engine.getMany(column, unknown);
    let next = 0;
    return cached.map((row) => (row === "unknown" ? stored[next++] : row));
  }

  /** A forward scan of `latest` must not be used after the store has changed. */
  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    const { engine, cache } = this;
    if (column !== "latest" || options.reverse === true || options.seeksBack === true || cache.bytesMax === 0)
      return engine.scan(column, from, to, options);
    return new CachedScan({ from, to, options }, { engine, cache, lends: this.#isLending });
  }

  readNamed(column: MvccColumn, scan: NamedScan): NamedRows | undefined {
    if (column === "latest" && this.cache.isCompleteAt(scan.from)) return undefined;
    return this.engine.readNamed?.(column, scan);
  }

  /** Must be called for every change of `latest` before the next read. */
  changed(rows: Iterable<ChangedLatestRow>, removed: readonly RemovedSpan[] = []): void {
    for (const { names } of removed)
      for (const name of names) this.cache.change(keyOfName(name, SCRATCH_KEY), undefined);
    for (const { key, row, largeValue } of rows) this.cache.change(key, row, largeValue);
  }
}
