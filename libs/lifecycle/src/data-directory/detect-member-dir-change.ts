import { compareLogEnds } from "@quorate/lineage";
import type { DataDirectoryState, TakeoverDirectory } from "./data-directory-state";
import { hasIgnoredReplacement, wasRenamedByOperator } from "../migrations";

/**
 * What has happened to the subdirectory `member` of the data directory since the last start. As in etcd, an
 * operator changes a member's data by replacing or removing that subdirectory.
 */
export type DirectoryVerdict =
  | { readonly kind: "unchanged" }
  /**
   * `member` has changed, so the other files in the data directory are out of date. They are quarantined
   * (moved to another directory).
   */
  | { readonly kind: "outdated"; readonly change: DirectoryChange }
  /**
   * `member` was replaced, but an older release of Quorate didn't act on that and kept running with the
   * former data. So this release ignores the replacement too.
   */
  | { readonly kind: "ignored" }
  | { readonly kind: "refused"; readonly problem: DirectoryProblem };

export type DirectoryChange = "removed" | "replaced" | "etcd-ran-again";

/** Why a data directory can't be used until an operator has put it in order. */
export type DirectoryProblem =
  | { readonly kind: "half-restored"; readonly directory: string }
  /** `member/member` exists. */
  | { readonly kind: "nested" }
  | { readonly kind: "replaced-by-other-files" }
  /** Files from a restore were written into `member` without removing the former data. */
  | { readonly kind: "mixed" }
  /** The takeover of etcd's data is unfinished, and etcd's files are gone. */
  | { readonly kind: "etcd-data-gone" }
  /**
   * etcd has run again in the middle of Quorate's takeover of its data. This member had already voted on
   * which member's etcd log the cluster continues, and other members rely on that vote.
   */
  | { readonly kind: "etcd-ran-during-takeover" }
  /** etcd and Quorate each have writes that the other lacks. The times are those of their last runs. */
  | { readonly kind: "diverged"; readonly etcdRanAt: number; readonly quorateRanAt: number };

/** The command-line flags that affect how a data directory is judged. */
export interface DirectoryFlags {
  readonly initialClusterState: string;
  readonly forceNewCluster: boolean;
}

const UNCHANGED_VERDICT: DirectoryVerdict = { kind: "unchanged" };
const REMOVED_VERDICT: DirectoryVerdict = { kind: "outdated", change: "removed" };
const REPLACED_VERDICT: DirectoryVerdict = { kind: "outdated", change: "replaced" };
const MIXED_FILES_VERDICT = refused({ kind: "mixed" });
/**
 * The Raft term of the last log entry after a restore, both with etcd's tools and with Quorate's. The first
 * leader of the restored cluster has a higher term.
 */
export const RESTORED_TERM = 1;
/** Files whose times are closer than this may have been copied or touched by one command. */
const TIMESTAMP_TOLERANCE_MS = 1000;

/** Finds out whether an operator has removed or replaced the subdirectory `member` since the last start. */
export function detectMemberDirChange(state: DataDirectoryState, flags: DirectoryFlags): DirectoryVerdict {
  const { halfRestoredPath, takeoverDir: takeover } = state;
  if (halfRestoredPath !== undefined) return refused({ kind: "half-restored", directory: halfRestoredPath });
  return takeover === undefined
    ? classifyNativeDirectory(state, flags)
    : classifyTakenOver(state, takeover, flags);
}

/**
 * Classifies a data directory that Quorate created itself, without a takeover from etcd. In such a directory,
 * `member` holds the data, and the file `member.json` beside it has the ids of their member and cluster.
 */
function classifyNativeDirectory(
  state: DataDirectoryState,
  { forceNewCluster }: DirectoryFlags,
): DirectoryVerdict {
  const { storedIdentity, contents } = state;
  if (storedIdentity === undefined || contents === "other") return UNCHANGED_VERDICT;
  if (contents === "nothing") return storedIdentity.hasRun ? REMOVED_VERDICT : UNCHANGED_VERDICT;
  if (contents === "etcd") return REPLACED_VERDICT;
  // Only a restore leaves a snapshot of term 1 in etcd's log. An etcd that was started in this directory by
  // mistake leaves no such snapshot.
  const isRestored = state.etcd.log?.snapshots.some(({ term }) => term === RESTORED_TERM) === true;
  const isNewRestore = (): boolean =>
    state.marksRestores || state.etcd.placedAt > (state.lastRanAt ?? Infinity);
  if (isRestored && !state.etcd.hasRestoreMarker && isNewRestore()) return MIXED_FILES_VERDICT;
  const idsInData = state.anchorIds ?? storedIdentity;
  // With `--force-new-cluster`, the cluster id in the data may differ from the one in `member.json`, because
  // that flag changes the data first.
  const hasSameIds =
    idsInData.memberId === storedIdentity.memberId &&
    (forceNewCluster || idsInData.clusterId === storedIdentity.clusterId);
  return hasSameIds ? UNCHANGED_VERDICT : REPLACED_VERDICT;
}

