import type { RecoveryId } from "@quorate/lineage";
import type { RunningMember, SideReport } from "../inputs";
import type { Observations, Successor } from "../observations";
import { fencedBy, type OtherSide, type RecordChange } from "../record";
import type { Conflict, Reaction } from "./reaction";
import { verdictToChange, hasDecidedOnRecovery, outliveOrFence } from "./verdicts";

/**
 * Decides what a running member does about a successor cluster, which a recovery has created to replace the
 * member's own cluster. Returns `undefined` if the member knows of no successor cluster.
 */
export function reactAsPredecessor(member: RunningMember, observations: Observations): Reaction | undefined {
  const { record, lineage: ownLineage } = member;
  const [successorMember] = observations.successorClusterMembers;
  const isRecoveryUndecided =
    successorMember !== undefined && !hasDecidedOnRecovery(record, ownLineage, successorMember);
  const otherSide = fencedBy(record, ownLineage.clusterId);
  if (otherSide !== undefined)
    return isRecoveryUndecided
      ? deferToNextStart(member, successorMember)
      : stayFenced(member, observations, otherSide);
  const reactionFromPeer = adoptPeerVerdict(member, observations);
  if (reactionFromPeer !== undefined || successorMember === undefined) return reactionFromPeer;
  return isRecoveryUndecided
    ? judgeNewRecovery(member, successorMember)
    : keepServing(member, observations, successorMember);
}

/**
 * Adopts a peer's decision on how to react to a successor cluster (one that a recovery created to replace
 * this cluster). The decision is either to stop serving or to keep serving, and it holds for the whole
 * cluster. Members pass it on to each other, because some member, even the leader, may be unable to reach the
 * successor cluster.
 */
function adoptPeerVerdict(
  member: RunningMember,
  { peers, successorClusterMembers: [successorMember] }: Observations,
): Reaction | undefined {
  const ownLineage = member.lineage;
  if (peers.fencedBy !== undefined)
    return { changes: [{ kind: "fence", own: ownLineage, otherSide: peers.fencedBy }], restarts: true };
  const newlyOutlivedRecovery = peers.outlived.find(
    (candidate) => !ownLineage.outlived?.some((known) => known.orderedAt >= candidate.orderedAt),
  );
  return (
    newlyOutlivedRecovery && {
      changes: [{ kind: "outlive", own: ownLineage, recovery: newlyOutlivedRecovery }],
      conflict: successorMember && outlivingConflict(member, successorMember),
    }
  );
}

function judgeNewRecovery(member: RunningMember, successor: Successor): Reaction {
  const { writes, ownStatus } = member;
  const { lossConfirmedUntil, fork } = successor;
  // If the time of the recovery is unknown, write times can't be compared with it. Having a leader is then
  // the only sign that this cluster has taken writes since the recovery.
  const hasKeptServing =
    lossConfirmedUntil === undefined
      ? ownStatus.hasLeader
      : !writes.isUnused && writes.writtenAfter > lossConfirmedUntil;
  if (!hasKeptServing) return deferToNextStart(member, successor);
  const verdict = outliveOrFence(successor, false, fork !== undefined && writes.lacksEntry(fork));
  const changes = [verdictToChange(verdict, member.lineage, successor)];
  // While a conflict is reported, the caller repeats this check every second. So returning one ensures that
  // the next check comes soon. That check sends the split-brain report to the cluster that the recovery
  // created.
  return verdict === "fence"
    ? { changes, restarts: true }
    : { changes, conflict: outlivingConflict(member, successor) };
}

/**
 * Restarts the member. At the next start, while Raft is stopped, the member decides whether to join the
 * successor cluster (the one that a recovery created).
 *
 * The successor is first stored in the member record, because a starting member probes only the addresses in
 * that record. Otherwise the start would not find the successor, and the member would restart for ever.
 */
function deferToNextStart({ record }: RunningMember, { peerUrl, lineage }: Successor): Reaction {
  if (peerUrl === undefined)
    return { changes: [{ kind: "note-successor", successor: lineage }], restarts: true };
  const { formerPeers = [] } = record.addresses;
  const isUrlInRecord = [...(record.identity?.peers ?? []), ...formerPeers].includes(peerUrl);
  const addSuccessorUrlChange: RecordChange = {
    kind: "set-addresses",
    addresses: { formerPeers: [...formerPeers, peerUrl] },
  };
  return { changes: isUrlInRecord ? [] : [addSuccessorUrlChange], restarts: true };
}

/**
 * Handles the case that this cluster has taken writes after a recovery tried to replace it. This cluster
 * keeps serving, and waits for the successor cluster (the one that the recovery created). The successor
 * either cancels the recovery, or responds that clients have written to it too. In the second case this
 * cluster stops serving.
 */
function keepServing(member: RunningMember, observations: Observations, successor: Successor): Reaction {
  const isSuccessorInUse = observations.sideReports.some(
    ({ state, from }) => state === "used" && from === successor.recovery.clusterId,
  );
  if (isSuccessorInUse)
    return { changes: [verdictToChange("fence", member.lineage, successor)], restarts: true };
  const reportedState = member.ownStatus.hasLeader ? "outlived" : "leaderless";
  return {
    conflict: outlivingConflict(member, successor),
    outgoingReport: reportToSuccessor(member, observations, reportedState, successor.recovery),
  };
}

function stayFenced(member: RunningMember, observations: Observations, otherSide: OtherSide): Reaction {
  const [successorMember] = observations.successorClusterMembers;
  // A member may have learned of the split brain only from a peer. It then doesn't know the revision at which
  // the other side began. It records that revision once it sees the other side itself.
  const nextRevision =
    successorMember?.recovery.clusterId === otherSide.clusterId
      ? successorMember.recovery.nextRevision
      : undefined;
  if (otherSide.nextRevision === undefined && nextRevision !== undefined)
    return { changes: [{ kind: "fence", own: member.lineage, otherSide: { ...otherSide, nextRevision } }] };
  return {
    conflict: { kind: "fenced", where: successorMember?.where },
    outgoingReport: reportToSuccessor(member, observations, "fenced", otherSide),
  };
}

function outlivingConflict({ ownStatus: { hasLeader } }: RunningMember, { where }: Successor): Conflict {
  return { kind: "outliving", where, hasLeader };
}

function reportToSuccessor(
  { lineage }: RunningMember,
  { successorClusterMembers }: Observations,
  state: SideReport["state"],
  { clusterId: successorClusterId, orderedAt }: RecoveryId,
): Reaction["outgoingReport"] {
  return {
    report: { state, from: lineage.clusterId, about: successorClusterId, orderedAt },
    urls: successorClusterMembers.map(({ where }) => where),
  };
}
