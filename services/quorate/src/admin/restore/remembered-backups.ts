/** The last backups that agents and members have recorded. With them, the restore planner can detect a target that has lost its newest backups. */
import type { RememberedBackup } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { addressOf } from "../../connection/s3-settings";

/**
 * Returns the last backups in a target that the active agent and the member on this machine know of.
 *
 * @param dataDir Default: that of the member which `quorate init` has set up here.
 */
export async function rememberedIn(
  { target, s3Files }: Pick<BackupAccess, "target" | "s3Files">,
  dataDir: string | undefined,
  { status, cluster }: { readonly status?: AgentStatus | undefined; readonly cluster?: string } = {},
): Promise<RememberedBackup[]> {
  const address = await addressOf(target, s3Files);
  return rememberedAt(address, readRecordedBackups(dataDir ?? readableMember()?.dataDir), status, cluster);
}

/**
 * Returns the last backups at an address, according to the agent's status and a member's records.
 *
 * @param recorded The backups that a member has recorded.
 */
export function rememberedAt(
  address: string,
  recorded: readonly KnownBackups[],
  status: AgentStatus | undefined,
  cluster?: string,
): RememberedBackup[] {
  const last = status?.targetAddress === address ? status.last : undefined;
  const fromAgent = last && {
    agent: status!.active.name,
    cluster,
    history: status!.histories?.own,
    revision: last.revision,
    createdAt: last.createdAt,
  };
  const fromMember = recorded.filter(({ target }) => target === address);
  return [...(fromAgent ? [fromAgent] : []), ...fromMember.flatMap(rememberedOf)];
}

/** Converts a member's record of its last backup. The first result has no history, and so applies to whichever history a command reads, because the target may lack the recorded history altogether. */
export function rememberedOf({
  agent,
  cluster,
  revision,
  history,
}: Partial<KnownBackups>): RememberedBackup[] {
  if (agent === undefined || revision === undefined) return [];
  const backup = { agent, cluster, revision };
  return history === undefined ? [backup] : [backup, { ...backup, history }];
}

/** Keeps only the backups of one cluster. Several clusters may share a target. */
export function ofCluster(remembered: readonly RememberedBackup[] = [], name: string): RememberedBackup[] {
  return remembered.filter(({ cluster = name }) => cluster === name);
}

function readRecordedBackups(dataDir: string | undefined): readonly KnownBackups[] {
  try {
    return dataDir === undefined ? [] : readSources(dataDir).backups;
  } catch {
    return []; // the disk may be the one that has failed
  }
}
