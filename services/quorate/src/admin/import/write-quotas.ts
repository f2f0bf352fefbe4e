import { bytesToHex } from "@quorate/base";
import type { QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import type { ExportedQuota } from "../export/export-format";

/**
 * Sets the quotas that the cluster lacks. Existing ones aren't changed.
 *
 * @returns How many existed already.
 */
export async function writeQuotas(client: QuorateClient, quotas: readonly ExportedQuota[]): Promise<number> {
  if (quotas.length === 0) return 0;
  const existing = new Set(
    (await withRetries((options) => client.quotas.list(undefined, options))).map(ownerKey),
  );
  const missing = quotas.filter(({ quota }) => !existing.has(ownerKey(quota)));
  await forEachConcurrently(missing, async ({ quota, limits }) => {
    await withRetries((options) => client.quotas.set(quota, limits, options));
  });
  return quotas.length - missing.length;
}

function ownerKey({
  prefix,
  user,
}: {
  readonly prefix?: Uint8Array | undefined;
  readonly user?: string | undefined;
}): string {
  return prefix === undefined ? `user ${user}` : bytesToHex(prefix);
}
