/**
 * Decides what happens when a cluster, the *predecessor*, meets the *successor* that a recovery has put in
 * its place.
 *
 * The obvious rule is that the predecessor yields. But the operator has confirmed only the loss of its writes
 * up to the recovery intent. It may have kept serving since, while nobody has ever used the successor. So the
 * rule goes by the writes of both:
 *
 * | the predecessor              | the successor               | the predecessor's members | the successor's members |
 * | ---------------------------- | --------------------------- | ------------------------- | ----------------------- |
 * | has no write since then      | any                         | follow, or retire         | serve                   |
 * | has kept serving             | has taken no client's write | outlive it                | cancel, and go back     |
 * | the same, but has no leader  | has taken no client's write | wait for a leader         | serve in a split brain  |
 * | has kept serving             | has taken writes            | are fenced                | serve in a split brain  |
 *
 * The two clusters can't agree on anything, and each member may be alone when they meet. So no member decides
 * for its cluster. It gives up only its own data, and only after it has stopped and found no write in them
 * whose loss is unconfirmed. Whoever has such a write keeps it in place, and says so in a `SideReport`. A
 * lost report delays the end, but loses nothing.
 *
 * Only clocks can tell the writes after a recovery intent from those before it. If the predecessor's clock is
 * behind, its writes of that many seconds count as confirmed. They are quarantined and reported, like all
 * writes that the successor lacks.
 */
import { compareLogEnds, hasOutlived, passesFork, type Lineage } from "@quorate/lineage";
import type { OwnData } from "../inputs";
import type { ReceivedSideReport, Successor } from "../observations";
import { fencedBy, type MemberRecord, type RecordChange } from "../record";

export type PredecessorVerdict =
  /**
   * The member keeps its log and its id, and continues as a member of the successor cluster (the one that the
   * recovery created).
   */
  | "follow"
  /**
   * The member's data will be moved aside (quarantined), and the member joins the cluster that the recovery
   * created under a new id.
   */
  | "retire"
  /**
   * The member keeps serving, and asks the cluster that the recovery created to cancel the recovery. If that
   * cluster has taken writes too, its response makes this side stop serving.
   */
  | "outlive"
  /** The member stops voting and serving, and keeps its data until an operator chooses a side. */
  | "fence";

export type SuccessorVerdict = "cancel" | "serve-in-split-brain";

/** What a stopped member knows about itself when it finds that a recovery has replaced its cluster. */
export interface Predecessor {
  /** The member's data. `undefined` if they are unreadable, or are already retired (barred from voting). */
  readonly data: OwnData | undefined;
  readonly isFenced: boolean;
}

export function judgePredecessor({ data, isFenced }: Predecessor, successor: Successor): PredecessorVerdict {
  if (data === undefined) return "retire";
  if (hasKeptServing(data, successor)) return outliveOrFence(successor, isFenced, data.lacksFork === true);
  const isPrefixOfSuccessor =
    successor.continuesLog && !passesFork(data, successor) && !mayBeRolledBack(data, successor);
  return isPrefixOfSuccessor ? "follow" : "retire";
}

/**
 * Decides whether a cluster that has kept serving after a recovery goes on ("outlive") or stops serving
 * ("fence").
 *
 * If it goes on, the recovery is cancelled, and the successor cluster (the one that the recovery created)
 * ends. That must lose nothing. So this cluster may go on only if it has all the data that the successor
 * began with. It lacks some of those data if it runs on older disks, or if the successor was made from a
 * later cluster.
 *
 * @param isFenced True if the member has stopped serving already, and so knows that a successor cluster has
 *   client writes.
 */
export function outliveOrFence(
  { beganWith }: Successor,
  isFenced: boolean,
  lacksBranchPointEntry: boolean,
): "outlive" | "fence" {
  const hasAllInitialDataOfSuccessor =
    beganWith === "common-ancestor" || (beganWith === "predecessor-log" && !lacksBranchPointEntry);
  return hasAllInitialDataOfSuccessor && !isFenced ? "outlive" : "fence";
}

/**
 * Decides what a running member of a recovered cluster does when the cluster that it replaced has kept
 * serving: cancel the recovery, or serve in a split brain.
 *
 * @param hasNoClientWrites True if neither this member nor any peer knows of a client write.
 */
export function judgeSuccessor(
  predecessorReport: ReceivedSideReport,
  hasNoClientWrites: boolean,
): SuccessorVerdict {
  const canGoBack = predecessorReport.state === "outlived" && predecessorReport.canBeJoined;
  return hasNoClientWrites && canGoBack ? "cancel" : "serve-in-split-brain";
}

/**
 * Whether the member has already decided how to react to the latest recovery of this successor cluster (the
 * cluster that was created to replace the member's own).
 */
export function hasDecidedOnRecovery(
  record: MemberRecord,
  ownLineage: Lineage,
  successor: Successor,
): boolean {
  const otherSide = fencedBy(record, ownLineage.clusterId);
  return hasOutlived(otherSide === undefined ? ownLineage : { outlived: [otherSide] }, successor.lineage);
}

export function verdictToChange(
  verdict: "outlive" | "fence",
  ownLineage: Lineage,
  { recovery }: Successor,
): RecordChange {
  return verdict === "fence"
    ? { kind: "fence", own: ownLineage, otherSide: recovery }
    : {
        kind: "outlive",
        own: ownLineage,
        recovery: { clusterId: recovery.clusterId, orderedAt: recovery.orderedAt },
      };
}

/**
 * Whether the member's log has a client write that is newer than `lossConfirmedUntil`. The operator has
 * accepted the loss only of writes up to that time.
 */
function hasKeptServing(
  { isUnused, lastWriteAt = -Infinity }: OwnData,
  { lossConfirmedUntil = Infinity }: Successor,
): boolean {
  return !isUnused && lastWriteAt > lossConfirmedUntil;
}

/**
 * Whether the member's log may have writes that the recovered cluster lacks, although the log ends before the
 * fork (the entry at which the recovered cluster branched off). That happens if members restart from older
 * disks, and elect a leader in a term below the fork's term. A member that merely lags looks the same. So if
 * the result is true, the data are reported to the operator, but the member doesn't keep serving them.
 */
export function mayBeRolledBack(
  { last, lastSawLeaderAt = 0 }: OwnData,
  { fork, lossConfirmedUntil = Infinity }: Successor,
): boolean {
  return fork !== undefined && compareLogEnds(last, fork) < 0 && lastSawLeaderAt > lossConfirmedUntil;
}
