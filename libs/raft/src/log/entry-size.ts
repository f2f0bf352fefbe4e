import type { Entry } from "../types";

/**
 * The size of an entry without its data: the object in memory, the header in a message. So even empty entries
 * count.
 */
const ENTRY_OVERHEAD_BYTES = 48;

/** The size of an entry as all limits in bytes count it. */
export function entrySize(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

/**
 * Counts how many of `entries`, from position `start` and before `end`, fit into `bytesMax`. The first always
 * does.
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
