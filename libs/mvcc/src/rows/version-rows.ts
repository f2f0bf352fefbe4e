import { compareBytes } from "@quorate/base";
import { readSupersedingRevision } from "./history-row";
import type { Revision } from "../model/types";
import type { ReadView, Row, RowIterator, ScanOptions } from "../model/view";
import { decodeEndRow, isEndRowKey } from "../migrations/separate-values";

/** Marks a version that is not superseded. */
export const NOT_SUPERSEDED = Number.POSITIVE_INFINITY as Revision;

/** A version in `history`. */
export interface VersionRow extends Row {
  /**
   * The revision that superseded the version. It is {@link NOT_SUPERSEDED} if the version is still current,
   * and is in `history` only because its value is separate.
   */
  readonly superseding: Revision;
}

/** The versions in `history`, each combined with its end row. */
export class VersionRows implements Disposable {
  readonly #rows: RowIterator;
  #lookahead: Row | undefined;

  constructor(view: ReadView, from: Uint8Array, to: Uint8Array | undefined, options: ScanOptions = {}) {
    this.#rows = view.scan("history", from, to, options);
  }

  next(): VersionRow | undefined {
    for (;;) {
      const row = this.#lookahead ?? this.#rows.next();
      this.#lookahead = undefined;
      if (row === undefined) return undefined;
      if (isEndRowKey(row.key)) continue; // the end row of a version before the seek target
      const superseding = readSupersedingRevision(row.value);
      if (superseding !== 0) return { key: row.key, value: row.value, superseding };
      this.#lookahead = this.#rows.next();
      return { key: row.key, value: row.value, superseding: this.#takeEnd() };
    }
  }

  seek(key: Uint8Array): void {
    if (this.#lookahead !== undefined && compareBytes(this.#lookahead.key, key) >= 0) return;
    this.#lookahead = undefined;
    this.#rows.seek(key);
  }

  [Symbol.dispose](): void {
    this.#rows[Symbol.dispose]();
  }

  /**
   * Consumes the end row that directly follows a version, if there is one, and returns its superseding
   * revision.
   */
  #takeEnd(): Revision {
    const end = this.#lookahead;
    if (end === undefined || !isEndRowKey(end.key)) return NOT_SUPERSEDED;
    this.#lookahead = undefined;
    return decodeEndRow(end.value);
  }
}
