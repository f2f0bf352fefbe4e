import {
  assertNever,
  binaryString,
  ByteArena,
  EMPTY_BYTES,
  invariant,
  ScratchMemory,
  successorOf,
  type Allocator,
} from "@quorate/base";
import {
  encodeEnd,
  encodeSeparateVersion,
  endRowKey,
  historyBytesOf,
  historyKey,
  historyRowOf,
  valueOfHistory,
} from "./history-row";
import {
  encodeLatest,
  encodeReferringLatest,
  encodeSeparateLatest,
  isReferring,
  isSeparate,
  liveBytesOf,
  modOfLatest,
  referenceOf,
  valueBytesOfLatest,
  valueOfLatest,
} from "./latest-row";
import { mainOfEventRowKey, subOfEventRowKey, valueRowBytes } from "./event-row";
import { ExpectedEntries } from "./expected-entries";
import { isBefore } from "./key-range";
import { LongScan } from "./long-scan";
import { MergedRows, type BatchCost } from "./merged-rows";
import { keyOfName, MISSING_PART_MAX, readNamed } from "./named-rows";
import { RemovedKeys, type RemovedSpan } from "./removed-keys";
import type { RowCache } from "./row-cache";
import { differenceOf, SortedRows, type ChangedLatestRow, type ChangedRow } from "./sorted-rows";
import type { KeyCount } from "./key-counts";
import type { KeyValue, Revision, ValuePlace } from "./types";
import { ALL_VALUES_INLINE } from "./value-layout";
import type { CountOptions, MvccColumn, ReadView, Row, RowIterator, ScanOptions, WriteBatch } from "./view";

/** Rows that one call looks up. More would save little time and need more memory at once. */
const LOOKUPS_MAX = 1000;

/** A range delete scans this many rows first. Most ranges have fewer. */
const FIRST_ROWS = 32;

/** Memory for the rows of all batches. Clearing a new chunk for each batch would cost more than a put. */
const ROWS = new ByteArena();
/** Memory for a row of `history` on its way into the batch, which copies it at once. */
const SCRATCH_KEY = new ScratchMemory();
const SCRATCH_ROW = new ScratchMemory();
const SCRATCH_USER_KEY = new ScratchMemory();

const INLINE: ValuePlace = { sub: 0, rowBytes: 0 };

/** What a command does with the keys that it deletes. */
export interface Deletion {
  readonly main: Revision;
  readonly entry: (entry: LatestEntry) => void;
  /**
   * For a row of the store that the batch hasn't touched. Its changes are already in the batch. Key and row are valid until the next
   * call.
   */
  readonly stored: (key: Uint8Array, row: Uint8Array) => void;
}

/** A key that the batch has read or changed. Its row is never changed in place. */
export class LatestEntry implements ChangedLatestRow {
  row: Uint8Array | undefined;
  /** Bytes of the row in the store, key included; 0 if the store has none. */
  storedBytes = 0;
  liveBytesBefore = 0;
  changed = false;
  /** The last main revision that changed the key; 0 if this batch hasn't changed it. */
  changedIn = 0 as Revision;
  /** The key's mod revision before `changedIn`; 0 if the key didn't exist. */
  supersededRevision = 0 as Revision;
  /** Size of the `history` row that the last change made; 0 if it made none. */
  historyBytes = 0;
  /** See `ValueChange`. */
  droppedSub: number | undefined;
  supersededValue: ValuePlace | undefined;
  /** The key's row before `changedIn`. */
  supersededRow: Uint8Array | undefined;
  /** The last row of `history` with a separate value that this batch has put. */
  separate: SeparateRow | undefined;
  /** The batch has the deletion of the stored row already. */
  isWritten = false;

  constructor(
    readonly key: Uint8Array,
    row: Uint8Array | undefined,
  ) {
    this.loaded(row);
  }

  /** The store has a row for the key, so a delete must be written. */
  get stored(): boolean {
    return this.storedBytes > 0;
  }

  /** The current version refers to the value of its event. */
  get holdsValue(): boolean {
    return this.row !== undefined && isReferring(this.row);
  }

  /** Sets the row that the store has. Must be called before the first change. */
  loaded(row: Uint8Array | undefined): void {
    this.row = row;
    this.storedBytes = row === undefined ? 0 : this.key.length + row.length;
    this.liveBytesBefore = liveBytesOf(this.key, row);
  }
}

