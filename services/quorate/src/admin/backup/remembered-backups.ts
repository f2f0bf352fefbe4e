/** What agents and members know of the backups. It shows the judge a target that lacks the newest ones. */
import { locateBlobStore, type RememberedBackup } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember } from "../../connection/installation";

/**
 * Returns the last backups in a target that the active agent and the member on this machine know of.
 *
 * @param dataDir Default: that of the member which `quorate init` has set up here.
 */
export async function rememberedIn(
  target: string,
  dataDir: string | undefined,
  status?: AgentStatus,
): Promise<RememberedBackup[]> {
  const address = await addressOf(target);
  const last = status?.targetAddress === address ? status.last : undefined;
  const ofAgent = last && {
    agent: status!.active.name,
    history: status!.histories?.own,
    revision: last.revision,
    createdAt: last.createdAt,
  };
  const ofMember = knownAt(dataDir ?? readableMember()?.dataDir).filter((known) => known.target === address);
  return [...(ofAgent ? [ofAgent] : []), ...ofMember.flatMap(rememberedOf)];
}

export function rememberedOf({ agent, revision }: Partial<KnownBackups>): RememberedBackup[] {
  return agent === undefined || revision === undefined ? [] : [{ agent, revision }];
}

/** Returns the one spelling of a store that agents report. */
export function addressOf(target: string): Promise<string> {
  return locateBlobStore(target).then(
    ({ address }) => address,
    () => target,
  );
}

function knownAt(dataDir: string | undefined): readonly KnownBackups[] {
  try {
    return dataDir === undefined ? [] : readSources(dataDir).backups;
  } catch {
    return []; // the disk may be the one that has failed
  }
}
