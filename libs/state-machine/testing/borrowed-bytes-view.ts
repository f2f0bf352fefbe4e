import { copyBytes } from "@quorate/base";
import type { RowIterator, ScanOptions } from "@quorate/mvcc";
import type { StateColumn, StateView } from "../src/columns";

const POISON = 0xee;

/**
 * A view that overwrites returned bytes at the next call, as the contract allows. It counts open iterators.
 */
export class BorrowedBytesView implements StateView {
  readonly #view: StateView;
  #borrowedRows: (Uint8Array | undefined)[] = [];
  openIterators = 0;
  lookups = 0;

  constructor(view: StateView) {
    this.#view = view;
  }

  get(column: StateColumn, key: Uint8Array): Uint8Array | undefined {
    return this.getMany(column, [key])[0];
  }

  getMany(column: StateColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.#poisonBorrowedRows();
    this.lookups += 1;
    this.#borrowedRows = this.#view.getMany(column, keys).map((row) => row && copyBytes(row));
    return this.#borrowedRows;
  }

  scan(
    column: StateColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options?: ScanOptions,
  ): RowIterator {
    this.#poisonBorrowedRows();
    this.openIterators += 1;
    const rows = this.#view.scan(column, from, to, options);
    let open = true;
    return {
      next: () => {
        this.#poisonBorrowedRows();
        return rows.next();
      },
      seek: (key) => rows.seek(key),
      [Symbol.dispose]: () => {
        if (open) this.openIterators -= 1;
        open = false;
        rows[Symbol.dispose]();
      },
    };
  }

  #poisonBorrowedRows(): void {
    for (const row of this.#borrowedRows) row?.fill(POISON);
    this.#borrowedRows = [];
  }
}
