import { synchronousCheck, type HealthCheck } from "@quorate/http-server";
import { hasVote } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

/**
 * Returns a readiness check that fails until this member has published its name to the cluster. Until then,
 * the member list shows it as not started.
 */
export function publishedCheck(status: () => Pick<NodeStatus, "memberId" | "members">): HealthCheck {
  return synchronousCheck("published", () => {
    const { memberId, members } = status();
    const self = members.find(({ id }) => id === memberId);
    return self === undefined || self.name === "" ? "the member has not published its name yet" : undefined;
  });
}

/**
 * Returns a readiness check that fails while the member is a learner, unless it is a standby. The gateway's
 * similar check is not enough: the gateway gets the member list a moment later, and assumes until then that
 * the member is a voter.
 */
export function voteCheck(status: () => Pick<NodeStatus, "memberId" | "members">): HealthCheck {
  return synchronousCheck("has_vote", () => {
    const { memberId, members } = status();
    const self = members.find(({ id }) => id === memberId);
    if (self === undefined) return "the member does not know the members of the cluster yet";
    return hasVote(self) || self.isStandby === true ? undefined : `the member is a ${self.role}`;
  });
}
