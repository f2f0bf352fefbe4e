/** Asks the active agent and the member on this machine which backups a target should have. */
import { rememberedBackupsAt, type RememberedBackup } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { resolveStoreAddress } from "../../connection/s3-settings";

/**
 * Returns the last backups in a target that the active agent and the member on this machine know of.
 *
 * @param dataDir Default: that of the member which `quorate init` has set up here.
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
  remembered: readonly RememberedBackup[] = [],
  name: string,
): RememberedBackup[] {
  return remembered.filter(({ cluster = name }) => cluster === name);
}

function readRecordedBackups(dataDir: string | undefined): readonly KnownBackups[] {
  try {
    return dataDir === undefined ? [] : readSources(dataDir).backups;
  } catch {
    return []; // the disk may be the one that has failed
  }
}
