import { ScratchMemory, type Allocator } from "@quorate/base";
import { historyKey, toHistoryRow } from "../rows/history-row";
import { modRevisionOfLatest } from "../rows/latest-row";
import type { ChangedRow } from "../changes/sorted-rows";
import type { Revision } from "../model/types";
import type { WriteBatch } from "../model/view";
import { BATCH_ARENA } from "./batch-memory";
import { hasSeparateValue, endRowKey, encodeEndRow } from "../migrations/separate-values";

/** Scratch memory for the key and the row that are passed to the batch, which copies them at once. */
const SCRATCH_KEY = new ScratchMemory();
const SCRATCH_ROW = new ScratchMemory();

/** The `history` row of a superseded version. It is made from the `latest` row when needed, and not kept. */
export class SupersededRow implements ChangedRow {
  constructor(
    readonly userKey: Uint8Array,
    /** The version's row of the `latest` column. */
    readonly latest: Uint8Array,
    /** The revision that superseded the version. */
    readonly superseding: Revision,
    /** True if the row is already in the engine's batch. */
    readonly isWritten: boolean,
  ) {}

  get key(): Uint8Array {
    return this.#encodeKey(BATCH_ARENA);
  }

  get row(): Uint8Array {
    return this.#encodeRow(BATCH_ARENA);
  }

  /**
   * Puts the row into `batch`.
   *
   * @returns The bytes of its key and value.
   */
  writeTo(batch: WriteBatch): number {
    const key = this.#encodeKey(SCRATCH_KEY);
    const row = this.#encodeRow(SCRATCH_ROW);
    batch.put("history", key, row);
    return key.length + row.length;
  }

  #encodeKey(allocator: Allocator): Uint8Array {
    const key = historyKey(this.userKey, modRevisionOfLatest(this.latest), allocator);
    return hasSeparateValue(this.latest) ? endRowKey(key, allocator) : key;
  }

  #encodeRow(allocator: Allocator): Uint8Array {
    return hasSeparateValue(this.latest)
      ? encodeEndRow(this.superseding, allocator)
      : toHistoryRow(this.latest, this.superseding, allocator);
  }
}
