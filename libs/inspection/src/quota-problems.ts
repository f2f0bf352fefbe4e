import type { Problem } from "./advice";
import { percentText, truncateText } from "./amounts";
import { quotaAmountText, type QuotaGauge, type QuotaLimitName } from "./quotas";

/** A quota gets a warning once more than this fraction of its limit is used. */
const WARNING_USAGE_RATIO = 0.8;
const LISTED_PROBLEMS_MAX = 5;

/**
 * The remedy for each kind of quota, shown when the quota is nearly used up. Rate limits get no warning,
 * because using the full rate is normal.
 */
const REMEDY_BY_QUOTA_RESOURCE: Partial<Record<QuotaLimitName, string>> = {
  bytes: "Delete keys",
  keys: "Delete keys",
  "history-bytes": "Compact",
  leases: "Revoke leases",
  watchers: "Close watches",
};

/**
 * Returns warnings for the first few quotas that are nearly used up.
 *
 * @param gauges The quotas with their usage, sorted by utilization, highest first.
 */
export function fullQuotaProblems(gauges: readonly QuotaGauge[]): Problem[] {
  return gauges
    .filter(
      ({ resource, limit, used }) =>
        resource in REMEDY_BY_QUOTA_RESOURCE && used > limit * WARNING_USAGE_RATIO,
    )
    .slice(0, LISTED_PROBLEMS_MAX)
    .map(({ kind, name, resource, limit, used }) => ({
      subject: "quota",
      state: "warning",
      text:
        `${kind} ${truncateText(name)} uses ${percentText(used, limit)} of its quota on ${resource}: ` +
        `${quotaAmountText(resource, used)} of ${quotaAmountText(resource, limit)}`,
      remedy: `${REMEDY_BY_QUOTA_RESOURCE[resource]!}, or set the quota again with a higher --${resource}.`,
    }));
}
