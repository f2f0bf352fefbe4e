import { AccessError, type QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import type { ExportedQuota } from "./export-format";

/** The first cluster version with quotas. */
const QUOTAS_SINCE = 9;

/** Reads all quotas. There are none if this user isn't root, or if the server is an etcd or an earlier build. */
export async function readQuotas(client: QuorateClient): Promise<ExportedQuota[]> {
  const { storageVersion } = await withRetries((options) => client.status(options));
  const [, clusterVersion = 0] = /\+quorate\.(\d+)$/.exec(storageVersion) ?? [];
  if (Number(clusterVersion) < QUOTAS_SINCE) return [];
  const quotas = await withRetries((options) => client.quotas.list(undefined, options));
  try {
    // Other users get only some of the quotas, without an error.
    if (quotas.length > 0) await withRetries((options) => client.auth.users(options));
  } catch (error) {
    if (!(error instanceof AccessError) || error.reason !== "permission-denied") throw error;
    process.stderr.write("Quotas are left out, because only root may read all of them.\n");
    return [];
  }
  return quotas.map(({ prefix, user, limits }) => ({ quota: prefix ? { prefix } : { user: user! }, limits }));
}
