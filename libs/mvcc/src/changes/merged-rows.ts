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

export interface MergedScan {
  /** The bounds of the scan that returned `base`. */
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse: boolean;
  /** The keys that a bulk deletion has removed from `base`. They have no entry among the changed rows. */
  readonly removed?: RemovedKeys | undefined;
  /** The batch's cost, to which the scan adds each row. */
  readonly cost: BatchCost;
}

/**
 * An iterator that merges a column's stored rows with a batch's changes. It may miss changes that are added
 * while it is in use.
 */
export class MergedRows implements RowIterator {
  readonly #base: RowIterator;
  readonly #changes: SortedRows<ChangedRow>;
  readonly #scan: MergedScan;
  #link: Link<ChangedRow> | undefined;
  #baseRow: Row | undefined;
  #isBaseRowLoaded = false;

  /** @param base The scan of the stored rows. This iterator closes it when it is disposed. */
  constructor(base: RowIterator, changes: SortedRows<ChangedRow>, scan: MergedScan) {
    this.#base = base;
    this.#changes = changes;
    this.#scan = scan;
    this.#link = scan.reverse ? changes.before(scan.to) : changes.from(scan.from);
  }

  next(): Row | undefined {
    const row = this.#next();
    if (row !== undefined) this.#scan.cost.bytes += row.key.length + row.value.length;
    return row;
  }

  #next(): Row | undefined {
    const { cost, removed, reverse } = this.#scan;
    for (;;) {
      cost.rows += 1;
      if (!this.#isBaseRowLoaded) {
        this.#baseRow = this.#base.next();
        if (this.#baseRow !== undefined && removed?.has(this.#baseRow.key) === true) continue;
        this.#isBaseRowLoaded = true;
      }
      const link = this.#linkInBounds();
      if (link === undefined) return this.#takeBaseRow();
      const order = this.#baseRow === undefined ? 1 : this.#compareKeys(this.#baseRow.key, link.key);
      if (order < 0) return this.#takeBaseRow();
      if (order === 0) this.#isBaseRowLoaded = false; // the change replaces this row
      this.#link = reverse ? link.previous : link.next;
      const { row } = link.change;
      if (row !== undefined) return { key: link.key, value: row };
    }
  }

  seek(key: Uint8Array): void {
    if (this.#link !== undefined && this.#compareKeys(this.#link.key, key) < 0)
      this.#link = this.#scan.reverse ? this.#changes.before(successorOf(key)) : this.#changes.from(key);
    // The base has already returned this row, so a seek there would lose it.
    if (
      this.#isBaseRowLoaded &&
      (this.#baseRow === undefined || this.#compareKeys(this.#baseRow.key, key) >= 0)
    )
      return;
    this.#base.seek(key);
    this.#isBaseRowLoaded = false;
  }

  [Symbol.dispose](): void {
    this.#base[Symbol.dispose]();
  }

  /** Compares in the direction of the scan. */
  #compareKeys(a: Uint8Array, b: Uint8Array): number {
    return this.#scan.reverse ? compareBytes(b, a) : compareBytes(a, b);
  }

  #linkInBounds(): Link<ChangedRow> | undefined {
    const { from, to, reverse } = this.#scan;
    const link = this.#link;
    if (link === undefined) return undefined;
    if (reverse) return compareBytes(link.key, from) >= 0 ? link : undefined;
    return to === undefined || compareBytes(link.key, to) < 0 ? link : undefined;
  }

  #takeBaseRow(): Row | undefined {
    const head = this.#baseRow;
    if (head !== undefined) this.#isBaseRowLoaded = false;
    return head;
  }
}
