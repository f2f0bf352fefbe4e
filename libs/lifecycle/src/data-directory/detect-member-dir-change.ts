import { compareLogEnds } from "@quorate/lineage";
import type { DataDirectoryState, TakeoverDirectory } from "./data-directory-state";
import { hasIgnoredReplacement, wasRenamedByOperator } from "../migrations";

/**
 * What has happened to the subdirectory `member` since the last start. As in etcd, that subdirectory decides
 * which data the member has.
 */
export type DirectoryVerdict =
  | { readonly kind: "unchanged" }
  /** The rest of the data directory is out of date, and is quarantined. */
  | { readonly kind: "outdated"; readonly change: DirectoryChange }
  /** `member` was replaced, but the member has gone on with the former data since. */
  | { readonly kind: "ignored" }
  | { readonly kind: "refused"; readonly problem: DirectoryProblem };

export type DirectoryChange = "removed" | "replaced" | "etcd-ran-again";

/** Why a data directory can't be used until an operator has put it in order. */
export type DirectoryProblem =
  | { readonly kind: "half-restored"; readonly directory: string }
  /** `member/member` exists. */
  | { readonly kind: "nested" }
  | { readonly kind: "replaced-by-other-files" }
  /** Files of a restore lie among the former data. */
  | { readonly kind: "mixed" }
  /** The takeover is unfinished, and etcd's files are gone. */
  | { readonly kind: "etcd-data-gone" }
  /** The takeover is unfinished, other members rely on this one's vote in it, and etcd has run again. */
  | { readonly kind: "etcd-ran-during-takeover" }
  /** etcd and Quorate each have writes that the other lacks. The times are those of their last runs. */
  | { readonly kind: "diverged"; readonly etcdRanAt: number; readonly quorateRanAt: number };

export interface DirectoryFlags {
  readonly initialClusterState: string;
  readonly forceNewCluster: boolean;
}

const UNCHANGED: DirectoryVerdict = { kind: "unchanged" };
const REMOVED: DirectoryVerdict = { kind: "outdated", change: "removed" };
const REPLACED: DirectoryVerdict = { kind: "outdated", change: "replaced" };
const MIXED = refused({ kind: "mixed" });
/**
 * The term in which a restored log ends, both with etcd's restore and with Quorate's. The first leader begins
 * the next term.
 */
export const RESTORED_TERM = 1;
/** Files whose times are closer than this may have been copied or touched by one command. */
const TIMESTAMP_TOLERANCE_MS = 1000;

/** Finds out whether an operator has removed or replaced the subdirectory `member` since the last start. */
export function detectMemberDirChange(state: DataDirectoryState, flags: DirectoryFlags): DirectoryVerdict {
  const { halfRestoredPath, takeoverDir: takeover } = state;
  if (halfRestoredPath !== undefined) return refused({ kind: "half-restored", directory: halfRestoredPath });
  return takeover === undefined ? classifyNative(state, flags) : classifyTakenOver(state, takeover, flags);
}

/**
 * Classifies a data directory that Quorate created. There `member` holds the data, and `member.json` beside
 * it says whose they are.
 */
function classifyNative(state: DataDirectoryState, { forceNewCluster }: DirectoryFlags): DirectoryVerdict {
  const { storedIdentity, contents } = state;
  if (storedIdentity === undefined || contents === "other") return UNCHANGED;
  if (contents === "nothing") return storedIdentity.hasRun ? REMOVED : UNCHANGED;
  if (contents === "etcd") return REPLACED;
  // An etcd that was started here by mistake has no snapshot in the first term.
  const isRestored = state.etcd.log?.snapshots.some(({ term }) => term === RESTORED_TERM) === true;
  const isNewRestore = (): boolean =>
    state.marksRestores || state.etcd.placedAt > (state.lastRanAt ?? Infinity);
  if (isRestored && !state.etcd.hasRestoreMarker && isNewRestore()) return MIXED;
  const dataIds = state.anchorIds ?? storedIdentity;
  // --force-new-cluster changes the cluster's id in the data first.
  const hasSameIds =
    dataIds.memberId === storedIdentity.memberId &&
    (forceNewCluster || dataIds.clusterId === storedIdentity.clusterId);
  return hasSameIds ? UNCHANGED : REPLACED;
}

