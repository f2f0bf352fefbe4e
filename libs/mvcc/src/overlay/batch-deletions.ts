/**
 * Deletes the keys of a range or a lease within an apply batch.
 *
 * Such a command may delete millions of keys, and an entry for each would take more memory than the keys themselves. So only the first
 * keys of a batch get entries. The deletions of the others go straight into the engine's batch, and only their names are kept. A later
 * command of the batch that touches one of them recalls it. Both ways write the same rows.
 */
import { ScratchMemory, successorOf } from "@quorate/base";
import { liveBytesOf } from "../rows/latest-row";
import { keyOfName, readNamed } from "../rows/named-rows";
import type { Revision } from "../model/types";
import type { MvccColumn, ReadView, WriteBatch } from "../model/view";
import type { BatchChanges } from "./batch-changes";
import { LOOKUPS_MAX, type BatchEntries } from "./batch-entries";
import { ROWS } from "./batch-memory";
import { LatestEntry } from "./latest-entry";

/** A range delete scans this many rows first. Most ranges have fewer. */
const FIRST_ROWS = 32;

const SCRATCH_USER_KEY = new ScratchMemory();

/** What a command does with the keys that it deletes. */
export interface Deletion {
  readonly main: Revision;
  readonly entry: (entry: LatestEntry) => void;
  /**
   * For a row of the store that the batch hasn't touched. Its changes are already in the batch. Key and row are valid until the next
   * call.
   */
  readonly stored: (key: Uint8Array, row: Uint8Array) => void;
}

/** Where a large deletion writes its rows at once. */
export interface EarlyWrites {
  readonly batch: WriteBatch;
  /** From how many deleted keys of the batch on. */
  readonly afterKeys: number;
}

export interface BatchDeletionsDependencies {
  /** The store without the batch. */
  readonly base: ReadView;
  /** The store with the batch. */
  readonly overlay: ReadView;
  readonly entries: BatchEntries;
  readonly changes: BatchChanges;
  /** Without it, each deleted key gets an entry. */
  readonly early: EarlyWrites | undefined;
}

export class BatchDeletions {
  /** Keys deleted by ranges and leases. */
  #deletedKeys = 0;

  constructor(private readonly dependencies: BatchDeletionsDependencies) {}

  /** Deletes the keys with these binary strings, which are in order. Ignores missing ones. */
  deleteKeys(names: readonly string[], deletion: Deletion): void {
    if (!this.#deleteFew(names, deletion))
      for (let from = 0; from < names.length; from += LOOKUPS_MAX)
        this.#deleteMany(names.slice(from, from + LOOKUPS_MAX), [], deletion);
    this.dependencies.entries.removed.finish(deletion.main);
  }

  /** Deletes the keys by entries of their own. @returns False if they are too many; then nothing is deleted. */
  #deleteFew(names: readonly string[], deletion: Deletion): boolean {
    if (names.length > this.#ordinaryDeletions) return false;
    this.#deletedKeys += names.length;
    const keys = names.map((name) => keyOfName(name, ROWS));
    this.dependencies.entries.forEachOf(keys, deletion.entry);
    return true;
  }

  /** How many more keys are deleted by entries of their own. */
  get #ordinaryDeletions(): number {
    const { early } = this.dependencies;
    if (early === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(early.afterKeys - this.#deletedKeys, 0);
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
    let next = this.#deleteFirst(from, to, deletion);
    while (next !== undefined && !mustPause()) {
      const isChanged = entries.removed.overlaps(next, to) || changes.hasChangeIn(next, to);
      const scan = { from: next, to, sharedBytes: 0, keysOnly: false, rowsMax: LOOKUPS_MAX };
      const { names, values, isLast } = readNamed<MvccColumn>(isChanged ? overlay : base, "latest", scan);
      if (!isChanged) changes.cost.rows += names.length;
      if (!this.#deleteFew(names, deletion)) this.#deleteMany(names, values, deletion);
      next = isLast ? undefined : successorOf(keyOfName(names.at(-1)!, SCRATCH_USER_KEY));
    }
    entries.removed.finish(deletion.main);
    return next;
  }

  /** Deletes the first keys of a range by entries of their own. @returns Where the rest begins, if there is one. */
  #deleteFirst(from: Uint8Array, to: Uint8Array | undefined, deletion: Deletion): Uint8Array | undefined {
    let left = Math.min(this.#ordinaryDeletions, FIRST_ROWS);
    if (left === 0) return from;
    using rows = this.dependencies.overlay.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next(), left -= 1) {
      if (left === 0) return row.key;
      this.#deletedKeys += 1;
      deletion.entry(this.dependencies.entries.ofScanned(row));
    }
    return undefined;
  }

  /**
   * Deletes one or more keys, and writes the rows of those that have no entry at once.
   *
   * @param scanned The rows of the keys, or none.
   */
  #deleteMany(names: readonly string[], scanned: readonly Uint8Array[], deletion: Deletion): void {
    const { base, entries } = this.dependencies;
    const first = keyOfName(names[0]!, ROWS);
    const last = keyOfName(names.at(-1)!, ROWS);
    const mayBeRemoved = entries.removed.overlaps(first, successorOf(last));
    const missing: Uint8Array[] = [];
    const found: (LatestEntry | Uint8Array | undefined)[] = [];
    for (let at = 0; at < names.length; at += 1) {
      const name = names[at]!;
      const known = mayBeRemoved ? entries.known(name, keyOfName(name, ROWS)) : entries.named(name);
      const row = known ?? scanned[at];
      if (row === undefined) missing.push(keyOfName(name, ROWS));
      found.push(row);
    }
    const rows = missing.length === 0 ? [] : base.getMany("latest", missing);
    for (let at = 0, next = 0; at < names.length; at += 1) {
      const row = found[at] ?? rows[next++];
      if (row instanceof LatestEntry) deletion.entry(row);
      else if (row !== undefined) this.#deleteStored(names[at]!, row, deletion);
    }
    this.#deletedKeys += names.length;
  }

  #deleteStored(name: string, row: Uint8Array, { main, stored }: Deletion): void {
    const { entries, changes, early } = this.dependencies;
    const key = keyOfName(name, SCRATCH_USER_KEY);
    changes.deleteEarly(key, row, main, early!.batch);
    entries.removed.add(name, liveBytesOf(key, row));
    stored(key, row);
  }
}
