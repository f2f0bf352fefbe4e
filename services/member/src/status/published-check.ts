import { instantCheck, type HealthCheck } from "@quorate/service";
import type { NodeStatus } from "@quorate/wire";

/** Fails until the cluster knows this member's name. Others list it as not started before. */
export function publishedCheck(status: () => Pick<NodeStatus, "memberId" | "members">): HealthCheck {
  return instantCheck("published", () => {
    const { memberId, members } = status();
    const self = members.find(({ id }) => id === memberId);
    return self === undefined || self.name === "" ? "the member has not published its name yet" : undefined;
  });
}
