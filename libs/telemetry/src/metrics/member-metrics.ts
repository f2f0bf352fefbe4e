import { ALARM_NAMES } from "@quorate/protocol";
import type { NodeStatus } from "@quorate/wire";
import type { MetricRegistry, Sample } from "./metric-registry";

/**
 * Registers the metrics that are derived from a member's status, under etcd's names where etcd has the same
 * metric.
 *
 * @param getStatus Returns the member's status, or `undefined` if the status is unknown. The metrics are then
 *   omitted.
 */
export function registerMemberMetrics(
  registry: MetricRegistry,
  getStatus: () => NodeStatus | undefined,
): void {
  type ReadMetric = (status: NodeStatus) => number | readonly Sample[];
  const createRegistrar =
    (metricType: "gauge" | "counter") =>
    (name: string, help: string, read: ReadMetric): void =>
      registry.observe(metricType, name, help, () => {
        const currentStatus = getStatus();
        return currentStatus && read(currentStatus);
      });
  const registerGauge = createRegistrar("gauge");
  const registerCounter = createRegistrar("counter");

  registerGauge("quorate_build_info", "Version and commit of the home member.", (nodeStatus) => {
    const [version = "", commit = ""] = nodeStatus.version.split("+");
    return [{ labels: { version, commit }, value: 1 }];
  });
  registerGauge(
    "etcd_server_proposals_committed_total",
    "Commit index of the home member.",
    ({ commitIndex }) => commitIndex,
  );
  registerGauge(
    "etcd_server_proposals_applied_total",
    "Applied index of the home member.",
    ({ appliedIndex }) => appliedIndex,
  );
  registerGauge(
    "etcd_mvcc_db_total_size_in_bytes",
    "Size that the home member's quota limits, as in etcd. It equals the size in use, because free space in the files doesn't count.",
    ({ storedBytes }) => storedBytes,
  );
  registerGauge(
    "quorate_db_size_on_disk_bytes",
    "Size of the home member's database on disk.",
    ({ dbSizeBytes }) => dbSizeBytes,
  );
  registerGauge(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "Size of all keys and values that the home member stores, with their history. The quota limits this size.",
    ({ storedBytes }) => storedBytes,
  );
  registerGauge(
    "etcd_server_quota_backend_bytes",
    "Quota of the home member; 0: no limit.",
    ({ quotaBytes }) => quotaBytes,
  );
  registerGauge(
    "quorate_held_entry",
    "Index of the log entry that the home member can't apply and waits at; 0: none.",
    ({ heldIndex }) => heldIndex,
  );
  registerCounter(
    "quorate_voided_requests_total",
    "Requests that changed nothing because no member could apply them.",
    ({ voidedRequests }) => voidedRequests,
  );
  registerGauge("etcd_debugging_server_alarms", "1 for each active alarm.", ({ alarms }) =>
    alarms.map(({ type, memberId }) => ({
      labels: { server_id: memberId.toString(16), alarm_type: ALARM_NAMES[type] },
      value: 1,
    })),
  );
  registerCounter(
    "quorate_integrity_checks_total",
    "Finished checks of the home member's data for corruption.",
    ({ integrity }) => [
      { labels: { check: "state_scrub" }, value: integrity.stateScrubs },
      { labels: { check: "log_scrub" }, value: integrity.logScrubs },
      { labels: { check: "hash" }, value: integrity.hashChecks },
    ],
  );
  registerGauge(
    "etcd_debugging_mvcc_current_revision",
    "Current revision of the home member.",
    ({ revision }) => revision,
  );
  registerGauge(
    "etcd_debugging_mvcc_compact_revision",
    "Revision of the last compaction.",
    ({ compactRevision }) => compactRevision,
  );
}