const NOTHING_EXPECTED = new ExpectedEntries<LatestEntry>([], []);

/** The `history` row of a superseded version. It is made from the `latest` row when needed, and not kept. */
class SupersededRow implements ChangedRow {
  constructor(
    readonly userKey: Uint8Array,
    readonly latest: Uint8Array,
    readonly superseding: Revision,
    /** The batch has the row already. */
    readonly isWritten: boolean,
  ) {}

  get key(): Uint8Array {
    return this.keyIn(ROWS);
  }

  get row(): Uint8Array {
    return this.rowIn(ROWS);
  }

  keyIn(memory: Allocator): Uint8Array {
    const key = historyKey(this.userKey, modOfLatest(this.latest), memory);
    return isSeparate(this.latest) ? endRowKey(key, memory) : key;
  }

  rowIn(memory: Allocator): Uint8Array {
    return isSeparate(this.latest)
      ? encodeEnd(this.superseding, memory)
      : historyRowOf(this.latest, this.superseding, memory);
  }
}

/** A row of `history` with a separate value. It changes only within the main revision that created it. */
interface SeparateRow extends ChangedRow {
  row: Uint8Array | undefined;
  readonly main: Revision;
  readonly isWritten: false;
}

type HistoryRow = SupersededRow | SeparateRow;

/** Where a large deletion writes its rows at once. */
export interface EarlyWrites {
  readonly batch: WriteBatch;
  /** From how many deleted keys of the batch on. */
  readonly afterKeys: number;
}

/**
 * A view with the changes of one apply batch on top, so that a command sees the changes of earlier ones before they are written.
 * `latest` is written once per key, however often the key changes. Each superseded version gets one row of `history`.
 */
export class OverlayView implements ReadView {
  readonly #base: ReadView;
  readonly #cache: RowCache | undefined;
  readonly #entries = new Map<string, LatestEntry>();
  #expected = NOTHING_EXPECTED;
  readonly #latest = new SortedRows<LatestEntry>();
  readonly #history = new SortedRows<HistoryRow>();
  /** The rows of `#history` with separate values, by key. */
  readonly #separate = new Map<string, SeparateRow>();
  /** Large values that this batch has put, by main and sub revision. */
  readonly #largeValues = new Map<Revision, Uint8Array[]>();
  /** The first main revision that changed something. */
  #firstMain: Revision | undefined;
  /** Where the next values are stored. Updates and deletes neither read nor move large ones. */
  layout = ALL_VALUES_INLINE;
  readonly #early: EarlyWrites | undefined;
  /** Keys deleted by ranges and leases. */
  #deletedKeys = 0;
  /** The keys of large deletions that have no entry. */
  #removed = new RemovedKeys();
  /** By how many bytes the store grows through the early writes. */
  #earlyGrowth = 0;

  /**
   * @param cache Rows of `latest` as they are in `base`. It is updated.
   * @param early Default: nothing is written before `flush`.
   * @param cost Grows with each row.
   */
  constructor(
    base: ReadView,
    cache?: RowCache,
    early?: EarlyWrites,
    readonly cost: BatchCost = { rows: 0, bytes: 0 },
  ) {
    this.#base = base;
    this.#cache = cache;
    this.#early = early;
  }

  /** The rows of `latest` that have changed, without `removedSpans`. */
  get changedRows(): readonly ChangedLatestRow[] {
    return this.#latest.all;
  }

  /** The keys that large deletions have removed from `latest`. */
  get removedSpans(): readonly RemovedSpan[] {
    return this.#removed.spans;
  }

  /** Loads the keys that the next commands look up, in about the same order. The keys are kept, not copied. */
  prefetch(keys: readonly Uint8Array[]): void {
    this.#expected = new ExpectedEntries(keys, this.#loadAll(keys));
  }

  /** Calls `visit` for each of `keys`, in their order. The keys are kept, not copied. */
  forEachOf(keys: readonly Uint8Array[], visit: (entry: LatestEntry) => void): void {
    for (let from = 0; from < keys.length; from += LOOKUPS_MAX)
      for (const entry of this.#load(keys.slice(from, from + LOOKUPS_MAX))) visit(entry);
  }

  #loadAll(keys: readonly Uint8Array[]): readonly LatestEntry[] {
    if (keys.length <= LOOKUPS_MAX) return this.#load(keys);
    const entries: LatestEntry[] = [];
    this.forEachOf(keys, (entry) => entries.push(entry));
    return entries;
  }

