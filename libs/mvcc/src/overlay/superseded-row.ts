import { ScratchMemory, type Allocator } from "@quorate/base";
import { historyKey, historyRowOf } from "../rows/history-row";
import { modOfLatest } from "../rows/latest-row";
import type { ChangedRow } from "../changes/sorted-rows";
import type { Revision } from "../model/types";
import type { WriteBatch } from "../model/view";
import { ROWS } from "./batch-memory";
import { isSeparate, endRowKey, encodeEnd } from "../migrations/separate-values";

/** Memory for a row on its way into the batch, which copies it at once. */
const SCRATCH_KEY = new ScratchMemory();
const SCRATCH_ROW = new ScratchMemory();

/** The `history` row of a superseded version. It is made from the `latest` row when needed, and not kept. */
export class SupersededRow implements ChangedRow {
  constructor(
    readonly userKey: Uint8Array,
    readonly latest: Uint8Array,
    readonly superseding: Revision,
    /** The batch has the row already. */
    readonly isWritten: boolean,
  ) {}

  get key(): Uint8Array {
    return this.#keyIn(ROWS);
  }

  get row(): Uint8Array {
    return this.#rowIn(ROWS);
  }

  /** @returns The bytes of the row. */
  writeTo(batch: WriteBatch): number {
    const key = this.#keyIn(SCRATCH_KEY);
    const row = this.#rowIn(SCRATCH_ROW);
    batch.put("history", key, row);
    return key.length + row.length;
  }

  #keyIn(memory: Allocator): Uint8Array {
    const key = historyKey(this.userKey, modOfLatest(this.latest), memory);
    return isSeparate(this.latest) ? endRowKey(key, memory) : key;
  }

  #rowIn(memory: Allocator): Uint8Array {
    return isSeparate(this.latest)
      ? encodeEnd(this.superseding, memory)
      : historyRowOf(this.latest, this.superseding, memory);
  }
}
