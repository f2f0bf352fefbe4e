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
  /** The member keeps its log and its id, and goes on in the successor. */
  | "follow"
  /** The member's data will be quarantined, and it joins the successor under a new id. */
  | "retire"
  /**
   * The member keeps serving, and asks the successor to cancel. If the successor has taken writes, its
   * response fences this side.
   */
  | "outlive"
  | "fence";

export type SuccessorVerdict = "cancel" | "serve-in-split-brain";

/** What a stopped member of the predecessor knows about itself. */
export interface Predecessor {
  /** The member's data. `undefined` if they are unreadable, or retired already. */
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
 * Judges a member of the predecessor that has kept serving. Cancelling the successor must lose nothing, so
 * the predecessor must have all data that the successor began with. It lacks some if it runs on older disks,
 * or if the successor was made from a later cluster.
 *
 * @param isFenced True if the member is fenced already, and so knows that a successor is in use.
 */
export function outliveOrFence(
  { beganWith }: Successor,
  isFenced: boolean,
  lacksFork: boolean,
): "outlive" | "fence" {
  const hasSuccessorData = beganWith === "common-ancestor" || (beganWith === "predecessor-log" && !lacksFork);
  return hasSuccessorData && !isFenced ? "outlive" : "fence";
}

/**
 * Decides what a running member of the successor does.
 *
 * @param isUnused True if neither this member nor any peer knows of a client write.
 */
export function judgeSuccessor(predecessor: ReceivedSideReport, isUnused: boolean): SuccessorVerdict {
  const canGoBack = predecessor.state === "outlived" && predecessor.canBeJoined;
  return isUnused && canGoBack ? "cancel" : "serve-in-split-brain";
}

/** Whether a member has judged its writes against the successor's last recovery intent already. */
export function hasJudged(record: MemberRecord, own: Lineage, successor: Successor): boolean {
  const otherSide = fencedBy(record, own.clusterId);
  return hasOutlived(otherSide === undefined ? own : { outlived: [otherSide] }, successor.lineage);
}

export function verdictToChange(
  verdict: "outlive" | "fence",
  own: Lineage,
  { recovery }: Successor,
): RecordChange {
  return verdict === "fence"
    ? { kind: "fence", own, otherSide: recovery }
    : { kind: "outlive", own, recovery: { clusterId: recovery.clusterId, orderedAt: recovery.orderedAt } };
}

/** Whether the log has a client's write whose loss nobody has confirmed. */
function hasKeptServing(
  { isUnused, lastWriteAt = -Infinity }: OwnData,
  { lossConfirmedUntil = Infinity }: Successor,
): boolean {
  return !isUnused && lastWriteAt > lossConfirmedUntil;
}

/**
 * Whether a log that ends before the fork may still have writes of its own. Members that return from older
 * disks elect a leader in a term that the fork has passed. A member that only lags looks the same, so this is
 * a reason to report its data, but not to keep them in use.
 */
export function mayBeRolledBack(
  { last, lastSawLeaderAt = 0 }: OwnData,
  { fork, lossConfirmedUntil = Infinity }: Successor,
): boolean {
  return fork !== undefined && compareLogEnds(last, fork) < 0 && lastSawLeaderAt > lossConfirmedUntil;
}
