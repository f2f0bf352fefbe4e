import type { OutputFlags } from "../../connection/cluster-command";
import { adminDirectory } from "../../connection/installation";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { findTarget } from "../backup/find-target";
import { findRememberedBackups } from "../restore/remembered-backups";
import type { BackupChoice } from "../restore/restore-flags";

/**
 * Returns the location of the backups to read, and the settings for opening them. A running backup agent is
 * asked which backups should exist. Without `--from`, the agent also supplies the location.
 *
 * @param reason Why the cluster's own revision history can't supply the keys. If no backups are found, the
 *   error message starts with this text.
 */
export async function findBackupsToRead(
  flags: OutputFlags & Partial<BackupChoice>,
  cluster: string | undefined,
  reason: string,
): Promise<BackupChoice> {
  // The backup agent is reached through a broker. If the command connects only to a gRPC endpoint, the
  // cluster's broker is known only from `admin/env.sh`, which `quorate init` wrote. Other brokers on this
  // machine aren't tried, because they may belong to another cluster.
  const canReachAgent = cluster !== undefined || adminDirectory(process.env, flags.endpoints) !== undefined;
  const targetFromAgent = canReachAgent ? await tryFindBackupTarget(flags) : undefined;
  const defaultTarget = flags.from === undefined ? targetFromAgent : undefined;
  const { history, from = defaultTarget?.target, clusterOf = defaultTarget?.cluster } = flags;
  const { encryptionKeyFile = defaultTarget?.encryptionKeyFile } = flags;
  const remedyOpening =
    flags.dataDir === undefined ? "Give a member's --data-dir to reach one, or name" : "Name";
  if (from === undefined)
    throw new CommandError(
      `${reason}, and no backup agent answers this command. ${remedyOpening} the backups or a snapshot: --from DIRECTORY, s3://BUCKET/PREFIX or FILE.`,
    );
  process.stderr.write(textLine(`Reading the backups in ${from} ...`));
  return {
    from,
    ...(flags.asOf && { asOf: flags.asOf }),
    remembered: await findRememberedBackups(
      { target: from, s3Files: defaultTarget?.s3Files },
      flags.dataDir,
      targetFromAgent,
    ),
    s3Files: defaultTarget?.s3Files,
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
