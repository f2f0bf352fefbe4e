import { KeyCounts, type KeyReader, type KeySize } from "./key-counts";
import { PastCounts } from "./past-counts";
import { liveBytesOf } from "../rows/latest-row";
import type { RemovedSpan } from "../changes/removed-keys";
import { differenceOf, type ChangedLatestRow } from "../changes/sorted-rows";
import type { Revision } from "../model/types";
import { PastVersions } from "../ranges/versions";
import type {
  CountOptions,
  ListedKeys,
  MvccColumn,
  NamedRows,
  NamedScan,
  ReadView,
  RowIterator,
  ScanOptions,
  KeyCount,
} from "../model/view";

export interface CountedViewOptions {
  /** Memory for the counts of `latest`. Default 4 MiB, which is enough to count ranges of ten million keys within milliseconds. */
  readonly bytesMax?: number;
  /** See `KeyCountsOptions`. */
  readonly segmentKeys?: number;
  /** Gets each key that is counted or created, and so every key once all are counted. The key is borrowed, and may come again. */
  readonly sawKey?: ((key: Uint8Array) => void) | undefined;
}

/** The counts at past revisions get this part of `bytesMax` on top. */
const PAST_PART = 1 / 2;
/** The first page of a list reads at most so many keys to tell later pages the count. */
const LISTED_READS_MAX = 4096;

/** A view that counts keys at the current and at past revisions without reading all of them each time. */
export class CountedView implements ReadView {
  readonly #present: KeyCounts;
  readonly #past: PastCounts;
  readonly values: ReadView["values"];
  readonly hasLastingValues: ReadView["hasLastingValues"];
  readonly #sawKey: CountedViewOptions["sawKey"];

  constructor(
    private readonly view: ReadView,
    { bytesMax = 4 << 20, sawKey, ...options }: CountedViewOptions = {},
  ) {
    this.#sawKey = sawKey;
    this.values = view.values;
    this.hasLastingValues = view.hasLastingValues;
    this.#present = new KeyCounts((from, to) => this.#presentKeys(from, to), { bytesMax, ...options });
    this.#past = new PastCounts((at, from, to) => this.#keysAt(at, from, to), PAST_PART * bytesMax);
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    return this.view.get(column, key);
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.view.getMany(column, keys);
  }

  scan(column: MvccColumn, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator {
    // A forward scan skips the segments at its start that the counts show to be empty. RocksDB would step over each deleted key there, for
    // as long as it keeps the tombstones.
    const maySkip = column === "latest" && options?.reverse !== true && options?.seeksBack !== true;
    return this.view.scan(column, maySkip ? this.#present.startOf(from, to) : from, to, options);
  }

  readNamed(column: MvccColumn, scan: NamedScan): NamedRows | undefined {
    return this.view.readNamed?.(column, scan);
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, { at, readMax, lastKeys }: CountOptions): KeyCount {
    if (at !== undefined) return this.#past.count(at, from, to, readMax);
    const counted = this.#present.count(from, to, readMax);
    return lastKeys === undefined ? counted : { ...counted, tail: this.#present.tail(from, to, lastKeys) };
  }

  listed(keys: ListedKeys): void {
    const countAll = (): number | undefined => {
      const { count, next } = this.#present.count(keys.from, keys.to, LISTED_READS_MAX);
      return next === undefined ? count : undefined;
    };
    this.#past.listed(keys, keys.isCurrent ? countAll : undefined);
  }

  /** Counts the current keys of a range, with their bytes. Stops after about `readMax` read keys. */
  measure(from: Uint8Array, to: Uint8Array | undefined, readMax: number): KeySize {
    return this.#present.measure(from, to, readMax);
  }

  /** See {@link KeyCounts.refineAround}. */
  countAround(border: Uint8Array, readMax: number): boolean {
    return this.#present.refineAround(border, readMax);
  }

  /** See {@link KeyCounts.keyAtByte}. */
  keyAtByte(from: Uint8Array, to: Uint8Array | undefined, bytes: number): Uint8Array | undefined {
    return this.#present.keyAtByte(from, to, bytes);
  }

  /** Must be called for every change of `latest` before the next count. */
  changed(rows: Iterable<ChangedLatestRow>, removed: readonly RemovedSpan[] = []): void {
    for (const span of removed) this.#present.remove(span);
    for (const row of rows) {
      const difference = differenceOf(row);
      if (difference === 1) this.#sawKey?.(row.key);
      const grownBytes = liveBytesOf(row.key, row.row) - row.liveBytesBefore;
      if (difference !== 0 || grownBytes !== 0) this.#present.change(row.key, difference, grownBytes);
    }
  }

  /** False while `countAhead` has something to do. */
  get isCounted(): boolean {
    return this.#present.isRefined;
  }

  /** The number of all keys; `undefined` until `countAhead` has counted them. */
  get keyCount(): number | undefined {
    return this.#present.total;
  }

  /** The bytes of all keys and their current values; `undefined` like `keyCount`. */
  get liveBytes(): number | undefined {
    return this.#present.totalBytes;
  }

  /** Reads about `readMax` keys now, so that later counts read fewer. */
  countAhead(readMax: number): void {
    this.#present.refine(readMax);
  }

  #presentKeys(from: Uint8Array, to: Uint8Array | undefined): KeyReader {
    const rows = this.view.scan("latest", from, to);
    return {
      next: () => {
        const row = rows.next();
        if (row !== undefined) this.#sawKey?.(row.key);
        return row && { key: row.key, bytes: liveBytesOf(row.key, row.value) };
      },
      [Symbol.dispose]: () => rows[Symbol.dispose](),
    };
  }

  #keysAt(at: Revision, from: Uint8Array, to: Uint8Array | undefined): KeyReader {
    const versions = new PastVersions(this.view, { key: from, rangeEnd: to ?? TO_THE_END }, at);
    return { next: () => versions.next(), [Symbol.dispose]: () => versions.close() };
  }
}

/** The range end that means "no upper end". */
const TO_THE_END = Uint8Array.of(0);
