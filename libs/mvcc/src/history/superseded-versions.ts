import { binaryString } from "@quorate/base";
import { eventRowKey } from "../rows/event-row";
import {
  historyBytesOf,
  historyKey,
  isReferringHistory,
  modOfHistoryKey,
  supersedingOf,
} from "../rows/history-row";
import { REFERENCE_BYTES, referenceOf } from "../rows/latest-row";
import type { Event, ValuePlace } from "../model/types";
import type { MvccColumn, ReadView } from "../model/view";
import { endRowKey, END_ROW_BYTES } from "../migrations/separate-values";

/** Rows that one call looks up, and their bytes as the events tell them. A row may hold its value. */
const LOOKUPS_MAX = 256;
const LOOKUP_BYTES_MAX = 1 << 20;

/** The rows of a superseded version. */
export interface SupersededRows {
  readonly rows: readonly (readonly [column: MvccColumn, key: Uint8Array])[];
  /** Bytes of the rows, keys and values. */
  readonly bytes: number;
  /** Bytes that had to be read to find them. */
  readonly readBytes: number;
}

const NO_ROWS: SupersededRows = { rows: [], bytes: 0, readBytes: 0 };

/**
 * Finds the rows of the versions that events superseded, for compaction. For most events, the keys and sizes of these rows follow from the
 * event itself. For the others the row in `history` must be read, and many such rows are read with one call.
 */
export class SupersededVersions {
  /** Versions that have been looked up, by key in `history`. */
  readonly #found = new Map<string, SupersededRows>();
  /** Versions that were returned. */
  readonly #taken = new Set<string>();

  /** @param inlineBytesMax Values up to this length are always in the row. */
  constructor(
    private readonly view: ReadView,
    private readonly inlineBytesMax: number,
  ) {}

  /**
   * Returns the rows of the version that `events[at]` superseded. They are returned once, and never again.
   *
   * @param events Later ones are looked up in advance.
   * @param value Where the superseded value is, if the row of the event tells it.
   */
  take(events: readonly Event[], at: number, value: ValuePlace | undefined): SupersededRows {
    const event = events[at]!;
    const key = keyOf(event);
    const name = binaryString(key);
    // A key that changes twice in one revision supersedes the same version twice.
    if (this.#taken.has(name)) return NO_ROWS;
    this.#taken.add(name);
    if (value !== undefined || !this.#needsLookup(event)) return toldRows(event, key, value);
    if (!this.#found.has(name)) this.#lookUp(events, at);
    const found = this.#found.get(name)!;
    this.#found.delete(name);
    return found;
  }

  /** The second change of a key within a revision doesn't tell the size. */
  #needsLookup({ kv, supersededRevision, historyBytes }: Event): boolean {
    if (supersededRevision === 0) return false;
    return historyBytes === 0 || historyBytes > historyBytesOf(kv.key, this.inlineBytesMax);
  }

  #lookUp(events: readonly Event[], from: number): void {
    const keys: Uint8Array[] = [];
    let bytes = 0;
    for (
      let at = from;
      at < events.length && keys.length < LOOKUPS_MAX && bytes < LOOKUP_BYTES_MAX;
      at += 1
    ) {
      const event = events[at]!;
      if (!this.#needsLookup(event)) continue;
      keys.push(keyOf(event));
      bytes += event.historyBytes;
    }
    const rows = this.view.getMany("history", keys);
    for (const [at, key] of keys.entries()) this.#found.set(binaryString(key), rowsOf(key, rows[at]));
  }
}

function keyOf({ kv, supersededRevision }: Event): Uint8Array {
  return historyKey(kv.key, supersededRevision);
}

/** The rows of a superseded version, as its event tells them. */
function toldRows(
  { kv, supersededRevision, historyBytes }: Event,
  key: Uint8Array,
  value: ValuePlace | undefined,
): SupersededRows {
  if (value === undefined || value.rowBytes === 0)
    return { rows: [["history", key]], bytes: historyBytes, readBytes: 0 };
  const { sub, rowBytes } = value;
  const rows = [["history", key] as const, ["event", eventRowKey(supersededRevision, sub)] as const];
  return { rows, bytes: historyBytesOf(kv.key, REFERENCE_BYTES) + rowBytes, readBytes: 0 };
}

/** @param row `undefined` if an earlier step has deleted the version. */
function rowsOf(key: Uint8Array, row: Uint8Array | undefined): SupersededRows {
  if (row === undefined) return NO_ROWS;
  const readBytes = row.length;
  const bytes = key.length + row.length;
  if (isReferringHistory(row)) {
    const { sub, rowBytes } = referenceOf(row);
    const eventKey = eventRowKey(modOfHistoryKey(key), sub);
    const rows = [["history", key] as const, ["event", eventKey] as const];
    return { rows, bytes: bytes + rowBytes, readBytes };
  }
  if (supersedingOf(row) !== 0) return { rows: [["history", key]], bytes, readBytes };
  const end = endRowKey(key);
  const rows = [["history", key] as const, ["history", end] as const];
  return { rows, bytes: bytes + end.length + END_ROW_BYTES, readBytes };
}
