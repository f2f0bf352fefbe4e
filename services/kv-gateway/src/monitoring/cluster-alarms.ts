import { couldBeQuorum, hasVote } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

export interface AlarmStatus extends Pick<
  NodeStatus,
  "alarms" | "joint" | "witnessObjects" | "removedWithAlarm"
> {
  readonly members: readonly Pick<NodeStatus["members"][number], "id" | "role">[];
}

/**
 * Returns the alarms that make a gateway unhealthy. A member's CORRUPT alarm is left out while the healthy
 * voters can still form a quorum, because that member has stopped itself and the others serve clients. The
 * state machine uses the same rule to decide whether it accepts writes.
 */
export function clusterWideAlarms(status: AlarmStatus): NodeStatus["alarms"] {
  const { alarms, members, joint, witnessObjects: [witnessKey] = [], removedWithAlarm = [] } = status;
  const voters = {
    ...(joint ?? { incoming: members.filter(hasVote).map(({ id }) => id), outgoing: [] }),
    // The status doesn't say which voter set uses the witness (the external tie-breaker), so assume that both
    // do. For a set with an odd number of voters, a witness doesn't change the quorum.
    ...(witnessKey !== undefined && { incomingObject: witnessKey, outgoingObject: witnessKey }),
  };
  const isHealthy = (id: bigint): boolean =>
    !alarms.some(({ type, memberId }) => type === "corrupt" && memberId === id);
  if (!couldBeQuorum(voters, isHealthy)) return alarms;
  const knownIds = [...members.map(({ id }) => id), ...removedWithAlarm];
  return alarms.filter(({ type, memberId }) => type !== "corrupt" || !knownIds.includes(memberId));
}
