import { assertNever, invariant } from "@quorate/base";
import { historyRowBytes } from "../rows/history-row";
import {
  encodeLatest,
  encodeLatestWithReference,
  hasValueReference,
  modRevisionOfLatest,
  readValueReference,
  valueBytesOfLatest,
  valueOfLatest,
} from "../rows/latest-row";
import { mainOfEventRowKey, subOfEventRowKey, valueRowBytes } from "../rows/event-row";
import { isBefore } from "../model/key-range";
import type { BatchCost } from "../changes/merged-rows";
import { keyCountDelta, SortedRows, type ChangedLatestRow, type ChangedRow } from "../changes/sorted-rows";
import type { KeyValue, Revision, ValueLocation } from "../model/types";
import { VALUE_LAYOUT } from "../rows/value-layout";
import type { MvccColumn, WriteBatch } from "../model/view";
import { BATCH_ARENA } from "./batch-memory";
import type { LatestEntry } from "./latest-entry";
import { SupersededRow } from "./superseded-row";
import { hasSeparateValue } from "../migrations/separate-values";

/** The location that stands for a value that is stored inline, and so has no event row of its own. */
const INLINE_LOCATION: ValueLocation = { sub: 0, rowBytes: 0 };

/**
 * The rows that one apply batch has changed, in the order of their keys, until they are written. `latest` is
 * written once per key, however often the key changes. Each superseded version gets one row of `history`.
 */
export class BatchChanges {
  readonly #latestChanges = new SortedRows<LatestEntry>();
  readonly #historyChanges = new SortedRows<SupersededRow>();
  /** Large values that this batch has put, by main and sub revision. */
  readonly #largeValues = new Map<Revision, Uint8Array[]>();
  /** The first main revision that changed something. */
  #firstChangedRevision: Revision | undefined;
  /**
   * The net number of bytes that bulk deletions have added to the store. Their rows are already in the
   * engine's write batch.
   */
  #bulkDeleteGrowthBytes = 0;
  /**
   * The size limits that decide whether values that are put from now on are stored inline. Existing large
   * values stay where they are: updates and deletes neither read nor move them.
   */
  layout = VALUE_LAYOUT;

  /**
   * @param cost The counters of the apply batch's work. Each row that is read or changed is added to them.
   */
  constructor(readonly cost: BatchCost) {}

  /**
   * The rows of `latest` that have changed. Keys that were deleted in bulk, by `deleteDirectly`, are not
   * included.
   */
  get latestRows(): readonly ChangedLatestRow[] {
    return this.#latestChanges.all;
  }

  /** True if `revision` is at or after the first revision that this batch created. */
  affectsRevision(revision: Revision): boolean {
    return this.#firstChangedRevision !== undefined && revision >= this.#firstChangedRevision;
  }

