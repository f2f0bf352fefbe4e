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
 * etcd's strict reconfiguration check: whether the voters after `change` have a healthy majority. A member
 * that was just added counts as down, so an unhealthy cluster gets no further voter. An invalid change passes
 * this check, because every member refuses such a change when it applies the entry.
 *
 * @param status The status of the leader.
 * @param startedMembers The members that have published their client URLs, which proves that they have run.
 *   If such a member is down now, a new leader has no other way to know that it has ever run.
 * @param unnamedMembers The added members that haven't published their names. They may not know yet that they
 *   are members.
 * @returns The reason to refuse the change, or `undefined`.
 */
export function checkReconfiguration(
  change: MembershipChange,
  status: RaftStatus,
  startedMembers: readonly MemberId[] = [],
  unnamedMembers: readonly MemberId[] = [],
): LeaderRefusal | undefined {
  if (change.kind === "promote" && isLaggingLearner(change.id, status)) return "learner-not-ready";
  const configChange = toConfigurationChange(change);
  if (configChange === undefined) return undefined;
  const { configuration } = status;
  const changeResult = changeConfiguration(configuration, configChange);
  if (!changeResult.ok) return undefined;
  // A cluster of one must be able to grow. A learner has no vote, so it may always be removed.
  if (configChange.kind === "add-voter" && configuration.incoming.length === 1) return undefined;
  if (configChange.kind === "remove" && !isVoter(configuration, configChange.member)) return undefined;

  const { memberId, peers, witness } = status;
  const findPeer = (id: MemberId): PeerStatus | undefined => peers.find(({ member }) => member === id);
  // A leader that removes itself sends no more entries. A new member never campaigns until it has the entry
  // that added it, and the other members may be unable to campaign. So if the leader is leaving, a new member
  // counts as started only once it has caught up to the commit index.
  const isLeaderLeaving = !changeResult.configuration.incoming.includes(memberId);
  const minMatchIndex = (id: MemberId): number =>
    isLeaderLeaving && unnamedMembers.includes(id) ? status.commit : 1;
  const isStarted = (id: MemberId): boolean =>
    id === memberId || startedMembers.includes(id) || (findPeer(id)?.match ?? 0) >= minMatchIndex(id);
  const isActive = (id: MemberId): boolean => id === memberId || isHealthy(findPeer(id));
  if (!isQuorum(changeResult.configuration, isStarted, witness?.claims)) return "not-enough-started";
  // Removing an unresponsive member can only help, so it is allowed. The exception is a cluster with a
  // witness (the external tie-breaker), because the removal may cost the other voters that witness.
  if (
    configChange.kind === "remove" &&
    !isActive(configChange.member) &&
    configuration.incomingObject === undefined
  )
    return undefined;
  return isQuorum(changeResult.configuration, isActive, witness?.claims) ? undefined : "unhealthy-cluster";
}

function isLaggingLearner(id: MemberId, { configuration, peers, last }: RaftStatus): boolean {
  if (!configuration.learners.includes(id)) return false;
  const peer = peers.find(({ member }) => member === id);
  return !isHealthy(peer) || (peer?.match ?? 0) < last.index * LEARNER_READY_FRACTION;
}

/**
 * Whether a peer is responsive and does not wait for a snapshot. A peer that waits for a snapshot
 * acknowledges no entries, and can't lead.
 */
function isHealthy(peer: PeerStatus | undefined): boolean {
  return peer !== undefined && peer.active && peer.state !== "snapshot";
}

/**
 * Converts a membership change to a Raft configuration change. `undefined` if only attributes of a member
 * change.
 */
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
