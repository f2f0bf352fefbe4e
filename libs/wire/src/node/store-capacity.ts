/**
 * The free space in the store. The leader reports it to the gateways if the auto-compaction mode is "space".
 */
export interface StoreCapacity {
  /** The figures include the writes up to this revision. */
  readonly revision: number;
  readonly quotaBytes: number;
  readonly freeBytes: number;
  /** An estimate of the bytes that a compaction of all history would free. */
  readonly historyBytes: number;
  /** The minimum retention of history, in milliseconds. Younger history is not compacted. */
  readonly keptMs: number;
  /** The time until enough history has passed the minimum retention for a compaction to run. */
  readonly waitMs: number;
}

const USEFUL_COMPACTION_HISTORY_FRACTION_MIN = 0.05;

const RESERVED_SPACE_FRACTION = 0.15;

/**
 * Returns the store space that is reserved for clients that write little. Gateways refuse heavy writers as
 * soon as the free space has shrunk to this reserve. The leader refuses writes only once half of the reserve
 * is used up.
 */
export function reservedStoreBytes({
  historyBytes,
  freeBytes,
}: Pick<StoreCapacity, "historyBytes" | "freeBytes">): number {
  return RESERVED_SPACE_FRACTION * (historyBytes + freeBytes);
}

/**
 * True if old revisions take up a significant share of the storage quota, so that a compaction would free
 * space. Otherwise the current keys fill the store, waiting for a compaction is useless, and the NOSPACE
 * alarm should be raised.
 */
export function wouldCompactionHelp(historyBytes: number, quotaBytes: number): boolean {
  return historyBytes >= USEFUL_COMPACTION_HISTORY_FRACTION_MIN * quotaBytes;
}
