// The first builds that took over from etcd left no marker in its subdirectory `member`. These two rules
// classify the data directories that they left.
import { compareLogEnds, type LogEnd } from "@quorate/lineage";

/**
 * Whether `member` is missing because its operator has chosen the data of Quorate. Those builds said to
 * rename it, after etcd had run again. The renamed directory then has a longer log than the takeover saw.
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
 * Whether such a build has ignored a replaced `member`, and has gone on with the former data. Using the
 * replacement after an upgrade would drop all writes since.
 */
export function hasIgnoredReplacement(
  directory: { readonly memberDirAddedAt: number; readonly storedIdentity: object | undefined },
  takeover: { readonly hasOriginalTimes: boolean; readonly lastRanAt: number },
): boolean {
  // `quorate restore` of a whole directory brings `member.json`, too.
  return (
    takeover.hasOriginalTimes &&
    takeover.lastRanAt > directory.memberDirAddedAt &&
    directory.storedIdentity === undefined
  );
}
