import type { EntryId } from "../types";

/**
 * True if a log that ends with `last` is at least as up-to-date as one that ends with `other` (thesis
 * §3.6.1): compares the term first, then the index.
 */
export function isAtLeastAsUpToDate(last: EntryId, other: EntryId): boolean {
  return last.term > other.term || (last.term === other.term && last.index >= other.index);
}
