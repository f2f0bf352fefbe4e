import { binaryString } from "@quorate/base";
import { PrefetchedEntries } from "./prefetched-entries";
import { keyFromBinaryString } from "../rows/named-rows";
import { RemovedKeys } from "../changes/removed-keys";
import type { Revision } from "../model/types";
import type { ReadView, Row } from "../model/view";
import type { BatchChanges } from "./batch-changes";
import { BATCH_ARENA } from "./batch-memory";
import { LatestEntry } from "./latest-entry";

/** How many rows one engine call looks up. More would save little time and need more memory at once. */
export const LOOKUPS_MAX = 1000;

const NOTHING_PREFETCHED = new PrefetchedEntries<LatestEntry>([], []);

/** The keys that one apply batch has read or changed. Each is loaded once, and with others if possible. */
export class BatchEntries {
  readonly #entries = new Map<string, LatestEntry>();
  #prefetched = NOTHING_PREFETCHED;
  #removed = new RemovedKeys();

  constructor(
    private readonly base: ReadView,
    private readonly changes: BatchChanges,
  ) {}

  /** The keys that were deleted in bulk, and have no entry. */
  get removed(): RemovedKeys {
    return this.#removed;
  }

  /**
   * Returns the entry of a key, given as a binary string, if it has one. Keys in `removed` are not
   * materialized.
   */
  peek(name: string): LatestEntry | undefined {
    return this.#entries.get(name);
  }

  /**
   * Loads the keys that the next commands look up, in about the same order. The keys are kept, not copied.
   */
  prefetch(keys: readonly Uint8Array[]): void {
    this.#prefetched = new PrefetchedEntries(keys, this.#loadAll(keys));
  }

  /** Calls `visit` for each of `keys`, in their order. The keys are kept, not copied. */
  forEachEntry(keys: readonly Uint8Array[], visit: (entry: LatestEntry) => void): void {
    for (let from = 0; from < keys.length; from += LOOKUPS_MAX)
      for (const entry of this.load(keys.slice(from, from + LOOKUPS_MAX))) visit(entry);
  }

  #loadAll(keys: readonly Uint8Array[]): readonly LatestEntry[] {
    if (keys.length <= LOOKUPS_MAX) return this.load(keys);
    const entries: LatestEntry[] = [];
    this.forEachEntry(keys, (entry) => entries.push(entry));
    return entries;
  }

  /** Loads missing rows with one call. */
  load(keys: readonly Uint8Array[]): readonly LatestEntry[] {
    const missing: LatestEntry[] = [];
    const entries = keys.map((key) => {
      const name = binaryString(key);
      const existing = this.findTouched(name, key);
      if (existing !== undefined) return existing;
      const entry = new LatestEntry(key, undefined);
      missing.push(entry);
      this.#entries.set(name, entry);
      return entry;
    });
    if (missing.length === 0) return entries;
    const rows = this.base.getMany(
      "latest",
      missing.map(({ key }) => key),
    );
    for (const [index, entry] of missing.entries()) entry.setStoredRow(this.#copyRow(rows[index]));
    return entries;
  }

  /** The entry of `key`. Loads its row if needed. */
  getOrLoad(key: Uint8Array): LatestEntry {
    const prefetched = this.#prefetched.find(key);
    if (prefetched !== undefined) return prefetched;
    const name = binaryString(key);
    const existing = this.findTouched(name, key);
    if (existing !== undefined) return existing;
    const entry = new LatestEntry(key, this.#copyRow(this.base.get("latest", key)));
    this.#entries.set(name, entry);
    return entry;
  }

  /**
   * Takes over a key that an earlier step has written, so that its second change within the revision
   * supersedes the same version.
   */
  carryOver({ key, row, changedIn, supersededRevision }: LatestEntry): void {
    const entry = new LatestEntry(key, row);
    entry.changedIn = changedIn;
    entry.supersededRevision = supersededRevision;
    this.#entries.set(binaryString(key), entry);
  }

  /**
   * Returns the entry of a key that the batch has touched. A key that was deleted in bulk gets its entry now.
   */
  findTouched(name: string, key: Uint8Array): LatestEntry | undefined {
    const existing = this.#entries.get(name);
    if (existing !== undefined) return existing;
    const main = this.#removed.markMaterialized(key);
    return main === undefined ? undefined : this.#materializeEntry(key, this.base.get("latest", key)!, main);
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
    if (!this.#removed.overlaps(from, to)) return;
    const { spans } = this.#removed;
    this.#removed = new RemovedKeys();
    for (const { names, main } of spans) {
      for (let start = 0; start < names.length; start += LOOKUPS_MAX) {
        const keys = names
          .slice(start, start + LOOKUPS_MAX)
          .map((name) => keyFromBinaryString(name, BATCH_ARENA));
        const rows = this.base.getMany("latest", keys);
        for (const [index, key] of keys.entries()) this.#materializeEntry(key, rows[index]!, main);
      }
    }
  }

  /** The entry of a row that a scan has returned, which saves a second lookup. */
  getOrCreateFromRow({ key, value }: Row): LatestEntry {
    const name = binaryString(key);
    const existing = this.#entries.get(name);
    if (existing !== undefined) return existing;
    const entry = new LatestEntry(BATCH_ARENA.copy(key), value);
    this.#entries.set(name, entry);
    return entry;
  }

  /** Copies the row: the engine reuses its memory at the next call. */
  #copyRow(row: Uint8Array | undefined): Uint8Array | undefined {
    return row === undefined ? undefined : BATCH_ARENA.copy(row);
  }
}
