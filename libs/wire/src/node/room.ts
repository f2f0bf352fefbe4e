/** The space that is left in the store. A leader tells it to gateways if it compacts in the mode "space". */
export interface Room {
  /** The figures include the writes up to this revision. */
  readonly revision: number;
  readonly quotaBytes: number;
  readonly freeBytes: number;
  /** About what a compaction of everything would free. */
  readonly historyBytes: number;
  /** Younger history is not compacted. */
  readonly keptMs: number;
  /** The time until enough history is old enough for a compaction. */
  readonly waitMs: number;
}

const HISTORY_PART_MIN = 0.05;

const RESERVE_PART = 0.15;

/** The space that is kept for those who write little. Gateways guard all of it, and the leader its second half. */
export function reserveBytesOf({
  historyBytes,
  freeBytes,
}: Pick<Room, "historyBytes" | "freeBytes">): number {
  return RESERVE_PART * (historyBytes + freeBytes);
}

/** False if the current keys fill the store. Waiting doesn't help then, so the alarm NOSPACE is the right answer. */
export function isHistoryToBlame(historyBytes: number, quotaBytes: number): boolean {
  return historyBytes >= HISTORY_PART_MIN * quotaBytes;
}
