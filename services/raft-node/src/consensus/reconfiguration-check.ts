import { isQuorum, isVoter } from "@quorate/quorum";
import {
  changeConfiguration,
  type ConfigurationChange,
  type MemberId,
  type PeerStatus,
  type RaftStatus,
  ADD_CHANGE_BY_ROLE,
} from "@quorate/raft";
import type { MembershipChange } from "@quorate/state-machine";
import type { LeaderRefusal } from "@quorate/wire";

/** A learner must have this fraction of the leader's log to be promoted, as in etcd. */
const LEARNER_READY_FRACTION = 0.9;

/**
 * The strict reconfiguration check: whether the voters after `change` have a healthy majority. A member that
 * was just added counts as down, so an unhealthy cluster gets no further voter. A change that is invalid in
 * itself passes here, because every member refuses it when it applies the entry.
 *
 * @param status The status of the leader.
 * @param started The members that have published their client URLs, which proves that they have run. A new
 *   leader can't tell that from its own contacts if such a member is down.
 * @param unnamed The added members that haven't published their names. They may not know yet that they are
 *   members.
 * @returns The reason to refuse the change, or `undefined`.
 */
export function checkReconfiguration(
  change: MembershipChange,
  status: RaftStatus,
  started: readonly MemberId[] = [],
  unnamed: readonly MemberId[] = [],
): LeaderRefusal | undefined {
  if (change.kind === "promote" && isLaggingLearner(change.id, status)) return "learner-not-ready";
  const step = toConfigurationChange(change);
  if (step === undefined) return undefined;
  const { configuration } = status;
  const result = changeConfiguration(configuration, step);
  if (!result.ok) return undefined;
  // A cluster of one must be able to grow. A learner has no vote, so it may always be removed.
  if (step.kind === "add-voter" && configuration.incoming.length === 1) return undefined;
  if (step.kind === "remove" && !isVoter(configuration, step.member)) return undefined;

  const { memberId, peers, witness } = status;
  const peerOf = (id: MemberId): PeerStatus | undefined => peers.find(({ member }) => member === id);
  // A leader that leaves sends no more entries. A member without the entry that adds it never campaigns, and
  // the others may be unable to.
  const isLeaderLeaving = !result.configuration.incoming.includes(memberId);
  const matchNeeded = (id: MemberId): number => (isLeaderLeaving && unnamed.includes(id) ? status.commit : 1);
  const isStarted = (id: MemberId): boolean =>
    id === memberId || started.includes(id) || (peerOf(id)?.match ?? 0) >= matchNeeded(id);
  const isActive = (id: MemberId): boolean => id === memberId || isHealthy(peerOf(id));
  if (!isQuorum(result.configuration, isStarted, witness?.claims)) return "not-enough-started";
  // Removing an unresponsive member can only help, unless the others lose their witness by it.
  if (step.kind === "remove" && !isActive(step.member) && configuration.incomingObject === undefined)
    return undefined;
  return isQuorum(result.configuration, isActive, witness?.claims) ? undefined : "unhealthy-cluster";
}

function isLaggingLearner(id: MemberId, { configuration, peers, last }: RaftStatus): boolean {
  if (!configuration.learners.includes(id)) return false;
  const peer = peers.find(({ member }) => member === id);
  return !isHealthy(peer) || (peer?.match ?? 0) < last.index * LEARNER_READY_FRACTION;
}

/**
 * Whether a member answers and does not wait for a snapshot. Without the snapshot it acknowledges nothing,
 * and can't lead.
 */
function isHealthy(peer: PeerStatus | undefined): boolean {
  return peer !== undefined && peer.active && peer.state !== "snapshot";
}

/** Returns the change of the configuration. `undefined` if only attributes of a member change. */
function toConfigurationChange(change: MembershipChange): ConfigurationChange | undefined {
  switch (change.kind) {
    case "add":
      return { kind: ADD_CHANGE_BY_ROLE[change.role], member: change.member.id };
    case "promote":
    case "remove":
      return { kind: change.kind, member: change.id };
    case "replace":
      return { kind: "replace", member: change.id, by: change.by.id };
    default:
      return undefined;
  }
}
