import { compareBytes } from "@quorate/base";
import { readSupersedingRevision } from "./history-row";
import type { Revision } from "../model/types";
import type { ReadView, Row, RowIterator, ScanOptions } from "../model/view";
import { decodeEndRow, isEndRowKey } from "../migrations/separate-values";

/** The superseding revision of a version that is still current. */
export const NOT_SUPERSEDED = Number.POSITIVE_INFINITY as Revision;

/** A version in `history`. */
export interface VersionRow extends Row {
  /**
   * The revision that superseded the version, or {@link NOT_SUPERSEDED} if the version is still current. A
   * current version is in `history` only if it has a large value of state format 2.
   */
  readonly superseding: Revision;
}

/**
 * Iterates over the versions in the `history` column, each with the revision that superseded it. State format
 * 2 stores that revision in an extra "end row" after the version, and this iterator combines the two rows.
 */
export class VersionRows implements Disposable {
  readonly #rows: RowIterator;
  #lookaheadRow: Row | undefined;

  constructor(view: ReadView, from: Uint8Array, to: Uint8Array | undefined, options: ScanOptions = {}) {
    this.#rows = view.scan("history", from, to, options);
  }

  next(): VersionRow | undefined {
    for (;;) {
      const row = this.#lookaheadRow ?? this.#rows.next();
      this.#lookaheadRow = undefined;
      if (row === undefined) return undefined;
      // An "end row" of state format 2, whose version lies before the position at which the scan started.
      if (isEndRowKey(row.key)) continue;
      const supersedingRevision = readSupersedingRevision(row.value);
      if (supersedingRevision !== 0)
        return { key: row.key, value: row.value, superseding: supersedingRevision };
      this.#lookaheadRow = this.#rows.next();
      return { key: row.key, value: row.value, superseding: this.#consumeEndRow() };
    }
  }

  seek(key: Uint8Array): void {
    if (this.#lookaheadRow !== undefined && compareBytes(this.#lookaheadRow.key, key) >= 0) return;
    this.#lookaheadRow = undefined;
    this.#rows.seek(key);
  }

  [Symbol.dispose](): void {
    this.#rows[Symbol.dispose]();
  }

  /**
   * If the next row is an "end row" (state format 2), consumes it and returns the superseding revision that
   * it stores. Otherwise the version is still current.
   */
  #consumeEndRow(): Revision {
    const endRow = this.#lookaheadRow;
    if (endRow === undefined || !isEndRowKey(endRow.key)) return NOT_SUPERSEDED;
    this.#lookaheadRow = undefined;
    return decodeEndRow(endRow.value);
  }
}
