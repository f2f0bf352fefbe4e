import { compareBytes, successorOf } from "@quorate/base";
import type { RemovedKeys } from "./removed-keys";
import type { ChangedRow, Link, SortedRows } from "./sorted-rows";
import type { Row, RowIterator } from "../model/view";

/** The work that an apply batch has done so far. */
export interface BatchCost {
  /** The number of rows that the batch has visited or changed. */
  rows: number;
  /** The bytes that the batch has read or written, and may still have in memory. */
  bytes: number;
}

/** The options of a scan that merges stored rows with the changes of an apply batch. */
export interface MergedScan {
  /** The lower bound of the scan of stored rows. `to` is the upper bound. */
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse: boolean;
  /**
   * The keys that a bulk deletion has removed from the stored rows. These keys have no entry among the
   * batch's changed rows.
   */
  readonly removed?: RemovedKeys | undefined;
  /** The counters of the work that the apply batch has done. The scan adds each row that it visits. */
  readonly cost: BatchCost;
}

/**
 * An iterator that merges a column's stored rows with a batch's changes. It may miss changes that are added
 * while it is in use.
 */
export class MergedRows implements RowIterator {
  readonly #storedRows: RowIterator;
  readonly #changes: SortedRows<ChangedRow>;
  readonly #scanOptions: MergedScan;
  /** The node of the sorted list of changes that the scan reaches next. */
  #nextChangeLink: Link<ChangedRow> | undefined;
  #storedRow: Row | undefined;
  #isStoredRowLoaded = false;

  /** @param storedRows The scan of the stored rows. This iterator closes it when it is disposed. */
  constructor(storedRows: RowIterator, changes: SortedRows<ChangedRow>, scan: MergedScan) {
    this.#storedRows = storedRows;
    this.#changes = changes;
    this.#scanOptions = scan;
    this.#nextChangeLink = scan.reverse ? changes.before(scan.to) : changes.from(scan.from);
  }

  next(): Row | undefined {
    const row = this.#nextMergedRow();
    if (row !== undefined) this.#scanOptions.cost.bytes += row.key.length + row.value.length;
    return row;
  }

  #nextMergedRow(): Row | undefined {
    const { cost, removed, reverse } = this.#scanOptions;
    for (;;) {
      cost.rows += 1;
      if (!this.#isStoredRowLoaded) {
        this.#storedRow = this.#storedRows.next();
        if (this.#storedRow !== undefined && removed?.has(this.#storedRow.key) === true) continue;
        this.#isStoredRowLoaded = true;
      }
      const nextChangeLink = this.#nextChangeInBounds();
      if (nextChangeLink === undefined) return this.#takeStoredRow();
      const comparison =
        this.#storedRow === undefined ? 1 : this.#compareKeys(this.#storedRow.key, nextChangeLink.key);
      if (comparison < 0) return this.#takeStoredRow();
      if (comparison === 0) this.#isStoredRowLoaded = false; // the change replaces this row
      this.#nextChangeLink = reverse ? nextChangeLink.previous : nextChangeLink.next;
      const { row } = nextChangeLink.change;
      if (row !== undefined) return { key: nextChangeLink.key, value: row };
    }
  }

  seek(key: Uint8Array): void {
    if (this.#nextChangeLink !== undefined && this.#compareKeys(this.#nextChangeLink.key, key) < 0)
      this.#nextChangeLink = this.#scanOptions.reverse
        ? this.#changes.before(successorOf(key))
        : this.#changes.from(key);
    // If the prefetched stored row is at or after `key`, don't seek the underlying iterator. That iterator
    // has already returned the row, so a seek would lose it.
    if (
      this.#isStoredRowLoaded &&
      (this.#storedRow === undefined || this.#compareKeys(this.#storedRow.key, key) >= 0)
    )
      return;
    this.#storedRows.seek(key);
    this.#isStoredRowLoaded = false;
  }

  [Symbol.dispose](): void {
    this.#storedRows[Symbol.dispose]();
  }

  /** Compares in the direction of the scan. */
  #compareKeys(a: Uint8Array, b: Uint8Array): number {
    return this.#scanOptions.reverse ? compareBytes(b, a) : compareBytes(a, b);
  }

  #nextChangeInBounds(): Link<ChangedRow> | undefined {
    const { from, to, reverse } = this.#scanOptions;
    const link = this.#nextChangeLink;
    if (link === undefined) return undefined;
    if (reverse) return compareBytes(link.key, from) >= 0 ? link : undefined;
    return to === undefined || compareBytes(link.key, to) < 0 ? link : undefined;
  }

  #takeStoredRow(): Row | undefined {
    const storedRow = this.#storedRow;
    if (storedRow !== undefined) this.#isStoredRowLoaded = false;
    return storedRow;
  }
}
