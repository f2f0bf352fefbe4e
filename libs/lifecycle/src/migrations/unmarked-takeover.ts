// Old releases took over etcd's data without leaving a marker in etcd's subdirectory `member`. The two
// functions in this file classify the data directories that those releases left.
import { compareLogEnds, type LogEnd } from "@quorate/lineage";

/**
 * Whether `member` is missing because the operator renamed it in order to keep Quorate's data. Early builds
 * advised that step when etcd had run again after a takeover. The renamed directory is recognized by its log,
 * which is longer than it was at the takeover.
 */
export function wasRenamedByOperator(takeover: {
  readonly logEndAtTakeover: LogEnd | undefined;
  readonly markedLogEnds: readonly LogEnd[];
}): boolean {
  const { logEndAtTakeover, markedLogEnds } = takeover;
  return (
    logEndAtTakeover !== undefined && markedLogEnds.some((last) => compareLogEnds(last, logEndAtTakeover) > 0)
  );
}

/**
 * Whether an old release has ignored that an operator replaced the `member` directory, and has kept running
 * with the former data. (Those releases wrote no takeover marker, so they couldn't notice.) Switching to the
 * replacement now would drop all writes made since it was put there.
 */
export function hasIgnoredReplacement(
  directory: { readonly memberDirAddedAt: number; readonly storedIdentity: object | undefined },
  takeover: { readonly hasOriginalTimes: boolean; readonly lastRanAt: number },
): boolean {
  // If `member.json` exists (`storedIdentity`), then `quorate restore` has replaced the whole data directory,
  // and that replacement must not be ignored.
  return (
    takeover.hasOriginalTimes &&
    takeover.lastRanAt > directory.memberDirAddedAt &&
    directory.storedIdentity === undefined
  );
}
