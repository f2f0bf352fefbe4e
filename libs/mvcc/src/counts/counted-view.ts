import { KeyCounts, type KeyReader, type KeySize } from "./key-counts";
import { PastCounts } from "./past-counts";
import { liveKeyValueBytes } from "../rows/latest-row";
import type { RemovedSpan } from "../changes/removed-keys";
import { keyCountDelta, type ChangedLatestRow } from "../changes/sorted-rows";
import type { Revision } from "../model/types";
import { PastVersions } from "../ranges/versions";
import type {
  CountOptions,
  ListPage,
  MvccColumn,
  NamedRows,
  NamedScan,
  ReadView,
  RowIterator,
  ScanOptions,
  KeyCount,
} from "../model/view";

export interface CountedViewOptions {
  /**
   * The memory limit for the cached key counts of the current revision. The default is 4 MiB, which is enough
   * to count ranges of ten million keys within milliseconds.
   */
  readonly bytesMax?: number;
  /** The target number of keys in each key range whose count is cached. See `KeyCountsOptions`. */
  readonly segmentKeys?: number;
  /**
   * Is called for each key that is counted or created. So when the whole store is counted, the callback has
   * seen every key. The key is valid only during the call, and may be passed more than once.
   */
  readonly onKey?: ((key: Uint8Array) => void) | undefined;
}

/** The additional memory for the counts at past revisions, as a fraction of `bytesMax`. */
const PAST_COUNTS_FRACTION = 1 / 2;
/**
 * The maximum number of keys that are read to count a paginated list when its first page is served. The later
 * pages reuse that count.
 */
const FIRST_PAGE_READS_MAX = 4096;

/** A view that counts keys at the current and at past revisions without reading all of them each time. */
export class CountedView implements ReadView {
  readonly #currentCounts: KeyCounts;
  readonly #pastCounts: PastCounts;
  /** The cache of large values, passed through from the wrapped view. */
  readonly values: ReadView["values"];
  readonly hasLastingValues: ReadView["hasLastingValues"];
  readonly #onKey: CountedViewOptions["onKey"];

  constructor(
    private readonly view: ReadView,
    { bytesMax = 4 << 20, onKey, ...options }: CountedViewOptions = {},
  ) {
    this.#onKey = onKey;
    this.values = view.values;
    this.hasLastingValues = view.hasLastingValues;
    this.#currentCounts = new KeyCounts((from, to) => this.#openCurrentKeys(from, to), {
      bytesMax,
      ...options,
    });
    this.#pastCounts = new PastCounts(
      (revision, from, to) => this.#openPastKeys(revision, from, to),
      PAST_COUNTS_FRACTION * bytesMax,
    );
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    return this.view.get(column, key);
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.view.getMany(column, keys);
  }

  scan(column: MvccColumn, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator {
    // A forward scan skips the key ranges at its start that the cached counts show to be empty. Otherwise
    // RocksDB would step over the tombstone of each deleted key there.
    const maySkip = column === "latest" && options?.reverse !== true && options?.seeksBack !== true;
    return this.view.scan(
      column,
      maySkip ? this.#currentCounts.skipEmptySegments(from, to) : from,
      to,
      options,
    );
  }

  readNamed(column: MvccColumn, scan: NamedScan): NamedRows | undefined {
    return this.view.readNamed?.(column, scan);
  }

  countKeys(
    from: Uint8Array,
    to: Uint8Array | undefined,
    { revision: pastRevision, readMax: keysToReadMax, lastKeys: tailKeyCount }: CountOptions,
  ): KeyCount {
    if (pastRevision !== undefined) return this.#pastCounts.count(pastRevision, from, to, keysToReadMax);
    const keyCount = this.#currentCounts.count(from, to, keysToReadMax);
    return tailKeyCount === undefined
      ? keyCount
      : { ...keyCount, tail: this.#currentCounts.tail(from, to, tailKeyCount) };
  }

  /**
   * Records that a page of a paginated list was served, so that the request for the next page needn't count
   * the remaining keys again.
   */
  recordPage(page: ListPage): void {
    const countRemainingKeys = (): number | undefined => {
      const { count, next } = this.#currentCounts.count(page.from, page.to, FIRST_PAGE_READS_MAX);
      return next === undefined ? count : undefined;
    };
    this.#pastCounts.recordPage(page, page.isCurrent ? countRemainingKeys : undefined);
  }

  /** Counts the current keys of a range and their bytes. Stops after it has read about `readMax` keys. */
  measure(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    return this.#currentCounts.measure(from, to, readMax);
  }

  /** Counts the keys near `boundary` in advance. See {@link KeyCounts.countAround}. */
  countAround(boundary: Uint8Array, readMax: number): boolean {
    return this.#currentCounts.countAround(boundary, readMax);
  }

  /** Returns the key that lies about `bytes` bytes into a range. See {@link KeyCounts.keyAtByte}. */
  keyAtByte(from: Uint8Array, to: Uint8Array | undefined, bytes: number): Uint8Array | undefined {
    return this.#currentCounts.keyAtByte(from, to, bytes);
  }

  /** Applies changes of `latest` to the counts. It must be called for every change before the next count. */
  applyChanges(rows: Iterable<ChangedLatestRow>, removed: readonly RemovedSpan[] = []): void {
    for (const span of removed) this.#currentCounts.remove(span);
    for (const row of rows) {
      const countDelta = keyCountDelta(row);
      if (countDelta === 1) this.#onKey?.(row.key);
      const bytesDelta = liveKeyValueBytes(row.key, row.row) - row.liveBytesBefore;
      if (countDelta !== 0 || bytesDelta !== 0) this.#currentCounts.change(row.key, countDelta, bytesDelta);
    }
  }

  /** True once all keys are counted, so that `countAhead` has nothing left to do. */
  get isCounted(): boolean {
    return this.#currentCounts.isFullyCounted;
  }

  /** The number of all keys; `undefined` until `countAhead` has counted them. */
  get keyCount(): number | undefined {
    return this.#currentCounts.total;
  }

  /** The bytes of all keys and their current values; `undefined` until `countAhead` has counted them. */
  get liveBytes(): number | undefined {
    return this.#currentCounts.totalBytes;
  }

  /**
   * Counts about `readMax` keys in advance and caches the counts, so that later count requests read fewer
   * keys.
   */
  countAhead(readMax: number): void {
    this.#currentCounts.countAhead(readMax);
  }

  #openCurrentKeys(from: Uint8Array, to: Uint8Array | undefined): KeyReader {
    const rows = this.view.scan("latest", from, to);
    return {
      next: () => {
        const row = rows.next();
        if (row !== undefined) this.#onKey?.(row.key);
        return row && { key: row.key, bytes: liveKeyValueBytes(row.key, row.value) };
      },
      [Symbol.dispose]: () => rows[Symbol.dispose](),
    };
  }

  #openPastKeys(revision: Revision, from: Uint8Array, to: Uint8Array | undefined): KeyReader {
    const versions = new PastVersions(
      this.view,
      { key: from, rangeEnd: to ?? UNBOUNDED_RANGE_END },
      revision,
    );
    return { next: () => versions.next(), [Symbol.dispose]: () => versions.close() };
  }
}

/** The range end that means "no upper end". */
const UNBOUNDED_RANGE_END = Uint8Array.of(0);