/**
 * Classifies a data directory that was taken over from etcd. The data are in Quorate's own subdirectory, and
 * are valid as long as `member` has their marker.
 */
function classifyTakenOver(
  state: DataDirectoryState,
  takeover: TakeoverDirectory,
  flags: DirectoryFlags,
): DirectoryVerdict {
  const { contents } = state;
  if (contents === "nothing" || contents === "other") return classifyWithoutData(state, takeover, flags);
  if (takeover.expectsMarker && !takeover.hasMarker) return REPLACED;
  if (contents === "quorate")
    return takeover.hasMarker ? MIXED : classifyUnmarkedReplacement(state, takeover);
  return classifyEtcdFiles(state, takeover);
}

function classifyWithoutData(
  state: DataDirectoryState,
  takeover: TakeoverDirectory,
  flags: DirectoryFlags,
): DirectoryVerdict {
  const { contents } = state;
  const { hasMarker, expectsMarker } = takeover;
  if (state.isNested) return refused({ kind: "nested" });
  if (contents === "other" && expectsMarker && !hasMarker)
    return refused({ kind: "replaced-by-other-files" });
  if (!takeover.hasData) {
    // A new cluster without keys would look as if the takeover had worked.
    const looksDone = takeover.isLogChosen && flags.initialClusterState === "new";
    if (contents === "nothing" && !hasMarker && !looksDone) return REMOVED;
    return refused({ kind: "etcd-data-gone" });
  }
  return hasMarker || !expectsMarker || wasRenamedByOperator(takeover) ? UNCHANGED : REMOVED;
}

function classifyEtcdFiles(state: DataDirectoryState, takeover: TakeoverDirectory): DirectoryVerdict {
  const { etcd } = state;
  const { logEndAtTakeover, hasMarker } = takeover;
  const log = logEndAtTakeover && etcd.log;
  if (logEndAtTakeover === undefined || log?.last === undefined) return UNCHANGED;
  const comparison = compareLogEnds(log.last, logEndAtTakeover);
  const isRestored = log.last.term === RESTORED_TERM;
  const isSameMember = log.memberId === (takeover.memberId ?? log.memberId);
  if (isSameMember && !isRestored && comparison > 0) return classifyAfterEtcdRan(state, takeover);
  if (
    !isSameMember ||
    (comparison !== 0 && compareLogEnds(etcd.end ?? logEndAtTakeover, logEndAtTakeover) !== 0)
  )
    return hasMarker ? REPLACED : classifyUnmarkedReplacement(state, takeover);
  // The log ends where it did at the takeover. It may still be a new restore, because the logs of all
  // restores of one cluster end at the same entry.
  if (!isRestored || etcd.hasRestoreMarker) return UNCHANGED;
  if (state.marksRestores) return hasMarker ? MIXED : REPLACED;
  if (!takeover.hasOriginalTimes) return UNCHANGED;
  if (etcd.writtenAt < takeover.takenOverAt + TIMESTAMP_TOLERANCE_MS) return UNCHANGED;
  if (hasMarker) return etcd.writtenAt > takeover.lastRanAt ? MIXED : UNCHANGED;
  return state.memberDirAddedAt > takeover.lastRanAt ? REPLACED : UNCHANGED;
}

/** Classifies a data directory in which etcd has run again since the takeover began. */
function classifyAfterEtcdRan({ etcd }: DataDirectoryState, takeover: TakeoverDirectory): DirectoryVerdict {
  if (takeover.hasData)
    return refused({ kind: "diverged", etcdRanAt: etcd.lastRanAt, quorateRanAt: takeover.lastRanAt });
  // A member that has promised nothing in the takeover's ballot may begin again, because no other member
  // relies on it.
  return takeover.hasPromised
    ? refused({ kind: "etcd-ran-during-takeover" })
    : { kind: "outdated", change: "etcd-ran-again" };
}

function classifyUnmarkedReplacement(
  state: DataDirectoryState,
  takeover: TakeoverDirectory,
): DirectoryVerdict {
  return hasIgnoredReplacement(state, takeover) ? { kind: "ignored" } : REPLACED;
}

function refused(problem: DirectoryProblem): DirectoryVerdict {
  return { kind: "refused", problem };
}
