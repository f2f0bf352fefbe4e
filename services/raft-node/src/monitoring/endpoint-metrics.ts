import { isLearnerRole } from "@quorate/quorum";
import { MetricRegistry, registerMemberMetrics } from "@quorate/telemetry";
import type { NodeStatus } from "@quorate/wire";

export interface MeasuredNode {
  status(): NodeStatus;
  /** The metrics that only the member can measure, as text. */
  metrics(): string;
  /** How many leaders the member has seen. */
  leaders(): number;
}

/**
 * Creates the metrics for the raft-node's own `/metrics` endpoint. Gateways show most of them too, but know
 * for themselves who leads.
 *
 * @param node `undefined` until the member runs.
 */
export function createEndpointMetrics(node: () => MeasuredNode | undefined): MetricRegistry {
  const registry = new MetricRegistry();
  const status = (): NodeStatus | undefined => node()?.status();
  const flag = (value: boolean): number => (value ? 1 : 0);
  registry.observe("gauge", "etcd_server_has_leader", "1 if the member knows a leader, else 0.", () =>
    flag(status()?.leader !== undefined),
  );
  registry.observe("gauge", "etcd_server_is_leader", "1 if the member leads.", () => {
    const current = status();
    return current && flag(current.leader === current.memberId);
  });
  registry.observe("gauge", "etcd_server_is_learner", "1 if the member is a learner.", () => {
    const current = status();
    return (
      current && flag(current.members.some(({ id, role }) => id === current.memberId && isLearnerRole(role)))
    );
  });
  registry.observe("gauge", "etcd_server_id", "The member's id, in hex.", () => {
    const current = status();
    return current && [{ labels: { server_id: current.memberId.toString(16) }, value: 1 }];
  });
  registry.observe(
    "counter",
    "etcd_server_leader_changes_seen_total",
    "New leaders that the member has seen.",
    () => {
      return node()?.leaders();
    },
  );
  registerMemberMetrics(registry, status);
  registry.include(() => node()?.metrics() ?? "");
  return registry;
}
