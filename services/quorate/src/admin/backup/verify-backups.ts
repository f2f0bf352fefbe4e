/** `quorate backup verify`: the rehearsal of a restore. */
import { tmpdir } from "node:os";
import {
  BackupRemovedError,
  chainOf,
  linksOf,
  type BackupRepository,
  type Manifest,
  type RestorePlan,
} from "@quorate/backup";
import { sizeText } from "@quorate/inspection";
import { scratchHash } from "@quorate/restore";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { ProgressBar } from "../../terminal/progress-line";
import { repeatedCommand } from "../../terminal/repeated-command";
import { expectBulkData } from "../bulk-data";
import { findPoint } from "../restore/restore-point";
import { RowProgress } from "../restore/row-progress";
import { isExpected, type TargetKnowledge } from "./target-access";

/** Some backups are corrupt or unreadable. */
export class UnusableBackupsError extends CommandError {}

export interface VerifyFlags {
  readonly all?: boolean;
  readonly history?: string;
  readonly scratchDirectory?: string;
}

/** Restores the newest state, or that of backup `id`, into a temporary directory. @returns The last backup that it needed. @throws {CommandError} That fails, or a backup is corrupt. */
export async function verify(
  repository: BackupRepository,
  knowledge: TargetKnowledge,
  id: string | undefined,
  {
    all = false,
    history = id === undefined ? knowledge.history : undefined,
    scratchDirectory = tmpdir(),
  }: VerifyFlags,
): Promise<Manifest> {
  if (all) await readAll(repository);
  const choice = {
    remembered: knowledge.remembered,
    ...(history !== undefined && { history }),
    ...(id !== undefined && { backup: id }),
  };
  const words = process.argv.slice(2).filter((word) => word !== "--all" && word !== id);
  const found = await findPoint(repository, choice, ({ point }) => repeatedCommand(words, [], [point.id]));
  expectBulkData();
  const { point } = await found.read(async (plan, state): Promise<RestorePlan> => {
    using rows = new RowProgress(plan.point);
    await scratchHash({ ...state, scratchDirectory, progress: rows.progress });
    return plan;
  });
  for (const backup of all ? [] : point.chain) process.stdout.write(wholeLine(backup));
  process.stdout.write(textLine(`Revision ${point.revision} can be restored.`));
  // Backups of a former key are whole, and are meant to stay.
  const corrupt = found.problems().filter(({ error }) => error.code !== "backup-key");
  if (id === undefined && corrupt.length > 0) throw unusable(corrupt.length);
  return point.chain.at(-1)!;
}

/** Checks each backup against its checksums. @throws {CommandError} One can't be used. */
async function readAll(repository: BackupRepository): Promise<void> {
  const { manifests: listed, problems } = await repository.list(() => false);
  // A continuous backup writes its first pieces while its full backup still runs.
  const based = new Set(listed.flatMap(({ kind, stream }) => (kind === "full" && stream ? stream.id : [])));
  const manifests = listed.filter(({ stream }) => stream === undefined || based.has(stream.id));
  // Reading finds the faults of the others.
  const faults = problems.filter((problem) => !listed.some((one) => one.id === problem.id));
  for (const { error } of faults) process.stderr.write(textLine(error.message));
  const links = linksOf(manifests);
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
      if (link === undefined) chainOf(manifests, manifest.id); // throws an error that names the missing backup
      await repository.verify(manifest, progress).finally(() => bar.clear());
      earlierBytes += manifest.data.bytes;
      const before = link?.before?.backup;
      if (before !== undefined && bad.has(before)) {
        bad.add(manifest);
        process.stderr.write(
          textLine(`Backup ${manifest.id} can't be restored, because it needs ${before.id}`),
        );
      } else process.stdout.write(wholeLine(manifest));
    } catch (error) {
      // The agent has read it and checked the merged backup.
      if (error instanceof BackupRemovedError) continue;
      if (!isExpected(error)) throw error;
      bad.add(manifest);
      process.stderr.write(textLine(error.message));
    }
  }
  if (faults.length + bad.size > 0) throw unusable(faults.length + bad.size);
}

function wholeLine({ id, data }: Manifest): Uint8Array {
  return textLine(`${id} is whole, ${sizeText(data.bytes)}`);
}

function unusable(count: number): CommandError {
  return new UnusableBackupsError(`${count} of the backups can't be used.`);
}
