import type { OutputFlags } from "../../connection/cluster-command";
import { adminDirectory } from "../../connection/installation";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { findTarget } from "../backup/find-target";
import { findRememberedBackups } from "../restore/remembered-backups";
import type { BackupChoice } from "../restore/restore-flags";

/**
 * Returns the backups to read. The running backup agent reports which backups should exist. If `--from` is
 * not given, the agent also reports where they are stored.
 *
 * @param reason Why the cluster's history isn't enough. This text starts the error message if no backups are
 *   found.
 */
export async function findBackupsToRead(
  flags: OutputFlags & Partial<BackupChoice>,
  cluster: string | undefined,
  reason: string,
): Promise<BackupChoice> {
  // If the command has only a client address, the backup agent can be reached only with the settings from
  // admin/env.sh. A broker that happens to run on this machine may belong to another cluster.
  const canReachAgent = cluster !== undefined || adminDirectory(process.env, flags.endpoints) !== undefined;
  const agentBackups = canReachAgent ? await tryFindBackupTarget(flags) : undefined;
  const defaults = flags.from === undefined ? agentBackups : undefined;
  const { history, from = defaults?.target, clusterOf = defaults?.cluster } = flags;
  const { encryptionKeyFile = defaults?.encryptionKeyFile } = flags;
  const remedy = flags.dataDir === undefined ? "Give a member's --data-dir to reach one, or name" : "Name";
  if (from === undefined)
    throw new CommandError(
      `${reason}, and no backup agent answers this command. ${remedy} the backups or a snapshot: --from DIRECTORY, s3://BUCKET/PREFIX or FILE.`,
    );
  process.stderr.write(textLine(`Reading the backups in ${from} ...`));
  return {
    from,
    ...(flags.asOf && { asOf: flags.asOf }),
    remembered: await findRememberedBackups(
      { target: from, s3Files: defaults?.s3Files },
      flags.dataDir,
      agentBackups,
    ),
    s3Files: defaults?.s3Files,
    ...(clusterOf && { clusterOf }),
    ...(history && { history }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
  };
}

async function tryFindBackupTarget(
  flags: OutputFlags,
): Promise<Awaited<ReturnType<typeof findTarget>> | undefined> {
  try {
    return await findTarget(flags);
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}