  /** Loads missing rows with one call. */
  #load(keys: readonly Uint8Array[]): readonly LatestEntry[] {
    const missing: LatestEntry[] = [];
    const entries = keys.map((key) => {
      const name = binaryString(key);
      const known = this.#known(name, key);
      if (known !== undefined) return known;
      const row = this.#cache?.get(name);
      const entry = new LatestEntry(key, this.#kept(row));
      if (row === undefined) missing.push(entry);
      this.#entries.set(name, entry);
      return entry;
    });
    if (missing.length === 0) return entries;
    const rows = this.#base.getMany(
      "latest",
      missing.map(({ key }) => key),
    );
    for (const [at, entry] of missing.entries()) entry.loaded(this.#kept(rows[at]));
    return entries;
  }

  /** The entry of `key`. Loads its row if needed. */
  entry(key: Uint8Array): LatestEntry {
    const expected = this.#expected.find(key);
    if (expected !== undefined) return expected;
    const name = binaryString(key);
    const known = this.#known(name, key);
    if (known !== undefined) return known;
    const entry = new LatestEntry(key, this.#kept(this.#cache?.get(name) ?? this.#base.get("latest", key)));
    this.#entries.set(name, entry);
    return entry;
  }

  /** Takes over a key that an earlier step has written, so that its second change within the revision supersedes the same version. */
  continueWith({ key, row, changedIn, supersededRevision }: LatestEntry): void {
    const entry = new LatestEntry(key, row);
    entry.changedIn = changedIn;
    entry.supersededRevision = supersededRevision;
    this.#entries.set(binaryString(key), entry);
  }

  #known(name: string, key: Uint8Array): LatestEntry | undefined {
    const known = this.#entries.get(name);
    if (known !== undefined) return known;
    const main = this.#removed.recall(key);
    return main === undefined ? undefined : this.#recalled(key, this.#base.get("latest", key)!, main);
  }

  /** Makes the entry that a key of a large deletion would have without its early writes. */
  #recalled(key: Uint8Array, row: Uint8Array, main: Revision): LatestEntry {
    const entry = new LatestEntry(key, this.#kept(row));
    this.#entries.set(binaryString(key), entry);
    this.#supersede(entry, main, true);
    this.#set(entry, main, undefined);
    entry.isWritten = true;
    return entry;
  }

  /** Makes entries for all keys of large deletions, if a range of user keys can have some of them. */
  #recall(from: Uint8Array, to: Uint8Array | undefined): void {
    if (!this.#removed.overlaps(from, to)) return;
    const { spans } = this.#removed;
    this.#removed = new RemovedKeys();
    for (const { names, main } of spans) {
      for (let at = 0; at < names.length; at += LOOKUPS_MAX) {
        const keys = names.slice(at, at + LOOKUPS_MAX).map((name) => keyOfName(name, ROWS));
        const rows = this.#base.getMany("latest", keys);
        for (const [n, key] of keys.entries()) this.#recalled(key, rows[n]!, main);
      }
    }
  }

