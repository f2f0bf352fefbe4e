import type { OutputFlags } from "../../connection/cluster-command";
import { adminDirectory } from "../../connection/installation";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { findTarget } from "../backup/find-target";
import { rememberedIn } from "../restore/remembered-backups";
import type { BackupChoice } from "../restore/restore-flags";

/**
 * Returns the backups to read. The running agent tells how far they reach, and without `--from` where they are.
 *
 * @param why Why the history won't do. It begins the error if no backups are found.
 */
export async function backupsOf(
  flags: OutputFlags & Partial<BackupChoice>,
  cluster: string | undefined,
  why: string,
): Promise<BackupChoice> {
  // A client address leads to an agent only through admin/env.sh. A broker on this machine may be another cluster's.
  const isReached = cluster !== undefined || adminDirectory(process.env, flags.endpoints) !== undefined;
  const known = isReached ? await agentTarget(flags) : undefined;
  const found = flags.from === undefined ? known : undefined;
  const { history, from = found?.target, clusterOf = found?.cluster } = flags;
  const { encryptionKeyFile = found?.encryptionKeyFile } = flags;
  const reach = flags.dataDir === undefined ? "Give a member's --data-dir to reach one, or name" : "Name";
  if (from === undefined)
    throw new CommandError(
      `${why}, and no backup agent answers this command. ${reach} the backups or a snapshot: --from DIRECTORY, s3://BUCKET/PREFIX or FILE.`,
    );
  process.stderr.write(textLine(`Reading the backups in ${from} ...`));
  return {
    from,
    ...(flags.asOf && { asOf: flags.asOf }),
    remembered: await rememberedIn({ target: from, s3Files: found?.s3Files }, flags.dataDir, known),
    s3Files: found?.s3Files,
    ...(clusterOf && { clusterOf }),
    ...(history && { history }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
  };
}

async function agentTarget(flags: OutputFlags): Promise<Awaited<ReturnType<typeof findTarget>> | undefined> {
  try {
    return await findTarget(flags);
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}
