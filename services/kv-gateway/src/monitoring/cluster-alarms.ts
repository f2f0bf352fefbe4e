import { couldBeQuorum, hasVote } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

export interface AlarmStatus extends Pick<
  NodeStatus,
  "alarms" | "joint" | "witnessObjects" | "removedWithAlarm"
> {
  readonly members: readonly Pick<NodeStatus["members"][number], "id" | "role">[];
}

/**
 * Returns the alarms that make a gateway unhealthy. The alarm of a corrupt member doesn't, while the healthy
 * voters can form a quorum: that member has stopped itself, and the others serve clients. The state machine
 * accepts writes by the same rule.
 */
export function clusterWideAlarms(status: AlarmStatus): NodeStatus["alarms"] {
  const { alarms, members, joint, witnessObjects: [witnessKey] = [], removedWithAlarm = [] } = status;
  const voters = {
    ...(joint ?? { incoming: members.filter(hasVote).map(({ id }) => id), outgoing: [] }),
    // A status doesn't say which voter set has a witness key. The quorum of an odd set is the same with one.
    ...(witnessKey !== undefined && { incomingObject: witnessKey, outgoingObject: witnessKey }),
  };
  const isHealthy = (id: bigint): boolean =>
    !alarms.some(({ type, memberId }) => type === "corrupt" && memberId === id);
  if (!couldBeQuorum(voters, isHealthy)) return alarms;
  const knownIds = [...members.map(({ id }) => id), ...removedWithAlarm];
  return alarms.filter(({ type, memberId }) => type !== "corrupt" || !knownIds.includes(memberId));
}
