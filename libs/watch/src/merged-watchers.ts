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
 * True if the watcher that `command` creates is merged with the watcher of the following command. A merged
 * watcher has one position and one filter. So two commands that differ in position or filter stay separate,
 * even with `mergeWithNext`.
 */
export function mergesWith(command: CreateCommand, followingCommand: WatchCommand | undefined): boolean {
  const { spec, next, nextSub = 0, seen } = command;
  if (spec.mergeWithNext !== true || followingCommand?.kind !== "create") return false;
  const { prevKv, noPut, noDelete } = followingCommand.spec;
  if (spec.prevKv !== prevKv || spec.noPut !== noPut || spec.noDelete !== noDelete) return false;
  return (
    next === followingCommand.next &&
    nextSub === (followingCommand.nextSub ?? 0) &&
    seen === followingCommand.seen
  );
}
