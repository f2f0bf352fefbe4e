import { synchronousCheck, type HealthCheck } from "@quorate/http-server";
import { hasVote } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

/** Fails until the cluster knows this member's name. Others list it as not started before. */
export function publishedCheck(status: () => Pick<NodeStatus, "memberId" | "members">): HealthCheck {
  return synchronousCheck("published", () => {
    const { memberId, members } = status();
    const self = members.find(({ id }) => id === memberId);
    return self === undefined || self.name === "" ? "the member has not published its name yet" : undefined;
  });
}

/**
 * Fails while the member is a learner, but no standby. The gateway's own check uses a list of members that it
 * gets a moment later. Until then, that check takes a learner for a voter.
 */
export function voteCheck(status: () => Pick<NodeStatus, "memberId" | "members">): HealthCheck {
  return synchronousCheck("has_vote", () => {
    const { memberId, members } = status();
    const self = members.find(({ id }) => id === memberId);
    if (self === undefined) return "the member does not know the members of the cluster yet";
    return hasVote(self) || self.isStandby === true ? undefined : `the member is a ${self.role}`;
  });
}
