import { compareBytes, successorOf } from "@quorate/base";
import type { RemovedKeys } from "./removed-keys";
import type { ChangedRow, Link, SortedRows } from "./sorted-rows";
import type { Row, RowIterator } from "../model/view";

/** What a batch has cost so far. */
export interface BatchCost {
  /** Rows that it has visited or changed. */
  rows: number;
  /** Bytes that it has read or written, and may still hold. */
  bytes: number;
}

export interface MergedScan {
  /** The bounds of the scan that returned `base`. */
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse: boolean;
  /** Rows of `base` that are deleted without a change. */
  readonly removed?: RemovedKeys | undefined;
  /** Grows with each row. */
  readonly cost: BatchCost;
}

/** The rows of a column with changes applied on top. It may miss changes that are added while it is in use. */
export class MergedRows implements RowIterator {
  readonly #base: RowIterator;
  readonly #changes: SortedRows<ChangedRow>;
  readonly #scan: MergedScan;
  #link: Link<ChangedRow> | undefined;
  #head: Row | undefined;
  #pulled = false;

  /** Closes `base` at the end. */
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
      if (!this.#pulled) {
        this.#head = this.#base.next();
        if (this.#head !== undefined && removed?.has(this.#head.key) === true) continue;
        this.#pulled = true;
      }
      const link = this.#linkInBounds();
      if (link === undefined) return this.#takeHead();
      const order = this.#head === undefined ? 1 : this.#order(this.#head.key, link.key);
      if (order < 0) return this.#takeHead();
      if (order === 0) this.#pulled = false; // the change replaces this row
      this.#link = reverse ? link.previous : link.next;
      const { row } = link.change;
      if (row !== undefined) return { key: link.key, value: row };
    }
  }

  seek(key: Uint8Array): void {
    if (this.#link !== undefined && this.#order(this.#link.key, key) < 0)
      this.#link = this.#scan.reverse ? this.#changes.before(successorOf(key)) : this.#changes.from(key);
    // The base has already returned this row, so a seek there would lose it.
    if (this.#pulled && (this.#head === undefined || this.#order(this.#head.key, key) >= 0)) return;
    this.#base.seek(key);
    this.#pulled = false;
  }

  [Symbol.dispose](): void {
    this.#base[Symbol.dispose]();
  }

  /** Compares in the direction of the scan. */
  #order(a: Uint8Array, b: Uint8Array): number {
    return this.#scan.reverse ? compareBytes(b, a) : compareBytes(a, b);
  }

  #linkInBounds(): Link<ChangedRow> | undefined {
    const { from, to, reverse } = this.#scan;
    const link = this.#link;
    if (link === undefined) return undefined;
    if (reverse) return compareBytes(link.key, from) >= 0 ? link : undefined;
    return to === undefined || compareBytes(link.key, to) < 0 ? link : undefined;
  }

  #takeHead(): Row | undefined {
    const head = this.#head;
    if (head !== undefined) this.#pulled = false;
    return head;
  }
}
