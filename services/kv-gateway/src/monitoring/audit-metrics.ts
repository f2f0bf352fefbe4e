import type { MetricRegistry } from "@quorate/telemetry";
import type { AuditLog } from "../middleware/audit/audit-log";

/** Registers the metrics of a gateway's audit log. */
export function registerAuditMetrics(
  registry: MetricRegistry,
  log: Pick<AuditLog, "counters" | "isBehind">,
): void {
  registry.observe(
    "counter",
    "quorate_gateway_audit_entries_total",
    "Entries for the audit log, with those that were lost.",
    () => log.counters.entries,
  );
  registry.observe(
    "counter",
    "quorate_gateway_audit_entries_lost_total",
    "Entries that the audit log has lost, usually because the disk did not take them.",
    () => log.counters.lost,
  );
  registry.observe(
    "gauge",
    "quorate_gateway_audit_behind",
    "1 while entries wait because the disk refuses them or is too slow, else 0.",
    () => (log.isBehind ? 1 : 0),
  );
}
