import { existsSync } from "node:fs";
import { messageOf } from "@quorate/base";
import { BACKUP, type SurveyGap } from "@quorate/lifecycle";
import { memberLogin } from "@quorate/member";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { BrokerConnection } from "../backup/broker-connection";
import { accessOfAgent } from "../backup/find-target";
import { resolveStoreAddress } from "../../connection/s3-settings";

/** A store that has backups of the cluster, or should have. */
export type KnownTarget = BackupAccess & Partial<Pick<KnownBackups, "agent" | "cluster" | "revision">>;

/**
 * Returns every known backup target: those that the members in these directories have recorded, that of their
 * agent, and that in this machine's settings.
 */
export async function knownTargets(
  directories: readonly string[],
): Promise<{ readonly targets: readonly KnownTarget[]; readonly gaps: readonly SurveyGap[] }> {
  const gaps: SurveyGap[] = [];
  const remembered = directories.flatMap((directory) => {
    try {
      return readSources(directory).backups;
    } catch (error) {
      const why = `the note of where they are can't be read in ${directory}: ${messageOf(error)}`;
      gaps.push({ name: BACKUP, why, howToRead: "Say with --from where the backups are." });
      return [];
    }
  });
  const member = readableMember();
  const backups = member && directories.includes(member.dataDir) ? member.backups : undefined;
  const installed = backups && {
    ...backups,
    target: await resolveStoreAddress(backups.target, backups.s3Files),
  };
  // The agent is queried too, because a member that has only just connected to it has recorded nothing yet.
  const agentsTarget = await agentTarget(directories, installed);
  // A directory that no agent has made yet has no backups.
  const isUsed =
    installed !== undefined && (installed.target.startsWith("s3://") || existsSync(installed.target));
  const all: KnownTarget[] = [
    ...remembered,
    ...(agentsTarget ? [agentsTarget] : []),
    ...(isUsed && !agentsTarget ? [installed] : []),
  ];
  const targets = [...Map.groupBy(all, ({ target }) => target).values()].map((duplicates) => {
    const [mostAdvanced] = duplicates.toSorted((a, b) => (b.revision ?? 0) - (a.revision ?? 0));
    const keyFiles = duplicates.flatMap(({ encryptionKeyFile }) => encryptionKeyFile ?? []);
    return {
      ...mostAdvanced!,
      encryptionKeyFile: keyFiles.find((path) => existsSync(path)) ?? keyFiles[0],
      s3Files: duplicates.find(({ s3Files }) => s3Files !== undefined)?.s3Files,
    };
  });
  return { targets, gaps };
}

async function agentTarget(
  directories: readonly string[],
  installed: BackupAccess | undefined,
): Promise<KnownTarget | undefined> {
  for (const login of directories.flatMap((directory) => memberLogin(directory, "admin", "inner") ?? [])) {
    await using agents = await BrokerConnection.open({ ...login, timeout: "2" }).catch(() => undefined);
    const status = await agents?.status().catch(() => undefined);
    if (status !== undefined)
      return {
        ...accessOfAgent(status, installed),
        agent: status.active.name,
        revision: status.last?.revision,
      };
  }
  return undefined;
}
