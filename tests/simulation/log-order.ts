import type { EntryId } from "@quorate/raft";

/**
 * True if a log that ends with `end` is at least as up-to-date as one that ends with `other`. Doesn't use the
 * core's own function, because that is being tested.
 */
export function isAtLeast(end: EntryId, other: EntryId): boolean {
  return end.term === other.term ? end.index >= other.index : end.term > other.term;
}
