/** Asks the active agent and the member on this machine which backups a target should have. */
import { rememberedBackupsAt, type RememberedBackup } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { resolveStoreAddress } from "../../connection/s3-settings";

/**
 * Returns the latest backups that should exist in a backup target, according to the active backup agent and
 * the member on this machine.
 *
 * @param dataDir The member's data directory. Default: the directory of the member that `quorate init` has
 *   set up on this machine.
 */
export async function findRememberedBackups(
  { target, s3Files }: Pick<BackupAccess, "target" | "s3Files">,
  dataDir: string | undefined,
  { status, cluster }: { readonly status?: AgentStatus | undefined; readonly cluster?: string } = {},
): Promise<RememberedBackup[]> {
  const address = await resolveStoreAddress(target, s3Files);
  return rememberedBackupsAt(
    address,
    readRecordedBackups(dataDir ?? readableMember()?.dataDir),
    status,
    cluster,
  );
}

/** Keeps only the backups of one cluster. Several clusters may share a target. */
export function filterByCluster(
  rememberedBackups: readonly RememberedBackup[] = [],
  clusterName: string,
): RememberedBackup[] {
  return rememberedBackups.filter(({ cluster = clusterName }) => cluster === clusterName);
}

function readRecordedBackups(dataDir: string | undefined): readonly KnownBackups[] {
  try {
    return dataDir === undefined ? [] : readSources(dataDir).backups;
  } catch {
    return []; // the data directory may be on the failed disk that made the restore necessary
  }
}
