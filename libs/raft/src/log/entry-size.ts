import type { Entry } from "../types";

/**
 * The bytes that an entry costs apart from its data: the object in memory, or the header in a message. With
 * this overhead, even empty entries count towards size limits.
 */
const ENTRY_OVERHEAD_BYTES = 48;

/** Returns the size of an entry, as it counts towards every byte limit. */
export function entrySize(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

/**
 * Counts how many entries between the positions `start` (inclusive) and `end` (exclusive) fit into
 * `bytesMax`. The first entry always counts, even if it is larger.
 */
export function countEntriesThatFit(
  entries: readonly Entry[],
  start: number,
  end: number,
  bytesMax: number,
): number {
  let bytes = 0;
  for (let position = start; position < end; position += 1) {
    bytes += entrySize(entries[position]!);
    if (bytes > bytesMax && position > start) return position - start;
  }
  return end - start;
}
