import { crc32c, EMPTY_BYTES, utf8 } from "@quorate/base";
import { rowWork, type IncrementalHash, type RowIterator } from "@quorate/mvcc";
import { HASHED_COLUMNS, type StateView } from "./columns";

/**
 * CRC-32C over every row of the current store, for tests. Like etcd's Hash it covers local data such as
 * compaction progress, so members of one cluster may have different hashes.
 */
export class StoreHash implements IncrementalHash {
  /**
   * One iterator for each column. All are opened at once, so that later writes don't show in only some of the
   * columns.
   */
  readonly #columns: readonly { readonly name: string; readonly rows: RowIterator }[];
  #columnIndex = 0;
  #hash = 0;

  constructor(view: StateView) {
    this.#columns = HASHED_COLUMNS.map((name) => ({
      name,
      rows: view.scan(name, EMPTY_BYTES, undefined, { expect: Infinity }),
    }));
    this.#beginColumn();
  }

  step(work: number): number | undefined {
    let workLeft = work;
    while (workLeft > 0) {
      const column = this.#columns[this.#columnIndex];
      if (column === undefined) return this.#hash;
      const row = column.rows.next();
      if (row === undefined) {
        this.#columnIndex += 1;
        this.#beginColumn();
        continue;
      }
      this.#hash = crc32c(row.value, crc32c(row.key, this.#hash));
      workLeft -= rowWork(row);
    }
    return undefined;
  }

  [Symbol.dispose](): void {
    for (const { rows } of this.#columns) rows[Symbol.dispose]();
  }

  #beginColumn(): void {
    const column = this.#columns[this.#columnIndex];
    if (column !== undefined) this.#hash = crc32c(utf8(column.name), this.#hash);
  }
}
