import { QuorateError, type QuorateClient, type Quota } from "@quorate/client";
import { sortByUtilization, toQuotaGauges, keyText, type QuotaGauge } from "@quorate/inspection";

/** The gRPC status codes with which a cluster that doesn't support quotas rejects a request to list them. */
const QUOTAS_UNSUPPORTED_CODES: readonly string[] = ["UNIMPLEMENTED", "FAILED_PRECONDITION"];

/**
 * Returns the usage of each quota limit that the user may see, sorted by utilization, highest first. Returns
 * an empty list for etcd, which has no quotas.
 */
export async function readQuotaGauges(client: QuorateClient): Promise<QuotaGauge[]> {
  try {
    const quotas = await client.quotas.list();
    return sortByUtilization(
      quotas.flatMap((quota) => toQuotaGauges(quotaOwnerOf(quota), quota.limits, quota.use)),
    );
  } catch (error) {
    if (error instanceof QuorateError && QUOTAS_UNSUPPORTED_CODES.includes(error.code)) return [];
    throw error;
  }
}

export function quotaOwnerOf({ prefix, user }: Quota): Pick<QuotaGauge, "kind" | "name"> {
  return prefix === undefined
    ? { kind: "user", name: user ?? "" }
    : { kind: "prefix", name: keyText(prefix) };
}
