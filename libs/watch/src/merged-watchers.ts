/**
 * Serves several ranges as one watcher.
 *
 * Watchers catch up independently, so the events of two ranges would come in any order. The subscriber can't sort them: it would have to
 * keep any number of events of one range while it waits for the other. So the hub merges the watchers into one, with one position.
 *
 * The subscriber sends a create command for each range, and marks all but the last with `mergeWithNext`.
 */
import { compareBytes } from "@quorate/base";
import { isSingleKey, rangeContains, upperEndOf, type KeyRange } from "@quorate/mvcc";
import type { WatchCommand } from "./types";

export type CreateCommand = Extract<WatchCommand, { kind: "create" }>;

/** One watcher has one position and one filter. So commands that differ in them stay apart, whatever their mark says. */
export function mergesWith(command: CreateCommand, following: WatchCommand | undefined): boolean {
  const { spec, next, nextSub = 0, seen } = command;
  if (spec.mergeWithNext !== true || following?.kind !== "create") return false;
  const { prevKv, noPut, noDelete } = following.spec;
  if (spec.prevKv !== prevKv || spec.noPut !== noPut || spec.noDelete !== noDelete) return false;
  return next === following.next && nextSub === (following.nextSub ?? 0) && seen === following.seen;
}

/** Returns ranges with the same keys that don't overlap. Overlaps would repeat events within one item, whose size no window limits. */
export function withoutOverlaps(ranges: readonly KeyRange[]): readonly KeyRange[] {
  if (ranges.length === 1) return ranges;
  const disjoint: KeyRange[] = [];
  for (const range of [...ranges].sort((a, b) => compareBytes(a.key, b.key))) {
    const last = disjoint.at(-1);
    if (last === undefined || !rangeContains(last, range.key)) disjoint.push(range);
    else if (endsLater(range, last)) disjoint[disjoint.length - 1] = { ...range, key: last.key };
  }
  return disjoint;
}

/** @param range Starts within `other`. */
function endsLater(range: KeyRange, other: KeyRange): boolean {
  if (isSingleKey(range)) return false;
  const end = upperEndOf(range);
  if (end === undefined) return true;
  return compareBytes(end, range.key) > 0 && !rangeContains(other, end);
}
