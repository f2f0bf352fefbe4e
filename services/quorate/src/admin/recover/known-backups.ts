import { existsSync } from "node:fs";
import { messageOf } from "@quorate/base";
import { BACKUP_COPY_NAME, type SurveyGap } from "@quorate/lifecycle";
import { memberLogin } from "@quorate/member";
import { readSources, type KnownBackups } from "@quorate/raft-node";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { BrokerConnection } from "../backup/broker-connection";
import { accessOfAgent } from "../backup/find-target";
import { resolveStoreAddress } from "../../connection/s3-settings";

/** A directory or bucket that has, or should have, backups of the cluster. */
export type KnownTarget = BackupAccess & Partial<Pick<KnownBackups, "agent" | "cluster" | "revision">>;

/**
 * Returns every known backup target. The targets come from three sources: the records in these data
 * directories, the running backup agent, and this machine's settings.
 */
export async function knownTargets(
  directories: readonly string[],
): Promise<{ readonly targets: readonly KnownTarget[]; readonly gaps: readonly SurveyGap[] }> {
  const unreadableSources: SurveyGap[] = [];
  const recordedTargets = directories.flatMap((directory) => {
    try {
      return readSources(directory).backups;
    } catch (error) {
      const reason = `the note of where they are can't be read in ${directory}: ${messageOf(error)}`;
      unreadableSources.push({
        name: BACKUP_COPY_NAME,
        why: reason,
        howToRead: "Say with --from where the backups are.",
      });
      return [];
    }
  });
  const installedMember = readableMember();
  const installedBackupSettings =
    installedMember && directories.includes(installedMember.dataDir) ? installedMember.backups : undefined;
  const installedTarget = installedBackupSettings && {
    ...installedBackupSettings,
    target: await resolveStoreAddress(installedBackupSettings.target, installedBackupSettings.s3Files),
  };
  // The backup agent is queried too, because a member that has only just connected to the agent hasn't
  // recorded the agent's target yet.
  const targetFromAgent = await fetchAgentTarget(directories, installedTarget);
  // Skip a configured backup directory that doesn't exist: no agent has written backups there yet.
  const isInstalledTargetInUse =
    installedTarget !== undefined &&
    (installedTarget.target.startsWith("s3://") || existsSync(installedTarget.target));
  const allTargets: KnownTarget[] = [
    ...recordedTargets,
    ...(targetFromAgent ? [targetFromAgent] : []),
    ...(isInstalledTargetInUse && !targetFromAgent ? [installedTarget] : []),
  ];
  const targets = [...Map.groupBy(allTargets, ({ target }) => target).values()].map((entriesOfSameTarget) => {
    const [targetWithHighestRevision] = entriesOfSameTarget.toSorted(
      (a, b) => (b.revision ?? 0) - (a.revision ?? 0),
    );
    const keyFiles = entriesOfSameTarget.flatMap(({ encryptionKeyFile }) => encryptionKeyFile ?? []);
    return {
      ...targetWithHighestRevision!,
      encryptionKeyFile: keyFiles.find((path) => existsSync(path)) ?? keyFiles[0],
      s3Files: entriesOfSameTarget.find(({ s3Files }) => s3Files !== undefined)?.s3Files,
    };
  });
  return { targets, gaps: unreadableSources };
}

async function fetchAgentTarget(
  directories: readonly string[],
  installedTarget: BackupAccess | undefined,
): Promise<KnownTarget | undefined> {
  for (const login of directories.flatMap((directory) => memberLogin(directory, "admin", "inner") ?? [])) {
    await using brokerConnection = await BrokerConnection.open({ ...login, timeout: "2" }).catch(
      () => undefined,
    );
    const status = await brokerConnection?.status().catch(() => undefined);
    if (status !== undefined)
      return {
        ...accessOfAgent(status, installedTarget),
        agent: status.active.name,
        revision: status.last?.revision,
      };
  }
  return undefined;
}