  /** Deletes the keys with these binary strings, which are in order. Ignores missing ones. */
  deleteKeys(names: readonly string[], deletion: Deletion): void {
    if (!this.#deleteFew(names, deletion))
      for (let from = 0; from < names.length; from += LOOKUPS_MAX)
        this.#deleteMany(names.slice(from, from + LOOKUPS_MAX), [], deletion);
    this.#removed.finish(deletion.main);
  }

  /** Deletes the keys by entries of their own. @returns False if they are too many; then nothing is deleted. */
  #deleteFew(names: readonly string[], deletion: Deletion): boolean {
    if (names.length > this.#ordinaryDeletions) return false;
    this.#deletedKeys += names.length;
    const keys = names.map((name) => keyOfName(name, ROWS));
    this.forEachOf(keys, deletion.entry);
    return true;
  }

  /** How many more keys are deleted by entries of their own. */
  get #ordinaryDeletions(): number {
    if (this.#early === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(this.#early.afterKeys - this.#deletedKeys, 0);
  }

  /**
   * Deletes the keys from `from` (included) to `to` (excluded), in order, until `mustPause` returns true.
   *
   * @returns Where the rest begins, if there is one.
   */
  deleteRange(
    from: Uint8Array,
    to: Uint8Array | undefined,
    deletion: Deletion,
    mustPause: () => boolean,
  ): Uint8Array | undefined {
    let next = this.#deleteFirst(from, to, deletion);
    for (let keysOnly = this.#cache !== undefined; next !== undefined && !mustPause();) {
      const isChanged = this.#removed.overlaps(next, to) || this.#hasChangeIn(next, to);
      const scan = { from: next, to, sharedBytes: 0, keysOnly, rowsMax: LOOKUPS_MAX };
      const { names, values, isLast } = readNamed<MvccColumn>(isChanged ? this : this.#base, "latest", scan);
      if (!isChanged) this.cost.rows += names.length;
      const lookups = this.#deleteFew(names, deletion) ? 0 : this.#deleteMany(names, values, deletion);
      if (lookups > MISSING_PART_MAX * names.length) keysOnly = false;
      next = isLast ? undefined : successorOf(keyOfName(names.at(-1)!, SCRATCH_USER_KEY));
    }
    this.#removed.finish(deletion.main);
    return next;
  }

  /** Deletes the first keys of a range by entries of their own. @returns Where the rest begins, if there is one. */
  #deleteFirst(from: Uint8Array, to: Uint8Array | undefined, deletion: Deletion): Uint8Array | undefined {
    let left = Math.min(this.#ordinaryDeletions, FIRST_ROWS);
    if (left === 0) return from;
    using rows = this.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next(), left -= 1) {
      if (left === 0) return row.key;
      this.#deletedKeys += 1;
      deletion.entry(this.#scannedEntry(row));
    }
    return undefined;
  }

  #hasChangeIn(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const link = this.#latest.from(from);
    return link !== undefined && isBefore(link.key, to);
  }

  /**
   * Deletes one or more keys, and writes the rows of those that have no entry at once.
   *
   * @param scanned The rows of the keys, or none.
   * @returns How many rows were looked up in the store.
   */
  #deleteMany(names: readonly string[], scanned: readonly Uint8Array[], deletion: Deletion): number {
    const [first, last] = [keyOfName(names[0]!, ROWS), keyOfName(names.at(-1)!, ROWS)];
    const mayBeRemoved = this.#removed.overlaps(first, successorOf(last));
    const missing: Uint8Array[] = [];
    const found: (LatestEntry | Uint8Array | undefined)[] = [];
    for (let at = 0; at < names.length; at += 1) {
      const name = names[at]!;
      const known = mayBeRemoved ? this.#known(name, keyOfName(name, ROWS)) : this.#entries.get(name);
      const row = known ?? this.#cache?.take(name) ?? scanned[at];
      if (row === undefined) missing.push(keyOfName(name, ROWS));
      found.push(row);
    }
    const rows = missing.length === 0 ? [] : this.#base.getMany("latest", missing);
    for (let at = 0, next = 0; at < names.length; at += 1) {
      const row = found[at] ?? rows[next++];
      if (row instanceof LatestEntry) deletion.entry(row);
      else if (row !== undefined) this.#deleteStored(names[at]!, row, deletion);
    }
    this.#deletedKeys += names.length;
    return missing.length;
  }