/**
 * Classifies a data directory that was taken over from etcd. The data are in Quorate's own subdirectory. They
 * stay valid as long as etcd's `member` directory contains the marker that the takeover put there
 * (`taken-over-ID`).
 */
function classifyTakenOver(
  state: DataDirectoryState,
  takeover: TakeoverDirectory,
  flags: DirectoryFlags,
): DirectoryVerdict {
  const { contents } = state;
  if (contents === "nothing" || contents === "other") return classifyWithoutData(state, takeover, flags);
  if (takeover.expectsMarker && !takeover.hasMarker) return REPLACED_VERDICT;
  if (contents === "quorate")
    return takeover.hasMarker ? MIXED_FILES_VERDICT : classifyUnmarkedReplacement(state, takeover);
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
    // If the directory were treated as empty, the member would bootstrap a new cluster without keys, and the
    // operator would think that the takeover had worked.
    const wouldLookLikeSuccess = takeover.isLogChosen && flags.initialClusterState === "new";
    if (contents === "nothing" && !hasMarker && !wouldLookLikeSuccess) return REMOVED_VERDICT;
    return refused({ kind: "etcd-data-gone" });
  }
  return hasMarker || !expectsMarker || wasRenamedByOperator(takeover) ? UNCHANGED_VERDICT : REMOVED_VERDICT;
}

function classifyEtcdFiles(state: DataDirectoryState, takeover: TakeoverDirectory): DirectoryVerdict {
  const { etcd } = state;
  const { logEndAtTakeover, hasMarker } = takeover;
  const etcdLog = logEndAtTakeover && etcd.log;
  if (logEndAtTakeover === undefined || etcdLog?.last === undefined) return UNCHANGED_VERDICT;
  const logEndOrder = compareLogEnds(etcdLog.last, logEndAtTakeover);
  const isRestored = etcdLog.last.term === RESTORED_TERM;
  const isSameMember = etcdLog.memberId === (takeover.memberId ?? etcdLog.memberId);
  if (isSameMember && !isRestored && logEndOrder > 0) return classifyAfterEtcdRan(state, takeover);
  if (
    !isSameMember ||
    (logEndOrder !== 0 && compareLogEnds(etcd.end ?? logEndAtTakeover, logEndAtTakeover) !== 0)
  )
    return hasMarker ? REPLACED_VERDICT : classifyUnmarkedReplacement(state, takeover);
  // etcd's log ends where it did at the takeover. The files may still come from a new restore, because every
  // restore of one cluster produces a log that ends at the same entry.
  if (!isRestored || etcd.hasRestoreMarker) return UNCHANGED_VERDICT;
  if (state.marksRestores) return hasMarker ? MIXED_FILES_VERDICT : REPLACED_VERDICT;
  if (!takeover.hasOriginalTimes) return UNCHANGED_VERDICT;
  if (etcd.writtenAt < takeover.takenOverAt + TIMESTAMP_TOLERANCE_MS) return UNCHANGED_VERDICT;
  if (hasMarker) return etcd.writtenAt > takeover.lastRanAt ? MIXED_FILES_VERDICT : UNCHANGED_VERDICT;
  return state.memberDirAddedAt > takeover.lastRanAt ? REPLACED_VERDICT : UNCHANGED_VERDICT;
}

/** Classifies a data directory in which etcd has run again since the takeover began. */
function classifyAfterEtcdRan({ etcd }: DataDirectoryState, takeover: TakeoverDirectory): DirectoryVerdict {
  if (takeover.hasData)
    return refused({ kind: "diverged", etcdRanAt: etcd.lastRanAt, quorateRanAt: takeover.lastRanAt });
  // The takeover may start again from scratch only if this member has not yet voted on whose etcd log the
  // cluster continues. Other members rely on such a vote (a Paxos promise).
  return takeover.hasPromised
    ? refused({ kind: "etcd-ran-during-takeover" })
    : { kind: "outdated", change: "etcd-ran-again" };
}

/** Classifies a data directory whose `member` was replaced and lacks the takeover's marker directory. */
function classifyUnmarkedReplacement(
  state: DataDirectoryState,
  takeover: TakeoverDirectory,
): DirectoryVerdict {
  return hasIgnoredReplacement(state, takeover) ? { kind: "ignored" } : REPLACED_VERDICT;
}

function refused(problem: DirectoryProblem): DirectoryVerdict {
  return { kind: "refused", problem };
}
