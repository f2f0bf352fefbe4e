import type { Problem } from "./advice";
import { shareText, shortened } from "./amounts";
import { quotaAmountText, type QuotaGauge, type QuotaLimitName } from "./quotas";

const NEARLY_USED_PART = 0.8;
const PROBLEMS_MAX = 5;

/** What helps when a limit is reached. Rates are left out: a client may well use all of its rate. */
const REMEDIES: Partial<Record<QuotaLimitName, string>> = {
  bytes: "Delete keys",
  keys: "Delete keys",
  "history-bytes": "Compact",
  leases: "Revoke leases",
  watchers: "Close watches",
};

/** Names the first few quotas that are nearly used up. @param gauges The fullest come first. */
export function fullQuotaProblems(gauges: readonly QuotaGauge[]): Problem[] {
  return gauges
    .filter(({ resource, limit, used }) => resource in REMEDIES && used > limit * NEARLY_USED_PART)
    .slice(0, PROBLEMS_MAX)
    .map(({ kind, name, resource, limit, used }) => ({
      subject: "quota",
      state: "warning",
      text:
        `${kind} ${shortened(name)} uses ${shareText(used, limit)} of its quota on ${resource}: ` +
        `${quotaAmountText(resource, used)} of ${quotaAmountText(resource, limit)}`,
      remedy: `${REMEDIES[resource]!}, or set the quota again with a higher --${resource}.`,
    }));
}
