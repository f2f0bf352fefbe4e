/**
 * Deletes the keys of a range or a lease within an apply batch.
 *
 * Such a command may delete millions of keys, and a `LatestEntry` for each would take more memory than the
 * keys themselves. So only the first keys of a batch get entries. The others are deleted in bulk: their
 * deletions go straight into the engine's batch, and only their binary strings are kept. If a later command
 * of the batch touches such a key, its entry is created then (*materialized*). Both paths write the same
 * rows.
 */
import { ScratchMemory, successorOf } from "@quorate/base";
import { liveKeyValueBytes } from "../rows/latest-row";
import { keyFromBinaryString, readNamed } from "../rows/named-rows";
import type { Revision } from "../model/types";
import type { MvccColumn, ReadView, WriteBatch } from "../model/view";
import type { BatchChanges } from "./batch-changes";
import { LOOKUPS_MAX, type BatchEntries } from "./batch-entries";
import { BATCH_ARENA } from "./batch-memory";
import { LatestEntry } from "./latest-entry";

/**
 * A range delete first scans up to this many rows and deletes them one by one. Most ranges have fewer rows.
 */
const INITIAL_SCAN_ROWS = 32;

const SCRATCH_USER_KEY = new ScratchMemory();

/** The revision of a delete command (`main`), and its callbacks for the deleted keys. */
export interface Deletion {
  readonly main: Revision;
  /** Is called for each key that has an in-memory `LatestEntry`. The callback must delete the key. */
  readonly onEntry: (entry: LatestEntry) => void;
  /**
   * Is called for each stored row that was deleted in bulk. The deletion is already in the engine's write
   * batch. Key and row are valid until the next call.
   */
  readonly onBulkDeleted: (key: Uint8Array, row: Uint8Array) => void;
}

/** The options of bulk deletions, which write their rows straight into the engine's batch. */
export interface BulkDeleteOptions {
  readonly batch: WriteBatch;
  /**
   * How many keys an apply batch deletes one by one, with an in-memory entry for each, before it switches to
   * bulk deletion.
   */
  readonly afterKeys: number;
}

export interface BatchDeletionsDependencies {
  /** The store without the changes of the current apply batch. */
  readonly base: ReadView;
  /** The store including the changes of the current apply batch. */
  readonly overlay: ReadView;
  /** The in-memory entries of the keys that the apply batch has read or changed. */
  readonly entries: BatchEntries;
  readonly changes: BatchChanges;
  /**
   * Enables bulk deletions. If it is `undefined`, an in-memory `LatestEntry` is created for each deleted key.
   */
  readonly bulkDelete: BulkDeleteOptions | undefined;
}

export class BatchDeletions {
  /** How many keys the batch has deleted through ranges and leases. */
  #deletedKeyCount = 0;

  constructor(private readonly dependencies: BatchDeletionsDependencies) {}

