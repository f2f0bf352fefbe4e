import { compareLogEnds } from "@quorate/lineage";
import type { FolderFacts, OwnDirectory } from "./folder-facts";
import { hasIgnoredReplacement, isRenamedOnAdvice } from "../migrations";

/** What has happened to `member` since the last start. As for etcd, it decides which data the member has. */
export type FolderVerdict =
  | { readonly kind: "unchanged" }
  /** The rest of the directory is out of date, and goes into quarantine. */
  | { readonly kind: "outdated"; readonly change: FolderChange }
  /** It was replaced, but the member has gone on with the former data since. */
  | { readonly kind: "ignored" }
  | { readonly kind: "refused"; readonly problem: FolderProblem };

export type FolderChange = "removed" | "replaced" | "etcd-ran-again";

export type FolderProblem =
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

export interface FolderFlags {
  readonly initialClusterState: string;
  readonly forceNewCluster: boolean;
}

const UNCHANGED: FolderVerdict = { kind: "unchanged" };
const REMOVED: FolderVerdict = { kind: "outdated", change: "removed" };
const REPLACED: FolderVerdict = { kind: "outdated", change: "replaced" };
const MIXED = refused({ kind: "mixed" });
/** A restore ends the log in this term, be it etcd's or Quorate's. The first leader begins the next one. */
export const RESTORED_TERM = 1;
/** Files whose times are closer than this may have been copied or touched by one command. */
const SAME_COMMAND_MS = 1000;

export function judgeFolder(facts: FolderFacts, flags: FolderFlags): FolderVerdict {
  const { halfRestored, own } = facts;
  if (halfRestored !== undefined) return refused({ kind: "half-restored", directory: halfRestored });
  return own === undefined ? judgeOwn(facts, flags) : judgeTakenOver(facts, own, flags);
}

/** In a directory that Quorate began, `member` holds the data, and `member.json` beside it says whose they are. */
function judgeOwn(facts: FolderFacts, { forceNewCluster }: FolderFlags): FolderVerdict {
  const { stored, contents } = facts;
  if (stored === undefined || contents === "other") return UNCHANGED;
  if (contents === "nothing") return stored.hasRun ? REMOVED : UNCHANGED;
  if (contents === "etcd") return REPLACED;
  // An etcd that was started here by mistake has no snapshot in the first term.
  const isRestored = facts.etcd.log?.snapshots.some(({ term }) => term === RESTORED_TERM) === true;
  const isNew = (): boolean => facts.marksRestores || facts.etcd.placedAt > (facts.ranAt ?? Infinity);
  if (isRestored && !facts.etcd.isSeen && isNew()) return MIXED;
  const found = facts.anchored ?? stored;
  // --force-new-cluster changes the cluster's id in the data first.
  const isSame =
    found.memberId === stored.memberId && (forceNewCluster || found.clusterId === stored.clusterId);
  return isSame ? UNCHANGED : REPLACED;
}

/** In a directory that was taken over, the data are in Quorate's directory. They count as long as `member` has their mark. */
function judgeTakenOver(facts: FolderFacts, own: OwnDirectory, flags: FolderFlags): FolderVerdict {
  const { contents } = facts;
  if (contents === "nothing" || contents === "other") return judgeWithoutData(facts, own, flags);
  if (own.needsMark && !own.isMarked) return REPLACED;
  if (contents === "quorate") return own.isMarked ? MIXED : replacedUnmarked(facts, own);
  return judgeEtcdFiles(facts, own);
}

function judgeWithoutData(facts: FolderFacts, own: OwnDirectory, flags: FolderFlags): FolderVerdict {
  const { contents } = facts;
  const { isMarked, needsMark } = own;
  if (facts.isNested) return refused({ kind: "nested" });
  if (contents === "other" && needsMark && !isMarked) return refused({ kind: "replaced-by-other-files" });
  if (!own.hasData) {
    // A new cluster without keys would look as if the takeover had worked.
    const looksDone = own.isChosen && flags.initialClusterState === "new";
    if (contents === "nothing" && !isMarked && !looksDone) return REMOVED;
    return refused({ kind: "etcd-data-gone" });
  }
  return isMarked || !needsMark || isRenamedOnAdvice(own) ? UNCHANGED : REMOVED;
}

function judgeEtcdFiles(facts: FolderFacts, own: OwnDirectory): FolderVerdict {
  const { etcd } = facts;
  const { taken, isMarked } = own;
  const log = taken && etcd.log;
  if (taken === undefined || log?.last === undefined) return UNCHANGED;
  const order = compareLogEnds(log.last, taken);
  const isRestored = log.last.term === RESTORED_TERM;
  const isSameMember = log.memberId === (own.memberId ?? log.memberId);
  if (isSameMember && !isRestored && order > 0) return judgeLaterEtcd(facts, own);
  if (!isSameMember || (order !== 0 && compareLogEnds(etcd.end ?? taken, taken) !== 0))
    return isMarked ? REPLACED : replacedUnmarked(facts, own);
  // The log ends where it did at the takeover. It may still be a new restore, because the logs of all restores of one cluster end at the
  // same entry.
  if (!isRestored || etcd.isSeen) return UNCHANGED;
  if (facts.marksRestores) return isMarked ? MIXED : REPLACED;
  if (!own.hasTrueTimes) return UNCHANGED;
  if (etcd.writtenAt < own.takenAt + SAME_COMMAND_MS) return UNCHANGED;
  if (isMarked) return etcd.writtenAt > own.ranAt ? MIXED : UNCHANGED;
  return facts.arrivedAt > own.ranAt ? REPLACED : UNCHANGED;
}

/** etcd has run again since the takeover began. */
function judgeLaterEtcd({ etcd }: FolderFacts, own: OwnDirectory): FolderVerdict {
  if (own.hasData) return refused({ kind: "diverged", etcdRanAt: etcd.ranAt, quorateRanAt: own.ranAt });
  // A member that has promised nothing in the takeover's ballot may begin again, because no other member relies on it.
  return own.hasPromised
    ? refused({ kind: "etcd-ran-during-takeover" })
    : { kind: "outdated", change: "etcd-ran-again" };
}

function replacedUnmarked(facts: FolderFacts, own: OwnDirectory): FolderVerdict {
  return hasIgnoredReplacement(facts, own) ? { kind: "ignored" } : REPLACED;
}

function refused(problem: FolderProblem): FolderVerdict {
  return { kind: "refused", problem };
}
