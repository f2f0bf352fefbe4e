// The utilization of quotas, as commands, the web UI and the metrics show it.
import type { TextTable } from "./activity-rows";
import { numberText, percentText, truncateText, sizeText } from "./amounts";

/** Maps the name of each quota limit, as flags and metrics spell it, to its field in the API. */
export const QUOTA_LIMITS = {
  bytes: "bytes",
  keys: "keys",
  "history-bytes": "historyBytes",
  "write-rate": "writeRate",
  "request-rate": "requestRate",
  leases: "leases",
  watchers: "watchers",
} as const;
export type QuotaLimitName = keyof typeof QUOTA_LIMITS;
export const QUOTA_LIMIT_NAMES = Object.keys(QUOTA_LIMITS) as QuotaLimitName[];

/** An amount for each kind of quota limit: either the limits themselves, or the current usage. */
type QuotaAmounts = { readonly [field in (typeof QUOTA_LIMITS)[QuotaLimitName]]?: number | undefined };

/** One quota limit of a key prefix or a user, with the current usage. */
export interface QuotaGauge {
  readonly kind: "prefix" | "user";
  /** The key prefix or user name. In a prefix, `%` and unprintable bytes are percent-encoded. */
  readonly name: string;
  /** What the quota limits, such as bytes, keys or leases. */
  readonly resource: QuotaLimitName;
  readonly limit: number;
  readonly used: number;
}

/**
 * Pairs each quota limit of a prefix or user with its current usage. Limits whose usage is unknown are left
 * out.
 */
export function toQuotaGauges(
  { kind, name }: Pick<QuotaGauge, "kind" | "name">,
  limits: QuotaAmounts,
  usage: QuotaAmounts,
): QuotaGauge[] {
  const gauges: QuotaGauge[] = [];
  for (const resource of QUOTA_LIMIT_NAMES) {
    const limit = limits[QUOTA_LIMITS[resource]];
    const used = usage[QUOTA_LIMITS[resource]];
    if (limit !== undefined && used !== undefined) gauges.push({ kind, name, resource, limit, used });
  }
  return gauges;
}

export function sortByUtilization(gauges: readonly QuotaGauge[]): QuotaGauge[] {
  return gauges.toSorted((a, b) => b.used / b.limit - a.used / a.limit);
}

export function quotaAmountText(resource: QuotaLimitName, amount: number): string {
  const isSize = resource.endsWith("bytes") || resource === "write-rate";
  return `${isSize ? sizeText(amount) : numberText(amount)}${resource.endsWith("rate") ? "/s" : ""}`;
}

export function quotaTable(gauges: readonly QuotaGauge[], rowsMax: number): TextTable {
  return {
    head: ["Quota", "On", "Used", "Limit", "Share"],
    rows: gauges
      .slice(0, rowsMax)
      .map(({ kind, name, resource, limit, used }) => [
        truncateText(`${kind} ${name}`, 60),
        resource,
        quotaAmountText(resource, used),
        quotaAmountText(resource, limit),
        percentText(used, limit),
      ]),
  };
}
