import { binaryString } from "@quorate/base";
import type { RowCache } from "./row-cache";
import type { CountOptions, MvccColumn, ReadView, RowIterator, ScanOptions, KeyCount } from "../model/view";

/**
 * A view that looks up single rows of `latest` in the cache of written rows first, and adds those that were read. A lookup in the
 * engine costs as much as everything else that the applier does for a read.
 */
export class RecentRows implements ReadView {
  constructor(
    private readonly view: ReadView,
    private readonly cache: RowCache,
  ) {}

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    if (column !== "latest") return this.view.get(column, key);
    const name = binaryString(key);
    const known = this.cache.get(name);
    if (known !== undefined) return known;
    const row = this.view.get(column, key);
    if (row !== undefined) this.cache.set(name, row);
    return row;
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.view.getMany(column, keys);
  }

  scan(column: MvccColumn, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator {
    return this.view.scan(column, from, to, options);
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined {
    return this.view.countKeys?.(from, to, options);
  }
}
