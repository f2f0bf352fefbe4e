import { AccessError, type QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import type { ExportedQuota } from "./export-format";
import { isQuorate } from "./server-kind";

/** Reads all quotas. Returns an empty list if this user isn't root, or if the server is etcd. */
export async function readQuotas(client: QuorateClient): Promise<ExportedQuota[]> {
  if (!(await isQuorate(client))) return [];
  const quotas = await withRetries((options) => client.quotas.list(undefined, options));
  try {
    // A non-root user gets only some of the quotas, without an error. So check that this user is root, by
    // listing the users: that request fails for everyone else.
    if (quotas.length > 0) await withRetries((options) => client.auth.users(options));
  } catch (error) {
    if (!(error instanceof AccessError) || error.reason !== "permission-denied") throw error;
    process.stderr.write("Quotas are left out, because only root may read all of them.\n");
    return [];
  }
  return quotas.map(({ prefix, user, limits }) => ({ quota: prefix ? { prefix } : { user: user! }, limits }));
}
