/**
 * The store as a command sees it: with the changes of the earlier commands of its apply batch, which are not
 * written yet.
 *
 * A write to the engine for each command would be simpler. But one write for the batch costs far less, and a
 * key that changes a hundred times in a batch is then written to `latest` once. So the batch keeps its
 * changes in memory, sorted, and reads merge them with the rows of the store.
 */
import { EMPTY_BYTES } from "@quorate/base";
import { MergedRows, type BatchCost } from "../changes/merged-rows";
import type {
  CountOptions,
  MvccColumn,
  ReadView,
  RowIterator,
  ScanOptions,
  WriteBatch,
  KeyCount,
} from "../model/view";
import { BatchChanges } from "./batch-changes";
import { BatchDeletions, type BulkDeleteOptions } from "./batch-deletions";
import { BatchEntries } from "./batch-entries";

export class OverlayView implements ReadView {
  readonly changes: BatchChanges;
  readonly entries: BatchEntries;
  readonly deletions: BatchDeletions;

  /**
   * @param bulkDelete Enables bulk deletions. By default nothing is written before `flush`.
   * @param cost The counters of the apply batch's work. Each row that is read or changed is added to them.
   */
  constructor(
    private readonly base: ReadView,
    bulkDelete?: BulkDeleteOptions,
    readonly cost: BatchCost = { rows: 0, bytes: 0 },
  ) {
    const changes = new BatchChanges(cost);
    const entries = new BatchEntries(base, changes);
    this.changes = changes;
    this.entries = entries;
    this.deletions = new BatchDeletions({ base, overlay: this, entries, changes, bulkDelete });
  }

  /**
   * The underlying view's cache of large values. The cache has no values that this apply batch has put. A
   * lookup of such a value is a cache miss, and the caller then reads it through this view.
   */
  get values(): ReadView["values"] {
    const { values } = this.base;
    return (
      values && {
        find: (version) => {
          const value = values.find(version);
          if (value !== undefined) this.changes.addCost(value);
          return value;
        },
        admit: () => undefined,
      }
    );
  }

  /**
   * Puts every change into `batch`.
   *
   * @returns By how many bytes the store grows; may be negative.
   */
  flush(batch: WriteBatch): number {
    return this.changes.flush(batch);
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    const row =
      column === "latest"
        ? this.entries.getOrLoad(key).row
        : (this.changes.rowWithValue(column, key) ?? this.base.get(column, key));
    this.changes.addCost(row);
    return row;
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    const rows = this.#getMany(column, keys);
    for (const row of rows) this.changes.addCost(row);
    return rows;
  }

  #getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    if (column === "latest") return this.entries.load(keys).map(({ row }) => row);
    const rows = keys.map((key) => this.changes.rowWithValue(column, key));
    const missingKeys = keys.filter((_key, index) => rows[index] === undefined);
    if (missingKeys.length === 0) return rows;
    const storedRows = this.base.getMany(column, missingKeys);
    let storedIndex = 0;
    return rows.map((row) => row ?? storedRows[storedIndex++]);
  }

  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    if (column !== "latest") this.entries.materializeBulkDeletions(EMPTY_BYTES, undefined);
    const changes = this.changes.changedRows(column);
    const bulkDeletedKeys = this.entries.removed.overlaps(from, to) ? this.entries.removed : undefined;
    const mergeOptions = {
      from,
      to,
      reverse: options.reverse === true,
      removed: bulkDeletedKeys,
      cost: this.cost,
    };
    return new MergedRows(this.base.scan(column, from, to, options), changes, mergeOptions);
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined {
    const { revision } = options;
    // The underlying store can't count at a revision that this batch has created, because the batch isn't
    // written yet.
    if (revision !== undefined && this.changes.affectsRevision(revision)) return undefined;
    this.entries.materializeBulkDeletions(from, to);
    const storedCount = this.base.countKeys?.(from, to, options);
    this.cost.rows += storedCount?.read ?? 0;
    if (storedCount === undefined || revision !== undefined || !this.changes.hasChangeIn(from, to))
      return storedCount;
    return {
      ...storedCount,
      tail: undefined,
      count: storedCount.count + this.changes.keyCountDelta(from, storedCount.next ?? to),
    };
  }
}
