import { binaryString } from "@quorate/base";
import type { ReadView, RowIterator, ScanOptions } from "@quorate/mvcc";

/**
 * Counts what reads would cost in RocksDB: one step for each row, and one for each tombstone that a scan has
 * to skip. Tombstones stay until a RocksDB compaction.
 */
export class MeteredView<Column extends string> implements ReadView<Column> {
  steps = 0;
  /** The keys that were deleted in the column `latest`, as binary strings. */
  readonly deleted = new Set<string>();

  constructor(private readonly view: ReadView<Column>) {}

  get(column: Column, key: Uint8Array): Uint8Array | undefined {
    this.steps += 1;
    return this.view.get(column, key);
  }

  getMany(column: Column, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.steps += keys.length;
    return this.view.getMany(column, keys);
  }

  scan(column: Column, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator {
    const rows = this.view.scan(column, from, to, options);
    const start = binaryString(from);
    let end: string | undefined = start;
    return {
      next: () => {
        const row = rows.next();
        const reached = row?.key ?? to;
        end = reached && binaryString(reached);
        this.steps += 1;
        return row;
      },
      seek: (key) => rows.seek(key),
      [Symbol.dispose]: () => {
        rows[Symbol.dispose]();
        if (column !== "latest") return;
        for (const key of this.deleted) if (key >= start && (end === undefined || key < end)) this.steps += 1;
        end = start;
      },
    };
  }
}
