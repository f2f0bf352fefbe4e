import { EMPTY_BYTES, equalBytes, invariant } from "@quorate/base";
import type { MvccColumn, ReadView, RowIterator, ScanOptions } from "../model/view";

/**
 * A view that keeps showing large values as they are now. A scan of `latest` does that by itself, but large values are in other
 * columns, and compaction could delete them before a slow reader needs them.
 *
 * Keys of `history` must be requested in order.
 */
export class FixedValuesView implements ReadView, Disposable {
  readonly #history: RowIterator | undefined;
  readonly #events: RowIterator;

  /** @param historyFrom Not above the first key of `history` that will be requested; `undefined` if there will be none. */
  constructor(
    private readonly view: ReadView,
    historyFrom: Uint8Array | undefined,
  ) {
    this.#history = historyFrom && view.scan("history", historyFrom, undefined, { expect: 1 });
    // Opened at the end, because the beginning may have many deleted rows that the engine must skip.
    this.#events = view.scan("event", EMPTY_BYTES, undefined, { reverse: true, seeksBack: true });
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    if (column === "latest") return this.view.get(column, key);
    const rows = column === "event" ? this.#events : this.#history;
    invariant(rows !== undefined, "requests for `history` are announced");
    rows.seek(key);
    const row = rows.next();
    return row !== undefined && equalBytes(row.key, key) ? row.value : undefined;
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return column === "latest" ? this.view.getMany(column, keys) : keys.map((key) => this.get(column, key));
  }

  scan(column: MvccColumn, from: Uint8Array, to: Uint8Array | undefined, options?: ScanOptions): RowIterator {
    return this.view.scan(column, from, to, options);
  }

  [Symbol.dispose](): void {
    this.#history?.[Symbol.dispose]();
    this.#events[Symbol.dispose]();
  }
}
