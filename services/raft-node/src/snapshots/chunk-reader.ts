import { EMPTY_BYTES } from "@quorate/base";
import { isStateColumn, type StateColumn } from "@quorate/state-machine";
import type { KeyValueIterator, KeyValueStore } from "@quorate/storage";
import type { ColumnRows } from "@quorate/wire";

export interface ChunkReaderOptions {
  /**
   * The columns, in the order in which they are read. A column may be given as rows in memory instead of a
   * name.
   */
  readonly columns: readonly (StateColumn | ColumnRows)[];
  /** The key at which the scan of each column starts. Default: the column's first key. */
  readonly from?: { readonly [column in StateColumn]?: Uint8Array };
  /** The key at which the scan of each column ends. Default: the end of the column. */
  readonly to?: { readonly [column in StateColumn]?: Uint8Array };
  /** Transforms a row's value before it is sent. Default: the stored value is sent unchanged. */
  readonly sentValue?: (column: StateColumn, key: Uint8Array, value: Uint8Array) => Uint8Array;
  /** The maximum size of the keys and values in a chunk. A larger row gets a chunk of its own. */
  readonly chunkBytesMax: number;
}

/** The rows of one column within a chunk. */
interface ColumnSection {
  readonly column: string;
  readonly keys: Uint8Array[];
  readonly values: Uint8Array[];
}

type RowIterator = Pick<KeyValueIterator, "next" | "load" | typeof Symbol.dispose>;

/**
 * Splits the rows of the given columns into chunks. Rows are loaded from disk on another thread, so that
 * writes don't wait for the disk.
 */
export class ChunkReader implements Disposable {
  readonly #remainingColumns: { readonly column: string; readonly rows: RowIterator }[];
  /** The rows and bytes of all chunks so far. */
  readonly #total = { rows: 0, bytes: 0 };
  /** The chunk that is being filled, as one section of rows per column. */
  readonly #sections: ColumnSection[] = [];
  #chunkBytes = 0;
  /** The row that didn't fit into the last chunk. */
  #carriedOverRow: ReturnType<KeyValueIterator["next"]>;

  constructor(
    private readonly options: ChunkReaderOptions,
    private readonly dependencies: {
      readonly store: KeyValueStore<StateColumn>;
      /** Called when rows have been loaded from disk, so that `next` can go on. */
      readonly loaded: () => void;
    },
  ) {
    this.#remainingColumns = options.columns.map((column) => {
      if (typeof column !== "string") return { column: column.column, rows: rowsInMemory(column) };
      const from = options.from?.[column] ?? EMPTY_BYTES;
      const to = options.to?.[column];
      return {
        column,
        rows: dependencies.store.scan(column, from, to, { usesLoad: true, expect: Infinity }),
      };
    });
  }

  /** The rows and bytes of all chunks. `undefined` until `next` has returned the last chunk. */
  get total(): { readonly rows: number; readonly bytes: number } | undefined {
    return this.#remainingColumns.length === 0 ? this.#total : undefined;
  }

  /**
   * Returns the rows of the next chunk. Returns `undefined` while rows are being loaded from disk: call again
   * after the `loaded` callback.
   *
   * @param bytesMax Overrides `chunkBytesMax`.
   */
  next(bytesMax: number = this.options.chunkBytesMax): readonly ColumnRows[] | undefined {
    for (
      let currentColumn = this.#remainingColumns[0];
      currentColumn !== undefined;
      currentColumn = this.#remainingColumns[0]
    ) {
      const { column, rows } = currentColumn;
      if (this.#sections.at(-1)?.column !== column) this.#sections.push({ column, keys: [], values: [] });
      if (this.#carriedOverRow === undefined && rows.load?.(this.dependencies.loaded) === true)
        return undefined;
      const row = this.#carriedOverRow ?? rows.next();
      this.#carriedOverRow = undefined;
      if (row === undefined) {
        rows[Symbol.dispose]();
        this.#remainingColumns.shift();
      } else if (!this.#tryAddRow(row.key, this.#toSentValue(column, row.key, row.value), bytesMax)) {
        this.#carriedOverRow = row;
        break;
      }
    }
    this.#chunkBytes = 0;
    return this.#sections.splice(0);
  }

  [Symbol.dispose](): void {
    for (const { rows } of this.#remainingColumns) rows[Symbol.dispose]();
  }

  #toSentValue(column: string, key: Uint8Array, value: Uint8Array): Uint8Array {
    const { sentValue } = this.options;
    return sentValue !== undefined && isStateColumn(column) ? sentValue(column, key, value) : value;
  }

  /** @returns False if the chunk is too full for this row. */
  #tryAddRow(key: Uint8Array, value: Uint8Array, bytesMax: number): boolean {
    const size = key.length + value.length;
    if (this.#chunkBytes > 0 && this.#chunkBytes + size > bytesMax) return false;
    const { keys, values } = this.#sections.at(-1)!;
    keys.push(key);
    values.push(value);
    this.#chunkBytes += size;
    this.#total.rows += 1;
    this.#total.bytes += size;
    return true;
  }
}

function rowsInMemory({ keys, values }: ColumnRows): RowIterator {
  const rows = keys.map((key, index) => ({ key, value: values[index]! })).values();
  return { next: () => rows.next().value, [Symbol.dispose]: () => undefined };
}