  /** Deletes keys, given as sorted binary strings. Missing keys are ignored. */
  deleteKeys(keyStrings: readonly string[], deletion: Deletion): void {
    if (!this.#tryDeleteWithEntries(keyStrings, deletion))
      for (let startIndex = 0; startIndex < keyStrings.length; startIndex += LOOKUPS_MAX)
        this.#deleteInBulk(keyStrings.slice(startIndex, startIndex + LOOKUPS_MAX), [], deletion);
    this.dependencies.entries.removed.finish(deletion.main);
  }

  /**
   * Deletes the keys one by one, with an in-memory `LatestEntry` for each.
   *
   * @returns False if there are too many keys for that. Nothing is deleted then.
   */
  #tryDeleteWithEntries(keyStrings: readonly string[], deletion: Deletion): boolean {
    if (keyStrings.length > this.#entryDeletionsLeft) return false;
    this.#deletedKeyCount += keyStrings.length;
    const keys = keyStrings.map((keyString) => keyFromBinaryString(keyString, BATCH_ARENA));
    this.dependencies.entries.forEachEntry(keys, deletion.onEntry);
    return true;
  }

  /**
   * How many more keys may be deleted one by one, with an in-memory entry for each, before bulk deletion
   * begins.
   */
  get #entryDeletionsLeft(): number {
    const { bulkDelete } = this.dependencies;
    if (bulkDelete === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(bulkDelete.afterKeys - this.#deletedKeyCount, 0);
  }

  /**
   * Deletes the keys from `from` (included) to `to` (excluded), in order, until `mustPause` returns true.
   *
   * @returns Where the rest begins, if there is one.
   */
  deleteRange(
    from: Uint8Array,
    to: Uint8Array | undefined,
    deletion: Deletion,
    mustPause: () => boolean,
  ): Uint8Array | undefined {
    const { base, overlay, entries, changes } = this.dependencies;
    let nextKey = this.#deleteFirstKeys(from, to, deletion);
    while (nextKey !== undefined && !mustPause()) {
      const hasChangesInRange = entries.removed.overlaps(nextKey, to) || changes.hasChangeIn(nextKey, to);
      const scan = { from: nextKey, to, sharedBytes: 0, keysOnly: false, rowsMax: LOOKUPS_MAX };
      const {
        names: keyStrings,
        values,
        isLast: isEndOfRange,
      } = readNamed<MvccColumn>(hasChangesInRange ? overlay : base, "latest", scan);
      if (!hasChangesInRange) changes.cost.rows += keyStrings.length;
      if (!this.#tryDeleteWithEntries(keyStrings, deletion)) this.#deleteInBulk(keyStrings, values, deletion);
      nextKey = isEndOfRange
        ? undefined
        : successorOf(keyFromBinaryString(keyStrings.at(-1)!, SCRATCH_USER_KEY));
    }
    entries.removed.finish(deletion.main);
    return nextKey;
  }

  /**
   * Deletes the first keys of a range one by one, with an in-memory `LatestEntry` for each.
   *
   * @returns The key at which the rest of the range begins, if there is one.
   */
  #deleteFirstKeys(from: Uint8Array, to: Uint8Array | undefined, deletion: Deletion): Uint8Array | undefined {
    let rowsLeft = Math.min(this.#entryDeletionsLeft, INITIAL_SCAN_ROWS);
    if (rowsLeft === 0) return from;
    using rows = this.dependencies.overlay.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next(), rowsLeft -= 1) {
      if (rowsLeft === 0) return row.key;
      this.#deletedKeyCount += 1;
      deletion.onEntry(this.dependencies.entries.getOrCreateFromRow(row));
    }
    return undefined;
  }

  /**
   * Deletes one or more keys in bulk: the rows of keys without an entry go straight into the engine's batch.
   *
   * @param scannedRows The rows of the keys if a scan has read them, and otherwise empty.
   */
  #deleteInBulk(keyStrings: readonly string[], scannedRows: readonly Uint8Array[], deletion: Deletion): void {
    const { base, entries } = this.dependencies;
    const firstKey = keyFromBinaryString(keyStrings[0]!, BATCH_ARENA);
    const lastKey = keyFromBinaryString(keyStrings.at(-1)!, BATCH_ARENA);
    const mayOverlapEarlierBulkDeletion = entries.removed.overlaps(firstKey, successorOf(lastKey));
    const keysToLookUp: Uint8Array[] = [];
    const entriesOrRows: (LatestEntry | Uint8Array | undefined)[] = [];
    for (let index = 0; index < keyStrings.length; index += 1) {
      const keyString = keyStrings[index]!;
      const entry = mayOverlapEarlierBulkDeletion
        ? entries.findTouched(keyString, keyFromBinaryString(keyString, BATCH_ARENA))
        : entries.peek(keyString);
      const entryOrRow = entry ?? scannedRows[index];
      if (entryOrRow === undefined) keysToLookUp.push(keyFromBinaryString(keyString, BATCH_ARENA));
      entriesOrRows.push(entryOrRow);
    }
    const lookedUpRows = keysToLookUp.length === 0 ? [] : base.getMany("latest", keysToLookUp);
    for (let index = 0, lookedUpIndex = 0; index < keyStrings.length; index += 1) {
      const entryOrRow = entriesOrRows[index] ?? lookedUpRows[lookedUpIndex++];
      if (entryOrRow instanceof LatestEntry) deletion.onEntry(entryOrRow);
      else if (entryOrRow !== undefined) this.#deleteStoredRow(keyStrings[index]!, entryOrRow, deletion);
    }
    this.#deletedKeyCount += keyStrings.length;
  }

  #deleteStoredRow(keyString: string, row: Uint8Array, { main, onBulkDeleted }: Deletion): void {
    const { entries, changes, bulkDelete } = this.dependencies;
    const key = keyFromBinaryString(keyString, SCRATCH_USER_KEY);
    changes.deleteDirectly(key, row, main, bulkDelete!.batch);
    entries.removed.add(keyString, liveKeyValueBytes(key, row));
    onBulkDeleted(key, row);
  }
}
