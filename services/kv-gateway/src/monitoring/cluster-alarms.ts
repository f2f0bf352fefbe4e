import { couldBeQuorum, hasVote } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

export interface AlarmFacts extends Pick<
  NodeStatus,
  "alarms" | "joint" | "witnessObjects" | "removedWithAlarm"
> {
  readonly members: readonly Pick<NodeStatus["members"][number], "id" | "role">[];
}

/**
 * Returns the alarms that make a gateway unhealthy. The alarm of a corrupt member doesn't, while the sound voters can be a quorum: that
 * member has stopped itself, and the others serve clients. The state machine accepts writes by the same rule.
 */
export function alarmsOfCluster(facts: AlarmFacts): NodeStatus["alarms"] {
  const { alarms, members, joint, witnessObjects: [object] = [], removedWithAlarm = [] } = facts;
  const voters = {
    ...(joint ?? { incoming: members.filter(hasVote).map(({ id }) => id), outgoing: [] }),
    // A status doesn't say which set has an object. The quorum of an odd set is the same with one.
    ...(object !== undefined && { incomingObject: object, outgoingObject: object }),
  };
  const isSound = (id: bigint): boolean =>
    !alarms.some(({ type, memberId }) => type === "corrupt" && memberId === id);
  if (!couldBeQuorum(voters, isSound)) return alarms;
  const known = [...members.map(({ id }) => id), ...removedWithAlarm];
  return alarms.filter(({ type, memberId }) => type !== "corrupt" || !known.includes(memberId));
}
