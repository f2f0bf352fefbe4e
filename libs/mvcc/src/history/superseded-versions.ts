import { binaryString } from "@quorate/base";
import { eventRowKey } from "../rows/event-row";
import {
  historyRowBytes,
  historyKey,
  historyHasValueReference,
  modRevisionOfHistoryKey,
  readSupersedingRevision,
} from "../rows/history-row";
import { REFERENCE_BYTES, readValueReference } from "../rows/latest-row";
import type { Event, ValueLocation } from "../model/types";
import type { MvccColumn, ReadView } from "../model/view";
import { endRowKey, END_ROW_BYTES } from "../migrations/separate-values";

/**
 * The maximum number of rows in one batched lookup. `LOOKUP_BYTES_MAX` limits their total size, as estimated
 * from the events, because a row may contain its value.
 */
const LOOKUP_ROWS_MAX = 256;
const LOOKUP_BYTES_MAX = 1 << 20;

/** The rows that compaction must delete for one superseded version of a key. */
export interface SupersededRows {
  readonly rows: readonly (readonly [column: MvccColumn, key: Uint8Array])[];
  /** The total size of the rows' keys and values. */
  readonly bytes: number;
  /** The number of bytes that had to be read to find these rows. */
  readonly readBytes: number;
}

const NO_ROWS: SupersededRows = { rows: [], bytes: 0, readBytes: 0 };

/**
 * Finds the rows of the versions that events superseded, for compaction. For most events, the keys and sizes
 * of these rows follow from the event itself. For the others the row in `history` must be read, and many such
 * rows are read with one call.
 */
export class SupersededVersions {
  /** Versions that have been looked up, by key in `history`. */
  readonly #prefetchedVersions = new Map<string, SupersededRows>();
  /** The `history` keys of the versions that `take` has already returned. */
  readonly #returnedHistoryKeys = new Set<string>();

  /** @param inlineBytesMax Values up to this length are always in the row. */
  constructor(
    private readonly view: ReadView,
    private readonly inlineBytesMax: number,
  ) {}

  /**
   * Returns the rows of the version that `events[index]` superseded. Each version's rows are returned only
   * once.
   *
   * @param events The events of one row. The versions of later events are looked up in advance.
   * @param valueLocation The location of the superseded value, if the event's row records it.
   */
  take(events: readonly Event[], index: number, valueLocation: ValueLocation | undefined): SupersededRows {
    const event = events[index]!;
    const key = supersededHistoryKey(event);
    const keyString = binaryString(key);
    // A key that changes twice in one revision supersedes the same version twice.
    if (this.#returnedHistoryKeys.has(keyString)) return NO_ROWS;
    this.#returnedHistoryKeys.add(keyString);
    if (valueLocation !== undefined || !this.#needsLookup(event))
      return rowsFromEvent(event, key, valueLocation);
    if (!this.#prefetchedVersions.has(keyString)) this.#prefetchVersions(events, index);
    const rows = this.#prefetchedVersions.get(keyString)!;
    this.#prefetchedVersions.delete(keyString);
    return rows;
  }

  /**
   * Returns true if the superseded version's row must be read: either its value may be large and stored
   * elsewhere, or the event lacks the row's size. The size is missing for the second change of a key within
   * one revision.
   */
  #needsLookup({ kv, supersededRevision, historyBytes }: Event): boolean {
    if (supersededRevision === 0) return false;
    return historyBytes === 0 || historyBytes > historyRowBytes(kv.key, this.inlineBytesMax);
  }

  #prefetchVersions(events: readonly Event[], startIndex: number): void {
    const keys: Uint8Array[] = [];
    let estimatedBytes = 0;
    for (
      let index = startIndex;
      index < events.length && keys.length < LOOKUP_ROWS_MAX && estimatedBytes < LOOKUP_BYTES_MAX;
      index += 1
    ) {
      const event = events[index]!;
      if (!this.#needsLookup(event)) continue;
      keys.push(supersededHistoryKey(event));
      estimatedBytes += event.historyBytes;
    }
    const rows = this.view.getMany("history", keys);
    for (const [index, key] of keys.entries())
      this.#prefetchedVersions.set(binaryString(key), rowsFromHistory(key, rows[index]));
  }
}

function supersededHistoryKey({ kv, supersededRevision }: Event): Uint8Array {
  return historyKey(kv.key, supersededRevision);
}

/** Derives the rows of a superseded version from its event, without a lookup. */
function rowsFromEvent(
  { kv, supersededRevision, historyBytes }: Event,
  key: Uint8Array,
  valueLocation: ValueLocation | undefined,
): SupersededRows {
  if (valueLocation === undefined || valueLocation.rowBytes === 0)
    return { rows: [["history", key]], bytes: historyBytes, readBytes: 0 };
  const { sub, rowBytes } = valueLocation;
  const rows = [["history", key] as const, ["event", eventRowKey(supersededRevision, sub)] as const];
  return { rows, bytes: historyRowBytes(kv.key, REFERENCE_BYTES) + rowBytes, readBytes: 0 };
}

/**
 * Derives the rows of a superseded version from its row of `history`.
 *
 * @param row `undefined` if an earlier step has deleted the version.
 */
function rowsFromHistory(key: Uint8Array, row: Uint8Array | undefined): SupersededRows {
  if (row === undefined) return NO_ROWS;
  const readBytes = row.length;
  const bytes = key.length + row.length;
  if (historyHasValueReference(row)) {
    const { sub, rowBytes } = readValueReference(row);
    const eventKey = eventRowKey(modRevisionOfHistoryKey(key), sub);
    const rows = [["history", key] as const, ["event", eventKey] as const];
    return { rows, bytes: bytes + rowBytes, readBytes };
  }
  if (readSupersedingRevision(row) !== 0) return { rows: [["history", key]], bytes, readBytes };
  const endKey = endRowKey(key);
  const rows = [["history", key] as const, ["history", endKey] as const];
  return { rows, bytes: bytes + endKey.length + END_ROW_BYTES, readBytes };
}
