import { isLearnerRole } from "@quorate/quorum";
import { MetricRegistry, registerMemberMetrics } from "@quorate/telemetry";
import type { NodeStatus } from "@quorate/wire";

export interface MeasuredNode {
  status(): NodeStatus;
  /** Returns the metrics that only the member can measure, in Prometheus text format. */
  metrics(): string;
  /** How many leaders the member has seen. */
  leaderChanges(): number;
}

/**
 * Creates the metrics for the raft-node's own `/metrics` endpoint. Gateways expose most of these metrics too,
 * but compute the metrics about the leader from their own knowledge.
 *
 * @param node Returns the raft-node, or `undefined` until the member runs.
 */
export function createEndpointMetrics(node: () => MeasuredNode | undefined): MetricRegistry {
  const registry = new MetricRegistry();
  const status = (): NodeStatus | undefined => node()?.status();
  const toGaugeValue = (value: boolean): number => (value ? 1 : 0);
  registry.observe("gauge", "etcd_server_has_leader", "1 if the member knows a leader, else 0.", () =>
    toGaugeValue(status()?.leader !== undefined),
  );
  registry.observe("gauge", "etcd_server_is_leader", "1 if the member leads.", () => {
    const currentStatus = status();
    return currentStatus && toGaugeValue(currentStatus.leader === currentStatus.memberId);
  });
  registry.observe("gauge", "etcd_server_is_learner", "1 if the member is a learner.", () => {
    const currentStatus = status();
    return (
      currentStatus &&
      toGaugeValue(
        currentStatus.members.some(({ id, role }) => id === currentStatus.memberId && isLearnerRole(role)),
      )
    );
  });
  registry.observe("gauge", "etcd_server_id", "The member's id, in hex.", () => {
    const currentStatus = status();
    return currentStatus && [{ labels: { server_id: currentStatus.memberId.toString(16) }, value: 1 }];
  });
  registry.observe(
    "counter",
    "etcd_server_leader_changes_seen_total",
    "New leaders that the member has seen.",
    () => {
      return node()?.leaderChanges();
    },
  );
  registerMemberMetrics(registry, status);
  registry.include(() => node()?.metrics() ?? "");
  return registry;
}
