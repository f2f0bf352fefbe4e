import { bytesToHex } from "@quorate/base";
import type { QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import type { ExportedQuota } from "../export/export-format";

/**
 * Sets the quotas that the cluster lacks. Existing quotas aren't changed.
 *
 * @returns The number of quotas that already existed.
 */
export async function writeQuotas(client: QuorateClient, quotas: readonly ExportedQuota[]): Promise<number> {
  if (quotas.length === 0) return 0;
  const existingQuotaOwnerIds = new Set(
    (await withRetries((options) => client.quotas.list(undefined, options))).map(quotaOwnerId),
  );
  const missingQuotas = quotas.filter(({ quota }) => !existingQuotaOwnerIds.has(quotaOwnerId(quota)));
  await forEachConcurrently(missingQuotas, async ({ quota, limits }) => {
    await withRetries((options) => client.quotas.set(quota, limits, options));
  });
  return quotas.length - missingQuotas.length;
}

function quotaOwnerId({
  prefix,
  user,
}: {
  readonly prefix?: Uint8Array | undefined;
  readonly user?: string | undefined;
}): string {
  return prefix === undefined ? `user ${user}` : bytesToHex(prefix);
}