  #deleteStored(name: string, row: Uint8Array, { main, stored }: Deletion): void {
    const { batch } = this.#early!;
    const key = keyOfName(name, SCRATCH_USER_KEY);
    batch.del("latest", key);
    const superseded = new SupersededRow(key, row, main, true);
    this.#earlyGrowth += this.#writeSuperseded(superseded, batch) - key.length - row.length;
    this.#removed.add(name, liveBytesOf(key, row));
    this.#count(row);
    this.#firstMain ??= main;
    stored(key, row);
  }

  /** The entry of a row that a scan has returned, which saves a second lookup. */
  #scannedEntry({ key, value }: Row): LatestEntry {
    const name = binaryString(key);
    const known = this.#entries.get(name);
    if (known !== undefined) return known;
    const entry = new LatestEntry(ROWS.copy(key), value);
    this.#entries.set(name, entry);
    return entry;
  }

  /**
   * Sets the next version of the key.
   *
   * @param sub The sub revision of the change.
   * @returns The value that the batch keeps: a copy, unless it is large.
   */
  put(entry: LatestEntry, kv: KeyValue, sub: number): Uint8Array {
    const { createRevision: create, modRevision: main, version, lease, value } = kv;
    this.#supersede(entry, main);
    if (value.length <= (version > 1 ? this.layout.updatedInlineBytesMax : this.layout.inlineBytesMax)) {
      const row = encodeLatest(create, main, version, lease, value, ROWS);
      this.#set(entry, main, row);
      return valueOfLatest(row);
    }
    if (this.layout.largeValuesIn === "history") {
      const row = encodeSeparateLatest(create, main, version, lease, value.length, ROWS);
      const separate = encodeSeparateVersion(create, version, lease, value, ROWS);
      this.#set(entry, main, row, separate);
      return valueOfHistory(separate);
    }
    const { supersededRevision, historyBytes, supersededValue } = entry;
    const rowBytes = valueRowBytes(kv, { main, sub, supersededRevision, historyBytes }, supersededValue);
    this.#set(entry, main, encodeReferringLatest(kv, { valueBytes: value.length, rowBytes, sub }, ROWS));
    let values = this.#largeValues.get(main);
    if (values === undefined) this.#largeValues.set(main, (values = []));
    values[sub] = value;
    return value;
  }

  delete(entry: LatestEntry, main: Revision): void {
    this.#supersede(entry, main);
    this.#set(entry, main, undefined);
  }

  /** Ends the current version of the key, if there is one. `#set` must follow. */
  #supersede(entry: LatestEntry, main: Revision, isWritten = false): void {
    const { row } = entry;
    this.#firstMain ??= main;
    entry.historyBytes = 0;
    entry.droppedSub = undefined;
    entry.supersededValue = undefined;
    if (entry.changedIn === main) {
      // A version that begins and ends within `main` is never visible, so it gets no row.
      if (row !== undefined && isReferring(row)) entry.droppedSub = referenceOf(row).sub;
      return;
    }
    invariant(entry.changedIn < main, "revisions of a key only rise", { changedIn: entry.changedIn, main });
    entry.changedIn = main;
    entry.supersededRevision = row === undefined ? (0 as Revision) : modOfLatest(row);
    entry.supersededRow = row;
    if (row === undefined) return;
    if (this.layout.linksValues && !isSeparate(row))
      entry.supersededValue = isReferring(row) ? referenceOf(row) : INLINE;
    entry.historyBytes = historyBytesOf(entry.key, valueBytesOfLatest(row));
    this.#history.add(new SupersededRow(entry.key, row, main, isWritten));
  }

  /** @param separate The row of `history` with the value, if the value is separate. */
  #set(entry: LatestEntry, main: Revision, row: Uint8Array | undefined, separate?: Uint8Array): void {
    this.#setSeparate(entry, main, separate);
    this.#count(entry.row);
    entry.row = row;
    if (entry.changed) return;
    entry.changed = true;
    this.#latest.add(entry);
  }

  #setSeparate(entry: LatestEntry, main: Revision, row: Uint8Array | undefined): void {
    if (entry.separate?.main === main) {
      entry.separate.row = row;
    } else if (row !== undefined) {
      entry.separate = { key: historyKey(entry.key, main), row, main, isWritten: false };
      this.#history.add(entry.separate);
      this.#separate.set(binaryString(entry.separate.key), entry.separate);
    }
  }

  /** @returns The bytes of the row. */
  #writeSuperseded(superseded: SupersededRow, batch: WriteBatch): number {
    const key = superseded.keyIn(SCRATCH_KEY);
    const row = superseded.rowIn(SCRATCH_ROW);
    batch.put("history", key, row);
    return key.length + row.length;
  }

  /** Puts every change into `batch`. @returns By how many bytes the store grows; may be negative. */
  flush(batch: WriteBatch): number {
    if (this.#cache !== undefined) this.#flushTo(this.#cache);
    let growth = this.#earlyGrowth;
    for (const entry of this.#latest.all) {
      if (!entry.isWritten) growth -= entry.storedBytes;
      if (entry.row !== undefined) {
        batch.put("latest", entry.key, entry.row);
        growth += entry.key.length + entry.row.length;
      } else if (entry.stored && !entry.isWritten) batch.del("latest", entry.key);
    }
    for (const superseded of this.#history.all) {
      if (superseded.isWritten) continue;
      if (superseded instanceof SupersededRow) {
        growth += this.#writeSuperseded(superseded, batch);
        continue;
      }
      const { key, row } = superseded;
      if (row === undefined) continue;
      batch.put("history", key, row);
      growth += key.length + row.length;
    }
    return growth;
  }

  #flushTo(cache: RowCache): void {
    for (const [name, { changed, row }] of this.#entries) {
      if (row === undefined) cache.delete(name);
      else if (changed) cache.set(name, row);
    }
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    const row =
      column === "latest"
        ? this.entry(key).row
        : (this.#changedRow(column, key) ?? this.#base.get(column, key));
    this.#count(row);
    return row;
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    const rows = this.#getMany(column, keys);
    for (const row of rows) this.#count(row);
    return rows;
  }

  #count(row: Uint8Array | undefined): void {
    this.cost.rows += 1;
    this.cost.bytes += row?.length ?? 0;
  }

  #getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    if (column === "latest") return this.#load(keys).map(({ row }) => row);
    const rows = keys.map((key) => this.#changedRow(column, key));
    const missing = keys.filter((_key, at) => rows[at] === undefined);
    if (missing.length === 0) return rows;
    const stored = this.#base.getMany(column, missing);
    let next = 0;
    return rows.map((row) => row ?? stored[next++]);
  }

  /** A row with a large value of this batch. */
  #changedRow(column: "history" | "event", key: Uint8Array): Uint8Array | undefined {
    if (column === "event") return this.#largeValues.size === 0 ? undefined : this.#valueRow(key);
    return this.#separate.size === 0 ? undefined : this.#separate.get(binaryString(key))?.row;
  }

  /** Only the value at the end of the row is real. */
  #valueRow(key: Uint8Array): Uint8Array | undefined {
    const value = this.#largeValues.get(mainOfEventRowKey(key))?.[subOfEventRowKey(key)];
    if (value === undefined) return undefined;
    const row = new Uint8Array(1 + value.length);
    row.set(value, 1);
    return row;
  }

  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    if (column !== "latest") this.#recall(EMPTY_BYTES, undefined);
    const changes = this.#changesOf(column);
    const removed = this.#removed.overlaps(from, to) ? this.#removed : undefined;
    const scan = { from, to, reverse: options.reverse === true, removed, cost: this.cost };
    const [view, cache] = [this.#base, this.#cache];
    const mayBeLong =
      column === "latest" && !scan.reverse && options.seeksBack !== true && cache !== undefined;
    const rows = mayBeLong
      ? new LongScan({ from, to, options }, { view, cache })
      : view.scan(column, from, to, options);
    return new MergedRows(rows, changes, scan);
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined {
    const { at } = options;
    // The store doesn't know the revisions of this batch.
    if (at !== undefined && this.#firstMain !== undefined && at >= this.#firstMain) return undefined;
    this.#recall(from, to);
    const stored = this.#base.countKeys?.(from, to, options);
    this.cost.rows += stored?.read ?? 0;
    if (stored === undefined || at !== undefined || !this.#hasChangeIn(from, to)) return stored;
    return { ...stored, tail: undefined, count: stored.count + this.#growthOf(from, stored.next ?? to) };
  }

  /** By how many keys a range grows through the changes; may be negative. */
  #growthOf(from: Uint8Array, to: Uint8Array | undefined): number {
    let growth = 0;
    for (let link = this.#latest.from(from); link !== undefined && isBefore(link.key, to); link = link.next) {
      growth += differenceOf(link.change);
      this.cost.rows += 1;
    }
    return growth;
  }

  /** Copies the row: the engine reuses its memory at the next call. */
  #kept(row: Uint8Array | undefined): Uint8Array | undefined {
    return row === undefined ? undefined : ROWS.copy(row);
  }

  #changesOf(column: MvccColumn): SortedRows<ChangedRow> {
    switch (column) {
      case "latest":
        return this.#latest;
      case "history":
        return this.#history;
      case "event":
        invariant(false, "an apply batch does not scan events");
      default:
        return assertNever(column);
    }
  }
}
