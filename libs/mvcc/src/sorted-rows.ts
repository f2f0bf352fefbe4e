import { compareBytes } from "@quorate/base";

/** A changed row of a column. `row` is the new value; `undefined` means deleted. */
export interface ChangedRow {
  readonly key: Uint8Array;
  readonly row: Uint8Array | undefined;
}

/** A changed row of `latest`. `stored` is true if the store had a row for the key before. */
export interface ChangedLatestRow extends ChangedRow {
  readonly stored: boolean;
  /** The bytes of the key and its value before the change; 0 if the key was missing. */
  readonly liveBytesBefore: number;
}

/** By how many keys a range of `latest` grows through the changes; may be negative. */
export function growthOf(
  changes: SortedRows<ChangedLatestRow>,
  from: Uint8Array,
  to: Uint8Array | undefined,
): number {
  let growth = 0;
  const end = changes.indexOf(to);
  for (let index = changes.indexOf(from); index < end; index += 1) growth += differenceOf(changes.at(index)!);
  return growth;
}

/** 1: the key was created, -1: deleted, 0: neither. */
export function differenceOf({ row, stored }: ChangedLatestRow): 1 | 0 | -1 {
  if ((row !== undefined) === stored) return 0;
  return stored ? -1 : 1;
}

/** The changed rows of one column. They are sorted only when a scan needs it. */
export class SortedRows<T extends ChangedRow> {
  readonly #rows: T[] = [];
  #sortedCount = 0;

  /** Each key at most once. */
  add(row: T): void {
    this.#rows.push(row);
  }

  /** All rows. They are in key order only right after `indexOf`. */
  get all(): readonly T[] {
    return this.#rows;
  }

  /** Index of the first row at or after `key`; the number of rows if `key` is `undefined`. Valid until the next `add`. */
  indexOf(key: Uint8Array | undefined, low = 0): number {
    this.#sort();
    return key === undefined ? this.#rows.length : indexOfKey(this.#rows, key, low);
  }

  /** A copy of the rows from `from` (included) to `to` (excluded), which later calls of `add` don't change. */
  between(from: Uint8Array, to: Uint8Array | undefined): SortedRows<T> {
    const copy = new SortedRows<T>();
    const end = this.indexOf(to);
    for (let index = this.indexOf(from); index < end; index += 1) copy.add(this.#rows[index]!);
    return copy;
  }

  at(index: number): T | undefined {
    return this.#rows[index];
  }

  #sort(): void {
    if (this.#sortedCount === this.#rows.length) return;
    // The rows sorted earlier are one run for the sort algorithm, so adding a few rows costs only a merge.
    this.#rows.sort((a, b) => compareBytes(a.key, b.key));
    this.#sortedCount = this.#rows.length;
  }
}

/** Index of the first row at or after `key`. The rows must be in key order; the search starts at index `low`. */
export function indexOfKey(rows: readonly { readonly key: Uint8Array }[], key: Uint8Array, low = 0): number {
  let from = low;
  let to = rows.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (compareBytes(rows[middle]!.key, key) < 0) from = middle + 1;
    else to = middle;
  }
  return from;
}
