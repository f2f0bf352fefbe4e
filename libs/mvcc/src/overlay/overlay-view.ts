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
   * @param cost The batch's cost, to which each read or changed row is added.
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

  /** The base view's cache of large values. It has no versions of this batch, so those are looked up. */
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
    const missing = keys.filter((_key, index) => rows[index] === undefined);
    if (missing.length === 0) return rows;
    const stored = this.base.getMany(column, missing);
    let storedIndex = 0;
    return rows.map((row) => row ?? stored[storedIndex++]);
  }

  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    if (column !== "latest") this.entries.materializeBulkDeletions(EMPTY_BYTES, undefined);
    const changes = this.changes.changedRows(column);
    const removed = this.entries.removed.overlaps(from, to) ? this.entries.removed : undefined;
    const scan = { from, to, reverse: options.reverse === true, removed, cost: this.cost };
    return new MergedRows(this.base.scan(column, from, to, options), changes, scan);
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined {
    const { revision } = options;
    // The store doesn't know the revisions of this batch.
    if (revision !== undefined && this.changes.affectsRevision(revision)) return undefined;
    this.entries.materializeBulkDeletions(from, to);
    const stored = this.base.countKeys?.(from, to, options);
    this.cost.rows += stored?.read ?? 0;
    if (stored === undefined || revision !== undefined || !this.changes.hasChangeIn(from, to)) return stored;
    return {
      ...stored,
      tail: undefined,
      count: stored.count + this.changes.keyCountDelta(from, stored.next ?? to),
    };
  }
}
