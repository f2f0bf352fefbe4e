import { binaryString } from "@quorate/base";
import { PrefetchedEntries } from "./prefetched-entries";
import { keyFromBinaryString } from "../rows/named-rows";
import { RemovedKeys } from "../changes/removed-keys";
import type { Revision } from "../model/types";
import type { ReadView, Row } from "../model/view";
import type { BatchChanges } from "./batch-changes";
import { BATCH_ARENA } from "./batch-memory";
import { LatestEntry } from "./latest-entry";

/**
 * The maximum number of rows that one call to the storage engine looks up. A larger batch would save little
 * time, and need more memory at once.
 */
export const LOOKUPS_MAX = 1000;

const NOTHING_PREFETCHED = new PrefetchedEntries<LatestEntry>([], []);

/**
 * The in-memory entries of the keys that one apply batch has read or changed. Each key is loaded from the
 * store only once, in a batched lookup if possible.
 */
export class BatchEntries {
  readonly #entries = new Map<string, LatestEntry>();
  #prefetched = NOTHING_PREFETCHED;
  #bulkDeletedKeys = new RemovedKeys();

  constructor(
    private readonly base: ReadView,
    private readonly changes: BatchChanges,
  ) {}

  /** The keys that the apply batch has deleted in bulk. These keys have no `LatestEntry` object. */
  get removed(): RemovedKeys {
    return this.#bulkDeletedKeys;
  }

  /**
   * Returns the in-memory entry of a key, given as a binary string, if there is one. Unlike `findTouched`,
   * this creates no entry for a key that was deleted in bulk.
   */
  peek(keyString: string): LatestEntry | undefined {
    return this.#entries.get(keyString);
  }

  /**
   * Loads the keys that the next commands will look up. Pass them in about the order of the lookups. The key
   * arrays are retained without a copy.
   */
  prefetch(keys: readonly Uint8Array[]): void {
    this.#prefetched = new PrefetchedEntries(keys, this.#loadAll(keys));
  }

  /**
   * Calls `visit` with the in-memory entry of each key, in the order of `keys`. The key arrays are retained
   * without a copy.
   */
  forEachEntry(keys: readonly Uint8Array[], visit: (entry: LatestEntry) => void): void {
    for (let startIndex = 0; startIndex < keys.length; startIndex += LOOKUPS_MAX)
      for (const entry of this.load(keys.slice(startIndex, startIndex + LOOKUPS_MAX))) visit(entry);
  }

  #loadAll(keys: readonly Uint8Array[]): readonly LatestEntry[] {
    if (keys.length <= LOOKUPS_MAX) return this.load(keys);
    const entries: LatestEntry[] = [];
    this.forEachEntry(keys, (entry) => entries.push(entry));
    return entries;
  }

  /**
   * Returns the in-memory entries of the keys. Rows that aren't loaded yet are read with one batched lookup.
   */
  load(keys: readonly Uint8Array[]): readonly LatestEntry[] {
    const unloadedEntries: LatestEntry[] = [];
    const entries = keys.map((key) => {
      const keyString = binaryString(key);
      const existing = this.findTouched(keyString, key);
      if (existing !== undefined) return existing;
      const entry = new LatestEntry(key, undefined);
      unloadedEntries.push(entry);
      this.#entries.set(keyString, entry);
      return entry;
    });
    if (unloadedEntries.length === 0) return entries;
    const rows = this.base.getMany(
      "latest",
      unloadedEntries.map(({ key }) => key),
    );
    for (const [index, entry] of unloadedEntries.entries()) entry.setStoredRow(this.#copyRow(rows[index]));
    return entries;
  }

  /** Returns the in-memory entry of `key`, and loads the key's row from the store if needed. */
  getOrLoad(key: Uint8Array): LatestEntry {
    const prefetched = this.#prefetched.find(key);
    if (prefetched !== undefined) return prefetched;
    const keyString = binaryString(key);
    const existing = this.findTouched(keyString, key);
    if (existing !== undefined) return existing;
    const entry = new LatestEntry(key, this.#copyRow(this.base.get("latest", key)));
    this.#entries.set(keyString, entry);
    return entry;
  }

  /**
   * Carries a key's in-memory state over from the previous write step. A log entry with many changes is
   * written in several steps, so one revision may change a key in two of them. Both changes must record the
   * same previous version: the one from before this revision. The copied fields remember that version.
   */
  carryOver({ key, row, changedAtRevision, supersededRevision }: LatestEntry): void {
    const entry = new LatestEntry(key, row);
    entry.changedAtRevision = changedAtRevision;
    entry.supersededRevision = supersededRevision;
    this.#entries.set(binaryString(key), entry);
  }

  /**
   * Returns the in-memory entry of a key that the apply batch has already read or changed. For a key that was
   * deleted in bulk, the entry is created now.
   */
  findTouched(keyString: string, key: Uint8Array): LatestEntry | undefined {
    const existing = this.#entries.get(keyString);
    if (existing !== undefined) return existing;
    const deleteRevision = this.#bulkDeletedKeys.markMaterialized(key);
    return deleteRevision === undefined
      ? undefined
      : this.#materializeEntry(key, this.base.get("latest", key)!, deleteRevision);
  }

  /** Creates the entry that a key would have if it had not been deleted in bulk. */
  #materializeEntry(key: Uint8Array, row: Uint8Array, main: Revision): LatestEntry {
    const entry = new LatestEntry(key, this.#copyRow(row));
    this.#entries.set(binaryString(key), entry);
    this.changes.materializeDeletion(entry, main);
    return entry;
  }

  /** Creates entries for all keys that were deleted in bulk, if the given range may contain any of them. */
  materializeBulkDeletions(from: Uint8Array, to: Uint8Array | undefined): void {
    if (!this.#bulkDeletedKeys.overlaps(from, to)) return;
    const { spans } = this.#bulkDeletedKeys;
    this.#bulkDeletedKeys = new RemovedKeys();
    for (const { names: keyStrings, main } of spans) {
      for (let start = 0; start < keyStrings.length; start += LOOKUPS_MAX) {
        const keys = keyStrings
          .slice(start, start + LOOKUPS_MAX)
          .map((keyString) => keyFromBinaryString(keyString, BATCH_ARENA));
        const rows = this.base.getMany("latest", keys);
        for (const [index, key] of keys.entries()) this.#materializeEntry(key, rows[index]!, main);
      }
    }
  }

  /**
   * Returns the in-memory entry for a row that a scan has returned. A new entry is built from that row, which
   * saves a second lookup.
   */
  getOrCreateFromRow({ key, value }: Row): LatestEntry {
    const keyString = binaryString(key);
    const existing = this.#entries.get(keyString);
    if (existing !== undefined) return existing;
    const entry = new LatestEntry(BATCH_ARENA.copy(key), value);
    this.#entries.set(keyString, entry);
    return entry;
  }

  /** Copies the row: the engine reuses its memory at the next call. */
  #copyRow(row: Uint8Array | undefined): Uint8Array | undefined {
    return row === undefined ? undefined : BATCH_ARENA.copy(row);
  }
}
