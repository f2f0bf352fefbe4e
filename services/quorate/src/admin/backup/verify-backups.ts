/** `quorate backup verify`: tests the backups by restoring them into a temporary directory. */
import { tmpdir } from "node:os";
import {
  BackupRemovedError,
  requireChain,
  chainLinksById,
  type BackupRepository,
  type Manifest,
  type RestorePlan,
  isExpectedBackupError,
} from "@quorate/backup";
import { sizeText } from "@quorate/inspection";
import { hashInScratchDirectory } from "@quorate/restore";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { ProgressBar } from "../../terminal/progress-line";
import { rewriteCommandLine } from "../../terminal/rewrite-command-line";
import { tuneForBulkData } from "../bulk-data";
import { findRestorePoint } from "../restore/restore-point";
import { RowProgress } from "../restore/row-progress";
import { type ClusterBackupInfo } from "./target-access";

/** Some backups are corrupt or unreadable. */
export class UnusableBackupsError extends CommandError {}

export interface VerifyFlags {
  /** If true, all backups are checked for corruption, not only those that the restore needs. */
  readonly all?: boolean;
  /** The id of the backup history (the backups of one cluster) to verify. */
  readonly history?: string;
  readonly scratchDirectory?: string;
}

/**
 * Restores the newest state, or that of backup `id`, into a temporary directory.
 *
 * @returns The last backup that the restore needed.
 * @throws {CommandError} The restore fails, or a backup is corrupt.
 */
export async function verify(
  repository: BackupRepository,
  clusterBackupInfo: ClusterBackupInfo,
  id: string | undefined,
  {
    all = false,
    history = id === undefined ? clusterBackupInfo.history : undefined,
    scratchDirectory = tmpdir(),
  }: VerifyFlags,
): Promise<Manifest> {
  if (all) await verifyAllChecksums(repository);
  const backupChoice = {
    remembered: clusterBackupInfo.remembered,
    ...(history !== undefined && { history }),
    ...(id !== undefined && { backup: id }),
  };
  const argsWithoutBackupChoice = process.argv.slice(2).filter((arg) => arg !== "--all" && arg !== id);
  const restorePoint = await findRestorePoint(repository, backupChoice, ({ point }) =>
    rewriteCommandLine(argsWithoutBackupChoice, [], [point.id]),
  );
  tuneForBulkData();
  const { point } = await restorePoint.read(async (plan, state): Promise<RestorePlan> => {
    using rowProgress = new RowProgress(plan.point);
    await hashInScratchDirectory({ ...state, scratchDirectory, progress: rowProgress.progress });
    return plan;
  });
  for (const backup of all ? [] : point.chain) process.stdout.write(intactLine(backup));
  process.stdout.write(textLine(`Revision ${point.revision} can be restored.`));
  // The error "backup-key" is no corruption. Such a backup is encrypted with a key that is no longer in use,
  // and is kept on purpose.
  const corruptionProblems = restorePoint.problems().filter(({ error }) => error.code !== "backup-key");
  if (id === undefined && corruptionProblems.length > 0)
    throw unusableBackupsError(corruptionProblems.length);
  return point.chain.at(-1)!;
}

/**
 * Checks each backup against its checksums.
 *
 * @throws {CommandError} A backup can't be used.
 */
async function verifyAllChecksums(repository: BackupRepository): Promise<void> {
  const { manifests: listedManifests, problems } = await repository.list(() => false);
  // A continuous backup writes its first incremental segments while its initial full backup is still running.
  // Segments without a finished full backup are skipped.
  const continuousIdsWithFullBackup = new Set(
    listedManifests.flatMap(({ kind, stream }) => (kind === "full" && stream ? stream.id : [])),
  );
  const manifests = listedManifests.filter(
    ({ stream }) => stream === undefined || continuousIdsWithFullBackup.has(stream.id),
  );
  // Leave out the problems of backups that have a manifest, because verifying those backups below reports the
  // same problems.
  const unlistedBackupProblems = problems.filter(
    (problem) => !listedManifests.some((manifest) => manifest.id === problem.id),
  );
  for (const { error } of unlistedBackupProblems) process.stderr.write(textLine(error.message));
  const chainLinks = chainLinksById(manifests);
  const unusableBackups = new Set<Manifest>();
  const progressBar = new ProgressBar(process.stderr);
  const totalBytes = manifests.reduce((sum, { data }) => sum + data.bytes, 0);
  let verifiedBytes = 0;
  const showProgress = (bytes: number): void =>
    progressBar.show(
      `${sizeText(verifiedBytes + bytes)} of ${sizeText(totalBytes)} read`,
      (verifiedBytes + bytes) / totalBytes,
    );
  for (const manifest of manifests) {
    try {
      const link = chainLinks.get(manifest.id);
      // Throws an error that names the missing backup.
      if (link === undefined) requireChain(manifests, manifest.id);
      await repository.verify(manifest, showProgress).finally(() => progressBar.clear());
      verifiedBytes += manifest.data.bytes;
      const parent = link?.previous?.backup;
      if (parent !== undefined && unusableBackups.has(parent)) {
        unusableBackups.add(manifest);
        process.stderr.write(
          textLine(`Backup ${manifest.id} can't be restored, because it needs ${parent.id}`),
        );
      } else process.stdout.write(intactLine(manifest));
    } catch (error) {
      // The backup is gone because the backup agent has just merged it into another backup. The agent checked
      // both during the merge, so it can be skipped.
      if (error instanceof BackupRemovedError) continue;
      if (!isExpectedBackupError(error)) throw error;
      unusableBackups.add(manifest);
      process.stderr.write(textLine(error.message));
    }
  }
  if (unlistedBackupProblems.length + unusableBackups.size > 0)
    throw unusableBackupsError(unlistedBackupProblems.length + unusableBackups.size);
}

function intactLine({ id, data }: Manifest): Uint8Array {
  return textLine(`${id} is whole, ${sizeText(data.bytes)}`);
}

function unusableBackupsError(count: number): CommandError {
  return new UnusableBackupsError(`${count} of the backups can't be used.`);
}
