import type { RecoveryId } from "@quorate/lineage";
import type { RunningMember, SideReport } from "../inputs";
import type { Observations, Successor } from "../observations";
import { fencedBy, type OtherSide, type RecordChange } from "../record";
import type { Conflict, Reaction } from "./reaction";
import { verdictToChange, hasJudged, outliveOrFence } from "./verdicts";

/** Returns what a running member does about a successor of its cluster. `undefined`: it knows of none. */
export function reactAsPredecessor(member: RunningMember, observations: Observations): Reaction | undefined {
  const { record, lineage: own } = member;
  const [successor] = observations.successors;
  const isNewRecovery = successor !== undefined && !hasJudged(record, own, successor);
  const otherSide = fencedBy(record, own.clusterId);
  if (otherSide !== undefined)
    return isNewRecovery ? deferToNextStart(member, successor) : stayFenced(member, observations, otherSide);
  const adopted = adoptPeerVerdict(member, observations);
  if (adopted !== undefined || successor === undefined) return adopted;
  return isNewRecovery ? judgeNewRecovery(member, successor) : keepServing(member, observations, successor);
}

/**
 * Adopts a peer's verdict on a successor, which holds for this member too. The leader may be the one member
 * that doesn't reach the successor.
 */
function adoptPeerVerdict(
  member: RunningMember,
  { peers, successors: [successor] }: Observations,
): Reaction | undefined {
  const own = member.lineage;
  if (peers.fencedBy !== undefined)
    return { changes: [{ kind: "fence", own, otherSide: peers.fencedBy }], restarts: true };
  const recovery = peers.outlived.find(
    (candidate) => !own.outlived?.some((known) => known.orderedAt >= candidate.orderedAt),
  );
  return (
    recovery && {
      changes: [{ kind: "outlive", own, recovery }],
      conflict: successor && outlivingConflict(member, successor),
    }
  );
}

function judgeNewRecovery(member: RunningMember, successor: Successor): Reaction {
  const { writes, ownStatus: own } = member;
  const { lossConfirmedUntil, fork } = successor;
  // Without the time of the recovery intent, a leader is the only sign of later writes.
  const hasKeptServing =
    lossConfirmedUntil === undefined
      ? own.hasLeader
      : !writes.isUnused && writes.writtenAfter > lossConfirmedUntil;
  if (!hasKeptServing) return deferToNextStart(member, successor);
  const verdict = outliveOrFence(successor, false, fork !== undefined && writes.lacksEntry(fork));
  const changes = [verdictToChange(verdict, member.lineage, successor)];
  // Reporting the conflict makes the host review every second, so the next review soon notifies the
  // successor.
  return verdict === "fence"
    ? { changes, restarts: true }
    : { changes, conflict: outlivingConflict(member, successor) };
}

/**
 * Restarts the member, so that the start decides about the successor. That start dials only the addresses in
 * the record, so the successor is recorded first. Otherwise the member would restart for ever.
 */
function deferToNextStart({ record }: RunningMember, { peerUrl, lineage }: Successor): Reaction {
  if (peerUrl === undefined)
    return { changes: [{ kind: "note-successor", successor: lineage }], restarts: true };
  const { formerPeers = [] } = record.addresses;
  const isKnown = [...(record.identity?.peers ?? []), ...formerPeers].includes(peerUrl);
  const addSuccessorUrl: RecordChange = {
    kind: "set-addresses",
    addresses: { formerPeers: [...formerPeers, peerUrl] },
  };
  return { changes: isKnown ? [] : [addSuccessorUrl], restarts: true };
}

/**
 * Reacts for a cluster that has outlived its successor. It serves until the successor cancels, or responds
 * that it is in use.
 */
function keepServing(member: RunningMember, observations: Observations, successor: Successor): Reaction {
  const isUsed = observations.reports.some(
    ({ state, from }) => state === "used" && from === successor.recovery.clusterId,
  );
  if (isUsed) return { changes: [verdictToChange("fence", member.lineage, successor)], restarts: true };
  const state = member.ownStatus.hasLeader ? "outlived" : "leaderless";
  return {
    conflict: outlivingConflict(member, successor),
    outgoingReport: reportToSuccessor(member, observations, state, successor.recovery),
  };
}

function stayFenced(member: RunningMember, observations: Observations, otherSide: OtherSide): Reaction {
  const [successor] = observations.successors;
  // A member that a peer has fenced doesn't know the other side's first revision yet.
  const nextRevision =
    successor?.recovery.clusterId === otherSide.clusterId ? successor.recovery.nextRevision : undefined;
  if (otherSide.nextRevision === undefined && nextRevision !== undefined)
    return { changes: [{ kind: "fence", own: member.lineage, otherSide: { ...otherSide, nextRevision } }] };
  return {
    conflict: { kind: "fenced", where: successor?.where },
    outgoingReport: reportToSuccessor(member, observations, "fenced", otherSide),
  };
}

function outlivingConflict({ ownStatus: { hasLeader } }: RunningMember, { where }: Successor): Conflict {
  return { kind: "outliving", where, hasLeader };
}

function reportToSuccessor(
  { lineage }: RunningMember,
  { successors }: Observations,
  state: SideReport["state"],
  { clusterId: about, orderedAt }: RecoveryId,
): Reaction["outgoingReport"] {
  return {
    report: { state, from: lineage.clusterId, about, orderedAt },
    urls: successors.map(({ where }) => where),
  };
}
