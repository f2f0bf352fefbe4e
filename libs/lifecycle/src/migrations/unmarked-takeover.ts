// The first builds that took over from etcd left no mark in its directory `member`. These two rules judge the directories that they have left.
import { compareLogEnds, type LogEnd } from "@quorate/lineage";

/**
 * Whether `member` is missing because its operator has chosen the data of Quorate. Those builds said to rename it, after etcd had run again.
 * The renamed directory then has a longer log than the takeover saw.
 */
export function isRenamedOnAdvice(own: {
  readonly taken: LogEnd | undefined;
  readonly markedLogs: readonly LogEnd[];
}): boolean {
  const { taken, markedLogs } = own;
  return taken !== undefined && markedLogs.some((last) => compareLogEnds(last, taken) > 0);
}

/**
 * Whether such a build has ignored a replaced `member`, and has gone on with the former data. Using the replacement after an upgrade would
 * drop all writes since.
 */
export function hasIgnoredReplacement(
  folder: { readonly arrivedAt: number; readonly stored: object | undefined },
  own: { readonly hasTrueTimes: boolean; readonly ranAt: number },
): boolean {
  // `quorate restore` of a whole directory brings `member.json`, too.
  return own.hasTrueTimes && own.ranAt > folder.arrivedAt && folder.stored === undefined;
}
