/**
 * Serves several key ranges as one watcher.
 *
 * Separate watchers catch up independently, so the events of two ranges would come in any order. The
 * subscriber can't sort them: it would have to keep any number of events of one range while it waits for the
 * other. So the server merges the watchers into one, which reads all ranges from the same revision.
 *
 * The subscriber sends a create command for each range, and marks all but the last with `mergeWithNext`.
 */
import type { WatchCommand } from "./types";

export type CreateCommand = Extract<WatchCommand, { kind: "create" }>;

/**
 * True if the watcher that `command` creates is merged with the watcher of the following command. A merged
 * watcher has one start revision and one event filter. So two commands that differ in either stay separate,
 * even with `mergeWithNext`.
 */
export function mergesWith(command: CreateCommand, followingCommand: WatchCommand | undefined): boolean {
  const { spec, next: startRevision, nextSub: startSubRevision = 0, seen: seenRevision } = command;
  if (spec.mergeWithNext !== true || followingCommand?.kind !== "create") return false;
  const { prevKv, noPut, noDelete } = followingCommand.spec;
  if (spec.prevKv !== prevKv || spec.noPut !== noPut || spec.noDelete !== noDelete) return false;
  return (
    startRevision === followingCommand.next &&
    startSubRevision === (followingCommand.nextSub ?? 0) &&
    seenRevision === followingCommand.seen
  );
}
