/** `quorate backup verify`: the rehearsal of a restore. */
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
  readonly all?: boolean;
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
  knowledge: ClusterBackupInfo,
  id: string | undefined,
  {
    all = false,
    history = id === undefined ? knowledge.history : undefined,
    scratchDirectory = tmpdir(),
  }: VerifyFlags,
): Promise<Manifest> {
  if (all) await verifyAllChecksums(repository);
  const choice = {
    remembered: knowledge.remembered,
    ...(history !== undefined && { history }),
    ...(id !== undefined && { backup: id }),
  };
  const args = process.argv.slice(2).filter((arg) => arg !== "--all" && arg !== id);
  const restorePoint = await findRestorePoint(repository, choice, ({ point }) =>
    rewriteCommandLine(args, [], [point.id]),
  );
  tuneForBulkData();
  const { point } = await restorePoint.read(async (plan, state): Promise<RestorePlan> => {
    using rows = new RowProgress(plan.point);
    await hashInScratchDirectory({ ...state, scratchDirectory, progress: rows.progress });
    return plan;
  });
  for (const backup of all ? [] : point.chain) process.stdout.write(intactLine(backup));
  process.stdout.write(textLine(`Revision ${point.revision} can be restored.`));
  // Backups that are encrypted with a former key are intact, and are meant to stay.
  const corrupt = restorePoint.problems().filter(({ error }) => error.code !== "backup-key");
  if (id === undefined && corrupt.length > 0) throw unusableBackupsError(corrupt.length);
  return point.chain.at(-1)!;
}

/**
 * Checks each backup against its checksums.
 *
 * @throws {CommandError} A backup can't be used.
 */
async function verifyAllChecksums(repository: BackupRepository): Promise<void> {
  const { manifests: listed, problems } = await repository.list(() => false);
  // A continuous backup writes its first segments while its full backup is still running. Those are skipped.
  const streamsWithFullBackup = new Set(
    listed.flatMap(({ kind, stream }) => (kind === "full" && stream ? stream.id : [])),
  );
  const manifests = listed.filter(
    ({ stream }) => stream === undefined || streamsWithFullBackup.has(stream.id),
  );
  // Problems of listed backups are left out here, because reading them below finds these again.
  const faults = problems.filter((problem) => !listed.some((manifest) => manifest.id === problem.id));
  for (const { error } of faults) process.stderr.write(textLine(error.message));
  const links = chainLinksById(manifests);
  const bad = new Set<Manifest>();
  const bar = new ProgressBar(process.stderr);
  const totalBytes = manifests.reduce((sum, { data }) => sum + data.bytes, 0);
  let earlierBytes = 0;
  const progress = (bytes: number): void =>
    bar.show(
      `${sizeText(earlierBytes + bytes)} of ${sizeText(totalBytes)} read`,
      (earlierBytes + bytes) / totalBytes,
    );
  for (const manifest of manifests) {
    try {
      const link = links.get(manifest.id);
      // Throws an error that names the missing backup.
      if (link === undefined) requireChain(manifests, manifest.id);
      await repository.verify(manifest, progress).finally(() => bar.clear());
      earlierBytes += manifest.data.bytes;
      const parent = link?.previous?.backup;
      if (parent !== undefined && bad.has(parent)) {
        bad.add(manifest);
        process.stderr.write(
          textLine(`Backup ${manifest.id} can't be restored, because it needs ${parent.id}`),
        );
      } else process.stdout.write(intactLine(manifest));
    } catch (error) {
      // The agent has merged this backup into another one, and has checked both while doing so.
      if (error instanceof BackupRemovedError) continue;
      if (!isExpectedBackupError(error)) throw error;
      bad.add(manifest);
      process.stderr.write(textLine(error.message));
    }
  }
  if (faults.length + bad.size > 0) throw unusableBackupsError(faults.length + bad.size);
}

function intactLine({ id, data }: Manifest): Uint8Array {
  return textLine(`${id} is whole, ${sizeText(data.bytes)}`);
}

function unusableBackupsError(count: number): CommandError {
  return new UnusableBackupsError(`${count} of the backups can't be used.`);
}
