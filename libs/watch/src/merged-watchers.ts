/**
 * Serves several ranges as one watcher.
 *
 * Watchers catch up independently, so the events of two ranges would come in any order. The subscriber can't
 * sort them: it would have to keep any number of events of one range while it waits for the other. So the hub
 * merges the watchers into one, with one position.
 *
 * The subscriber sends a create command for each range, and marks all but the last with `mergeWithNext`.
 */
import type { WatchCommand } from "./types";

export type CreateCommand = Extract<WatchCommand, { kind: "create" }>;

/**
 * Whether `command` is merged with the command that follows it. One watcher has one position and one filter,
 * so commands that differ in these stay separate, even with `mergeWithNext`.
 */
export function mergesWith(command: CreateCommand, following: WatchCommand | undefined): boolean {
  const { spec, next, nextSub = 0, seen } = command;
  if (spec.mergeWithNext !== true || following?.kind !== "create") return false;
  const { prevKv, noPut, noDelete } = following.spec;
  if (spec.prevKv !== prevKv || spec.noPut !== noPut || spec.noDelete !== noDelete) return false;
  return next === following.next && nextSub === (following.nextSub ?? 0) && seen === following.seen;
}