  /**
   * Sets the next version of the key.
   *
   * @param sub The sub revision of the change.
   * @returns The value as the batch keeps it: a copy of a small value, or the large value itself.
   */
  put(entry: LatestEntry, kv: KeyValue, sub: number): Uint8Array {
    const { createRevision, modRevision: main, version, lease, value } = kv;
    this.#supersede(entry, main);
    const inlineBytesMax = version > 1 ? this.layout.updatedInlineBytesMax : this.layout.inlineBytesMax;
    if (value.length <= inlineBytesMax) {
      const row = encodeLatest(createRevision, main, version, lease, value, BATCH_ARENA);
      this.#setRow(entry, row);
      return valueOfLatest(row);
    }
    const { supersededRevision, historyBytes, supersededValue } = entry;
    const eventRowBytes = valueRowBytes(kv, { main, sub, supersededRevision, historyBytes }, supersededValue);
    this.#setRow(
      entry,
      encodeLatestWithReference(kv, { valueBytes: value.length, rowBytes: eventRowBytes, sub }, BATCH_ARENA),
      value,
    );
    this.#largeValues.getOrInsert(main, [])[sub] = value;
    return value;
  }

  delete(entry: LatestEntry, main: Revision): void {
    this.#supersede(entry, main);
    this.#setRow(entry, undefined);
  }

  /**
   * Deletes a stored row that the batch hasn't touched. The deletion goes straight into the engine's batch,
   * and no entry is kept in memory.
   */
  deleteDirectly(key: Uint8Array, row: Uint8Array, main: Revision, batch: WriteBatch): void {
    batch.del("latest", key);
    this.#bulkDeleteGrowthBytes +=
      new SupersededRow(key, row, main, true).writeTo(batch) - key.length - row.length;
    this.addCost(row);
    this.#firstChangedRevision ??= main;
  }

  /**
   * Fills in the in-memory entry of a key that `deleteDirectly` has deleted without one. The entry ends up in
   * the same state as after `delete`.
   */
  materializeDeletion(entry: LatestEntry, main: Revision): void {
    this.#supersede(entry, main, true);
    this.#setRow(entry, undefined);
    entry.isWritten = true;
  }

  /**
   * Marks the key's current version, if there is one, as superseded at revision `main`, and adds its
   * `history` row. The caller must call `#setRow` next.
   */
  #supersede(entry: LatestEntry, main: Revision, isAlreadyInEngineBatch = false): void {
    const { row } = entry;
    this.#firstChangedRevision ??= main;
    entry.historyBytes = 0;
    entry.droppedSub = undefined;
    entry.supersededValue = undefined;
    if (entry.changedAtRevision === main) {
      // The key has already changed in revision `main`. The version that is replaced now was never visible,
      // so it gets no `history` row.
      if (row !== undefined && hasValueReference(row)) entry.droppedSub = readValueReference(row).sub;
      return;
    }
    invariant(entry.changedAtRevision < main, "revisions of a key only rise", {
      changedIn: entry.changedAtRevision,
      main,
    });
    entry.changedAtRevision = main;
    entry.supersededRevision = row === undefined ? (0 as Revision) : modRevisionOfLatest(row);
    entry.supersededRow = row;
    if (row === undefined) return;
    if (this.layout.linksValues && !hasSeparateValue(row))
      entry.supersededValue = hasValueReference(row) ? readValueReference(row) : INLINE_LOCATION;
    entry.historyBytes = historyRowBytes(entry.key, valueBytesOfLatest(row));
    this.#historyChanges.add(new SupersededRow(entry.key, row, main, isAlreadyInEngineBatch));
  }

  #setRow(entry: LatestEntry, row: Uint8Array | undefined, largeValue?: Uint8Array): void {
    this.addCost(entry.row);
    entry.row = row;
    entry.largeValue = largeValue;
    if (entry.changed) return;
    entry.changed = true;
    this.#latestChanges.add(entry);
  }

  /**
   * Puts every change into `batch`.
   *
   * @returns By how many bytes the store grows; may be negative.
   */
  flush(batch: WriteBatch): number {
    let growthBytes = this.#bulkDeleteGrowthBytes;
    for (const entry of this.#latestChanges.all) {
      if (!entry.isWritten) growthBytes -= entry.storedBytes;
      if (entry.row !== undefined) {
        batch.put("latest", entry.key, entry.row);
        growthBytes += entry.key.length + entry.row.length;
      } else if (entry.stored && !entry.isWritten) batch.del("latest", entry.key);
    }
    for (const supersededRow of this.#historyChanges.all)
      if (!supersededRow.isWritten) growthBytes += supersededRow.writeTo(batch);
    return growthBytes;
  }

  /** Counts a row that was read or replaced towards the work that the batch has done. */
  addCost(row: Uint8Array | undefined): void {
    this.cost.rows += 1;
    this.cost.bytes += row?.length ?? 0;
  }

  /**
   * Returns the event row of a large value that this batch has put, or `undefined` if `key` names no such
   * row.
   */
  rowWithValue(column: "history" | "event", key: Uint8Array): Uint8Array | undefined {
    return column === "event" && this.#largeValues.size > 0 ? this.#makePlaceholderEventRow(key) : undefined;
  }

  /**
   * Makes a stand-in for the event row of a large value that this batch has put. Only the value at its end is
   * filled in.
   */
  #makePlaceholderEventRow(key: Uint8Array): Uint8Array | undefined {
    const value = this.#largeValues.get(mainOfEventRowKey(key))?.[subOfEventRowKey(key)];
    if (value === undefined) return undefined;
    const row = new Uint8Array(1 + value.length);
    row.set(value, 1);
    return row;
  }

  hasChangeIn(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const firstChangeLink = this.#latestChanges.from(from);
    return firstChangeLink !== undefined && isBefore(firstChangeLink.key, to);
  }

  /** Returns the net number of keys that the changes add to a range. It may be negative. */
  keyCountDelta(from: Uint8Array, to: Uint8Array | undefined): number {
    let delta = 0;
    for (
      let link = this.#latestChanges.from(from);
      link !== undefined && isBefore(link.key, to);
      link = link.next
    ) {
      delta += keyCountDelta(link.change);
      this.cost.rows += 1;
    }
    return delta;
  }

  changedRows(column: MvccColumn): SortedRows<ChangedRow> {
    switch (column) {
      case "latest":
        return this.#latestChanges;
      case "history":
        return this.#historyChanges;
      case "event":
        invariant(false, "an apply batch does not scan events");
      default:
        return assertNever(column);
    }
  }
}
