import {
  BackupRemovedError,
  chainOf,
  findChain,
  linksOf,
  type BackupRepository,
  type Manifest,
} from "@quorate/backup";
import { sizeText } from "@quorate/inspection";
import { textLine } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";
import { isExpected } from "./target-access";
import { ProgressBar } from "../../terminal/progress-line";

/** `quorate backup verify`: reads one chain, the newest chains, or all backups. @throws {CommandError} One can't be used. */
export async function verify(
  repository: BackupRepository,
  id: string | undefined,
  all: boolean,
): Promise<void> {
  const { manifests: listed, problems, histories } = await repository.list();
  // A continuous backup writes its first pieces while its full backup still runs.
  const based = new Set(listed.flatMap(({ kind, stream }) => (kind === "full" && stream ? stream.id : [])));
  const isBased = ({ stream }: Manifest): boolean => stream === undefined || based.has(stream.id);
  const manifests = listed.filter(isBased);
  if (manifests.length < listed.length)
    printWarning(
      "the newest changes can't be restored: the full backup before them is missing, or not complete yet",
    );
  // Reading finds the faults of the others.
  const unlisted = problems.filter((problem) => !listed.some((one) => one.id === problem.id));
  const faults = unlisted.filter((problem) => all || id === undefined || problem.id === id);
  for (const { error } of faults) process.stderr.write(textLine(error.message));
  if (id !== undefined && faults.length === 0 && findChain(listed, id) === undefined)
    await repository.find(id);
  // Nothing here tells which of several clusters is meant.
  const newest = histories
    .filter(({ isReplaced }) => !isReplaced)
    .flatMap(({ backups }) => backups.findLast(isBased)?.id ?? []);
  const lasts = id === undefined ? newest : faults.length > 0 ? [] : [id];
  const wanted = all ? manifests : [...new Set(lasts.flatMap((last) => chainOf(manifests, last).chain))];
  const [links, bad] = [linksOf(manifests), new Set<Manifest>()];
  const [bar, totalBytes] = [
    new ProgressBar(process.stderr),
    wanted.reduce((sum, { data }) => sum + data.bytes, 0),
  ];
  let earlierBytes = 0;
  const progress = (bytes: number): void =>
    bar.show(
      `${sizeText(earlierBytes + bytes)} of ${sizeText(totalBytes)} read`,
      (earlierBytes + bytes) / totalBytes,
    );
  for (const manifest of wanted) {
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
      } else process.stdout.write(textLine(`${manifest.id} is whole, ${sizeText(manifest.data.bytes)}`));
    } catch (error) {
      // The agent has read it and checked the merged backup.
      if (error instanceof BackupRemovedError) continue;
      if (!isExpected(error)) throw error;
      bad.add(manifest);
      process.stderr.write(textLine(error.message));
    }
  }
  const failed = faults.length + bad.size;
  if (failed > 0) throw new CommandError(`${failed} of the backups can't be used.`);
  if (wanted.length === 0) throw new CommandError("There are no backups.");
}
