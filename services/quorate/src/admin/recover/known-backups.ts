import { existsSync } from "node:fs";
import { messageOf } from "@quorate/base";
import { BACKUP, type Gap } from "@quorate/lifecycle";
import { memberLogin } from "@quorate/member";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { BrokerConnection } from "../backup/broker-connection";
import { accessOfAgent } from "../backup/find-target";
import { addressOf } from "../../connection/s3-settings";

/** A store that has backups of the cluster, or should have. */
export type KnownTarget = BackupAccess & Partial<Pick<KnownBackups, "agent" | "cluster" | "revision">>;

/** Returns each store that the members in these directories remember, that their agent names, or that is in this machine's settings. */
export async function knownTargets(
  folders: readonly string[],
): Promise<{ readonly targets: readonly KnownTarget[]; readonly gaps: readonly Gap[] }> {
  const gaps: Gap[] = [];
  const remembered = folders.flatMap((folder) => {
    try {
      return readSources(folder).backups;
    } catch (error) {
      const why = `the note of where they are can't be read in ${folder}: ${messageOf(error)}`;
      gaps.push({ name: BACKUP, why, need: "Say with --from where the backups are." });
      return [];
    }
  });
  const member = readableMember();
  const backups = member && folders.includes(member.dataDir) ? member.backups : undefined;
  const installed = backups && { ...backups, target: await addressOf(backups.target, backups.s3Files) };
  // A member that has only just met its agent remembers nothing yet.
  const live = await agentTarget(folders, installed);
  // A directory that no agent has made yet has no backups.
  const isUsed =
    installed !== undefined && (installed.target.startsWith("s3://") || existsSync(installed.target));
  const all: KnownTarget[] = [
    ...remembered,
    ...(live ? [live] : []),
    ...(isUsed && !live ? [installed] : []),
  ];
  const targets = [...Map.groupBy(all, ({ target }) => target).values()].map((same) => {
    const [furthest] = same.toSorted((a, b) => (b.revision ?? 0) - (a.revision ?? 0));
    const keyFiles = same.flatMap(({ encryptionKeyFile }) => encryptionKeyFile ?? []);
    return {
      ...furthest!,
      encryptionKeyFile: keyFiles.find((path) => existsSync(path)) ?? keyFiles[0],
      s3Files: same.find(({ s3Files }) => s3Files !== undefined)?.s3Files,
    };
  });
  return { targets, gaps };
}

async function agentTarget(
  folders: readonly string[],
  installed: BackupAccess | undefined,
): Promise<KnownTarget | undefined> {
  for (const login of folders.flatMap((folder) => memberLogin(folder, "admin", "inner") ?? [])) {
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
