/** What agents and members know of the backups. It shows the judge a target that lacks the newest ones. */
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
  return rememberedAt(address, knownAt(dataDir ?? readableMember()?.dataDir), status, cluster);
}

/** @param known What a member remembers. */
export function rememberedAt(
  address: string,
  known: readonly KnownBackups[],
  status: AgentStatus | undefined,
  cluster?: string,
): RememberedBackup[] {
  const last = status?.targetAddress === address ? status.last : undefined;
  const ofAgent = last && {
    agent: status!.active.name,
    cluster,
    history: status!.histories?.own,
    revision: last.revision,
    createdAt: last.createdAt,
  };
  const ofMember = known.filter(({ target }) => target === address);
  return [...(ofAgent ? [ofAgent] : []), ...ofMember.flatMap(rememberedOf)];
}

/** The first result holds whichever history a command reads, because the target may lack the remembered one altogether. */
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

/** Several clusters may share a target. */
export function ofCluster(remembered: readonly RememberedBackup[] = [], name: string): RememberedBackup[] {
  return remembered.filter(({ cluster = name }) => cluster === name);
}

function knownAt(dataDir: string | undefined): readonly KnownBackups[] {
  try {
    return dataDir === undefined ? [] : readSources(dataDir).backups;
  } catch {
    return []; // the disk may be the one that has failed
  }
}
