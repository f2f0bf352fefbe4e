import { compareLogEnds } from "@quorate/lineage";
import type { DataDirectoryState, TakeoverDirectory } from "./data-directory-state";
import { hasIgnoredReplacement, wasRenamedByOperator } from "../migrations";

/**
 * What has happened to the subdirectory `member` since the last start. As in etcd, that subdirectory decides
 * which data the member has.
 */
export type DirectoryVerdict =
  | { readonly kind: "unchanged" }
  /**
   * `member` has changed, so the other files in the data directory are out of date. They are quarantined
   * (moved to another directory).
   */
  | { readonly kind: "outdated"; readonly change: DirectoryChange }
  /**
   * `member` was replaced, but an earlier build ignored that and kept running with the former data. So the
   * replacement stays ignored.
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
  /** The takeover is unfinished, and etcd's files are gone. */
  | { readonly kind: "etcd-data-gone" }
  /**
   * etcd has run again in the middle of a takeover, after this member had voted in the takeover's ballot.
   * Other members rely on that vote.
   */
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
  if (storedIdentity === undefined || contents === "other") return UNCHANGED;
  if (contents === "nothing") return storedIdentity.hasRun ? REMOVED : UNCHANGED;
  if (contents === "etcd") return REPLACED;
  // Only a restore leaves a snapshot of term 1 in etcd's log. An etcd that was started in this directory by
  // mistake leaves no such snapshot.
  const isRestored = state.etcd.log?.snapshots.some(({ term }) => term === RESTORED_TERM) === true;
  const isNewRestore = (): boolean =>
    state.marksRestores || state.etcd.placedAt > (state.lastRanAt ?? Infinity);
  if (isRestored && !state.etcd.hasRestoreMarker && isNewRestore()) return MIXED;
  const dataIds = state.anchorIds ?? storedIdentity;
  // `--force-new-cluster` changes the cluster id in the data before it changes `member.json`, so with that
  // flag the two ids may differ.
  const hasSameIds =
    dataIds.memberId === storedIdentity.memberId &&
    (forceNewCluster || dataIds.clusterId === storedIdentity.clusterId);
  return hasSameIds ? UNCHANGED : REPLACED;
}

/**
 * Classifies a data directory that was taken over from etcd. The data are in Quorate's own subdirectory. They
 * stay valid as long as etcd's `member` directory contains the marker of that takeover.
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
    // If the directory were treated as empty, the member would bootstrap a new cluster without keys, and the
    // operator would think that the takeover had worked.
    const wouldLookLikeSuccess = takeover.isLogChosen && flags.initialClusterState === "new";
    if (contents === "nothing" && !hasMarker && !wouldLookLikeSuccess) return REMOVED;
    return refused({ kind: "etcd-data-gone" });
  }
  return hasMarker || !expectsMarker || wasRenamedByOperator(takeover) ? UNCHANGED : REMOVED;
}

function classifyEtcdFiles(state: DataDirectoryState, takeover: TakeoverDirectory): DirectoryVerdict {
  const { etcd } = state;
  const { logEndAtTakeover, hasMarker } = takeover;
  const log = logEndAtTakeover && etcd.log;
  if (logEndAtTakeover === undefined || log?.last === undefined) return UNCHANGED;
  const logEndOrder = compareLogEnds(log.last, logEndAtTakeover);
  const isRestored = log.last.term === RESTORED_TERM;
  const isSameMember = log.memberId === (takeover.memberId ?? log.memberId);
  if (isSameMember && !isRestored && logEndOrder > 0) return classifyAfterEtcdRan(state, takeover);
  if (
    !isSameMember ||
    (logEndOrder !== 0 && compareLogEnds(etcd.end ?? logEndAtTakeover, logEndAtTakeover) !== 0)
  )
    return hasMarker ? REPLACED : classifyUnmarkedReplacement(state, takeover);
  // etcd's log ends where it did at the takeover. The files may still come from a new restore, because every
  // restore of one cluster produces a log that ends at the same entry.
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
  // If the member has made no Paxos promise in the takeover's ballot, no other member relies on it, and it
  // may start the takeover again.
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
