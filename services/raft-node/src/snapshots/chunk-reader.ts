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
  /** The first row of a column, if it is not read from its beginning. */
  readonly from?: { readonly [column in StateColumn]?: Uint8Array };
  /** The end of a column's rows, if it is not read to its end. */
  readonly to?: { readonly [column in StateColumn]?: Uint8Array };
  /** Returns the value that is sent for a row. Default: the stored one. */
  readonly sentValue?: (column: StateColumn, key: Uint8Array, value: Uint8Array) => Uint8Array;
  /** Bytes of keys and values in a chunk. A larger row gets a chunk of its own. */
  readonly chunkBytesMax: number;
}

interface Section {
  readonly column: string;
  readonly keys: Uint8Array[];
  readonly values: Uint8Array[];
}

type RowIterator = Pick<KeyValueIterator, "next" | "load" | typeof Symbol.dispose>;

/**
 * Divides the rows of some columns into chunks. Another thread reads the disk, so that writes don't wait for
 * it.
 */
export class ChunkReader implements Disposable {
  readonly #columns: { readonly column: string; readonly rows: RowIterator }[];
  readonly #total = { rows: 0, bytes: 0 };
  /** The chunk that is being filled. */
  readonly #sections: Section[] = [];
  #chunkBytes = 0;
  /** The row that didn't fit into the last chunk. */
  #pending: ReturnType<KeyValueIterator["next"]>;

  constructor(
    private readonly options: ChunkReaderOptions,
    private readonly dependencies: {
      readonly store: KeyValueStore<StateColumn>;
      /** Called when rows have been loaded from disk, so that `next` can go on. */
      readonly loaded: () => void;
    },
  ) {
    this.#columns = options.columns.map((column) => {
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
    return this.#columns.length === 0 ? this.#total : undefined;
  }

  /**
   * Returns the rows of the next chunk, or `undefined` if it must be called again after `loaded`.
   *
   * @param bytesMax Overrides `chunkBytesMax`.
   */
  next(bytesMax: number = this.options.chunkBytesMax): readonly ColumnRows[] | undefined {
    for (let current = this.#columns[0]; current !== undefined; current = this.#columns[0]) {
      const { column, rows } = current;
      if (this.#sections.at(-1)?.column !== column) this.#sections.push({ column, keys: [], values: [] });
      if (this.#pending === undefined && rows.load?.(this.dependencies.loaded) === true) return undefined;
      const row = this.#pending ?? rows.next();
      this.#pending = undefined;
      if (row === undefined) {
        rows[Symbol.dispose]();
        this.#columns.shift();
      } else if (!this.#add(row.key, this.#sentValue(column, row.key, row.value), bytesMax)) {
        this.#pending = row;
        break;
      }
    }
    this.#chunkBytes = 0;
    return this.#sections.splice(0);
  }

  [Symbol.dispose](): void {
    for (const { rows } of this.#columns) rows[Symbol.dispose]();
  }

  #sentValue(column: string, key: Uint8Array, value: Uint8Array): Uint8Array {
    const { sentValue } = this.options;
    return sentValue !== undefined && isStateColumn(column) ? sentValue(column, key, value) : value;
  }

  /** @returns False if the chunk is too full for this row. */
  #add(key: Uint8Array, value: Uint8Array, bytesMax: number): boolean {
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
