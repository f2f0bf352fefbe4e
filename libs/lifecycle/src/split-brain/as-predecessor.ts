import type { RecoveryId } from "@quorate/lineage";
import type { RunningMember, SideReport } from "../facts";
import type { Observations, Successor } from "../observations";
import { fencedBy, type OtherSide, type RecordChange } from "../record";
import type { Conflict, Reaction } from "./reaction";
import { changeFor, hasJudged, outliveOrFence } from "./verdicts";

/** Returns what a running member does about a successor of its cluster. `undefined`: it knows of none. */
export function reactAsPredecessor(member: RunningMember, seen: Observations): Reaction | undefined {
  const { record, lineage: own } = member;
  const [successor] = seen.successors;
  const isNewOrder = successor !== undefined && !hasJudged(record, own, successor);
  const otherSide = fencedBy(record, own.clusterId);
  if (otherSide !== undefined)
    return isNewOrder ? judgeAtNextStart(member, successor) : stayFenced(member, seen, otherSide);
  const adopted = adoptPeerVerdict(member, seen);
  if (adopted !== undefined || successor === undefined) return adopted;
  return isNewOrder ? judgeNewOrder(member, successor) : serveOn(member, seen, successor);
}

/** A peer's verdict holds for this member too. The leader may be the one member that doesn't reach the successor. */
function adoptPeerVerdict(
  member: RunningMember,
  { peers, successors: [successor] }: Observations,
): Reaction | undefined {
  const own = member.lineage;
  if (peers.fencedBy !== undefined)
    return { changes: [{ kind: "fence", own, otherSide: peers.fencedBy }], restarts: true };
  const recovery = peers.outlived.find(
    (one) => !own.outlived?.some((known) => known.orderedAt >= one.orderedAt),
  );
  return (
    recovery && {
      changes: [{ kind: "outlive", own, recovery }],
      conflict: successor && outliving(member, successor),
    }
  );
}

function judgeNewOrder(member: RunningMember, successor: Successor): Reaction {
  const { writes, own } = member;
  const { confirmedUntil, fork } = successor;
  // Without the time of the order, a leader is the only sign of later writes.
  const hasServedOn =
    confirmedUntil === undefined ? own.hasLeader : !writes.isUnused && writes.after > confirmedUntil;
  if (!hasServedOn) return judgeAtNextStart(member, successor);
  const verdict = outliveOrFence(successor, false, fork !== undefined && writes.lacks(fork));
  const changes = [changeFor(verdict, member.lineage, successor)];
  // Reporting the conflict makes the host review every second, so the next review soon tells the successor.
  return verdict === "fence"
    ? { changes, restarts: true }
    : { changes, conflict: outliving(member, successor) };
}

/** The next start must find the successor too, or the member would restart for ever. It calls only the addresses in its record. */
function judgeAtNextStart({ record }: RunningMember, { peerUrl, lineage }: Successor): Reaction {
  if (peerUrl === undefined)
    return { changes: [{ kind: "note-successor", successor: lineage }], restarts: true };
  const { formerPeers = [] } = record.addresses;
  const isKnown = [...(record.identity?.peers ?? []), ...formerPeers].includes(peerUrl);
  const noting: RecordChange = {
    kind: "set-addresses",
    addresses: { formerPeers: [...formerPeers, peerUrl] },
  };
  return { changes: isKnown ? [] : [noting], restarts: true };
}

/** This cluster has outlived the successor. It serves until the successor cancels, or answers that it is in use. */
function serveOn(member: RunningMember, seen: Observations, successor: Successor): Reaction {
  const isUsed = seen.reports.some(
    ({ state, from }) => state === "used" && from === successor.order.clusterId,
  );
  if (isUsed) return { changes: [changeFor("fence", member.lineage, successor)], restarts: true };
  const state = member.own.hasLeader ? "outlived" : "leaderless";
  return { conflict: outliving(member, successor), tells: tell(member, seen, state, successor.order) };
}

function stayFenced(member: RunningMember, seen: Observations, otherSide: OtherSide): Reaction {
  const [successor] = seen.successors;
  // A member that a peer has fenced doesn't know the other side's first revision yet.
  const nextRevision =
    successor?.order.clusterId === otherSide.clusterId ? successor.order.nextRevision : undefined;
  if (otherSide.nextRevision === undefined && nextRevision !== undefined)
    return { changes: [{ kind: "fence", own: member.lineage, otherSide: { ...otherSide, nextRevision } }] };
  return {
    conflict: { kind: "fenced", where: successor?.where },
    tells: tell(member, seen, "fenced", otherSide),
  };
}

function outliving({ own: { hasLeader } }: RunningMember, { where }: Successor): Conflict {
  return { kind: "outliving", where, hasLeader };
}

function tell(
  { lineage }: RunningMember,
  { successors }: Observations,
  state: SideReport["state"],
  { clusterId: about, orderedAt }: RecoveryId,
): Reaction["tells"] {
  return {
    report: { state, from: lineage.clusterId, about, orderedAt },
    urls: successors.map(({ where }) => where),
  };
}
