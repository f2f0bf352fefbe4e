/**
 * The space that is left in the store. A leader reports it to gateways if it compacts in the mode "space".
 */
export interface StoreCapacity {
  /** The figures include the writes up to this revision. */
  readonly revision: number;
  readonly quotaBytes: number;
  readonly freeBytes: number;
  /** An estimate of the bytes that a compaction of all history would free. */
  readonly historyBytes: number;
  /** The minimum retention: younger history is not compacted. */
  readonly keptMs: number;
  /** The time until enough history is old enough for a compaction. */
  readonly waitMs: number;
}

const HISTORY_FRACTION_MIN = 0.05;

const RESERVED_FRACTION = 0.15;

/**
 * Returns the space that is reserved for clients that write little. Gateways protect all of it, and the
 * leader its second half.
 */
export function reservedStoreBytes({
  historyBytes,
  freeBytes,
}: Pick<StoreCapacity, "historyBytes" | "freeBytes">): number {
  return RESERVED_FRACTION * (historyBytes + freeBytes);
}

/**
 * True if history takes a notable part of the quota. Otherwise the current keys fill the store. Waiting for a
 * compaction doesn't help then, so the alarm NOSPACE is the right reaction.
 */
export function wouldCompactionHelp(historyBytes: number, quotaBytes: number): boolean {
  return historyBytes >= HISTORY_FRACTION_MIN * quotaBytes;
}
