import { NO_AUTH_OR_QUOTAS, withAccessRows, type AuthAndQuotas } from "@quorate/state-machine";
import { decodeSnapshotRows } from "@quorate/wire";

/**
 * Reads the users, roles and quotas of a backup. Only the beginning of the backup is read, because they are
 * in `meta`, the first column family.
 */
export async function readAccess(chunks: AsyncIterable<Uint8Array>): Promise<AuthAndQuotas> {
  let access = NO_AUTH_OR_QUOTAS;
  for await (const chunk of chunks)
    for (const rows of decodeSnapshotRows(chunk)) {
      if (rows.column !== "meta") return access;
      access = withAccessRows(access, rows);
    }
  return access;
}
