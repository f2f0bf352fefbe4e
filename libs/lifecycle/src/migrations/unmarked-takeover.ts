// The first builds that took over from etcd left no marker in its subdirectory `member`. These two rules
// classify the data directories that they left.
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
 * Whether an early build, which wrote no takeover marker, has ignored a replaced `member` directory and kept
 * running with the former data. Switching to the replacement after an upgrade would drop all writes since
 * then.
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
