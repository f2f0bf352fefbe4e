import {
  findHistory,
  HistoryChoiceError,
  chainLinksById,
  planDiscard,
  planExpiry,
  unusableBackupIds,
  type BackupRepository,
  type History,
  type Manifest,
  type RetentionPolicy,
} from "@quorate/backup";
import { RETENTION_DEFAULT } from "@quorate/backup-agent";
import { messageOf } from "@quorate/base";
import { sizeText } from "@quorate/inspection";
import type { Command } from "commander";
import { jsonLine, textLine, wantsJson } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { confirm } from "../../terminal/confirm";
import { isoTimeWithoutMs } from "../../terminal/time-text";
import { historyTable } from "../restore/history-table";
import { withBackupErrors, storeCommand, withRepository, type StoreFlags } from "./target-access";
import { ProgressLine } from "../../terminal/progress-line";

type TargetContents = Awaited<ReturnType<BackupRepository["list"]>>;

interface PruneFlags extends StoreFlags, Partial<Record<`keep${Capitalize<keyof RetentionPolicy>}`, string>> {
  readonly removeHistory?: readonly string[];
  readonly history?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

/**
 * Builds `quorate backup prune`, which removes backups that no backup agent removes by itself. The command
 * only deletes, so it also works if the backup target is full.
 */
export function pruneCommand(): Command {
  const command = storeCommand("prune")
    .description("remove the backups of other histories, or old backups; shows its plan first")
    .option(
      "--remove-history <id>",
      "remove the backups of this history, except those that another one continues; may be repeated",
      (id: string, others: readonly string[] | undefined) => [...(others ?? []), id],
    );
  for (const [name, count] of Object.entries(RETENTION_DEFAULT))
    command.option(
      `--keep-${name} <count>`,
      `remove old backups as an agent with this option does (${count})`,
    );
  return command
    .option(
      "--history <id>",
      "with --keep-*: the history whose old backups are removed (the only current one)",
    )
    .option("--dry-run", "show the plan, and remove nothing")
    .option("--yes", "remove the backups without asking")
    .action((flags: PruneFlags) =>
      withBackupErrors(() => {
        const policy = parseRetentionPolicy(flags);
        if (policy === undefined && flags.history !== undefined)
          throw usageError("--history needs a --keep-* option. To remove a history, give --remove-history.");
        return withRepository(flags, (repository) => prune(repository, policy, flags));
      }),
    );
}

async function prune(
  repository: BackupRepository,
  policy: RetentionPolicy | undefined,
  flags: PruneFlags,
): Promise<void> {
  const isJson = wantsJson(flags);
  const contents = await repository.list(() => false);
  const { histories, problems } = contents;
  for (const { error } of problems) process.stderr.write(textLine(error.message));
  if (histories.length === 0)
    throw new CommandError(`There are no backups${problems.length > 0 ? " that can be read" : ""}.`);
  process.stderr.write(`${historyTable(histories)}\n`);
  const backupsToRemove = planRemoval(contents, policy, flags);
  const plannedIds = backupsToRemove.map(({ id }) => id);
  process.stdout.write(isJson ? jsonLine({ remove: plannedIds }) : planText(contents, backupsToRemove));
  for (const { id, isReplaced } of histories)
    if (!isReplaced && flags.removeHistory?.includes(id) === true)
      printWarning(
        `Nothing has replaced ${id}. Its cluster may still run, or these may be the only backups of one that has lost its disk`,
      );
  if (backupsToRemove.length === 0 || flags.dryRun === true) return;
  if (flags.yes !== true) await confirm("Remove these backups for good? [y/N] ");
  // Plan the removal again. While the prompt was open, an agent may have made an incremental backup on top of
  // one of these backups, or a backup that should stay may have been lost.
  const confirmedBackups = planRemoval(await repository.list(() => false), policy, flags).filter(({ id }) =>
    plannedIds.includes(id),
  );
  const progress = new ProgressLine(process.stderr, "backups");
  for (const backup of confirmedBackups.toReversed()) {
    await repository.remove(backup);
    progress.add("removed", 1, confirmedBackups.length);
  }
  progress.end();
  // Delete orphaned blobs: an earlier prune may have been interrupted after removing only part of a backup.
  await repository.sweep(Date.now()).catch((error: unknown) => printWarning(messageOf(error)));
  process.stderr.write(textLine(`Removed ${countAndSizeText(confirmedBackups)}.`));
}

/**
 * Returns the backups to remove. The caller must remove them from last to first.
 *
 * @throws {CommandError} The flags select nothing, or no restorable backup would be left.
 */
function planRemoval(
  contents: TargetContents,
  policy: RetentionPolicy | undefined,
  flags: PruneFlags,
): Manifest[] {
  const { histories, covered: mergedSegments } = contents;
  const discardedHistories = (flags.removeHistory ?? []).map((id) => requireHistory(histories, id));
  if (policy === undefined && discardedHistories.length === 0)
    throw usageError("Say what to remove: --remove-history with a history above, or a --keep-* option.");
  const remainingHistories = histories.filter((history) => !discardedHistories.includes(history));
  const unusableIds = unusableBackupIds(contents);
  if (
    !remainingHistories.some(
      ({ backups }) => chainLinksById(backups.filter(({ id }) => !unusableIds.has(id))).size > 0,
    )
  )
    throw new CommandError("No backup that can be restored would be left, so nothing is removed.");
  const backupsToRemove = new Set(planDiscard(contents, discardedHistories));
  if (policy !== undefined)
    for (const backup of planExpiry(
      contents,
      chooseHistoryForRetention(remainingHistories, flags),
      policy,
      Date.now(),
    ))
      backupsToRemove.add(backup);
  // A continuous backup consists of segments, which are merged into larger backups. Remove the merged
  // segments too, or they would be listed again as separate backups.
  const continuousBackupIds = new Set([...backupsToRemove].map(({ stream }) => stream?.id));
  return [...backupsToRemove, ...mergedSegments.filter(({ stream }) => continuousBackupIds.has(stream?.id))];
}

/** Returns the backup history (the backups of one cluster) to which the `--keep-*` flags apply. */
function chooseHistoryForRetention(
  remainingHistories: readonly History<Manifest>[],
  { history }: PruneFlags,
): History<Manifest> {
  if (history !== undefined) return requireHistory(remainingHistories, history);
  const [currentHistory, ...otherCurrentHistories] = remainingHistories.filter(
    ({ isReplaced }) => !isReplaced,
  );
  if (currentHistory !== undefined && otherCurrentHistories.length === 0) return currentHistory;
  throw usageError("--keep-* applies to one history. Choose one of those above with --history.");
}

function requireHistory(histories: readonly History<Manifest>[], id: string): History<Manifest> {
  try {
    return findHistory(histories, id);
  } catch (error) {
    throw error instanceof HistoryChoiceError
      ? usageError(`${error.message}. Give one of the ids above.`)
      : error;
  }
}

/**
 * Returns the retention policy from the `--keep-*` flags, or `undefined` if there are none. Omitted flags
 * have the agent's defaults.
 */
function parseRetentionPolicy(flags: PruneFlags): RetentionPolicy | undefined {
  const {
    keepLast: last,
    keepHourly: hourly,
    keepDaily: daily,
    keepWeekly: weekly,
    keepMonthly: monthly,
  } = flags;
  const givenKeepCounts = Object.entries({ last, hourly, daily, weekly, monthly }).flatMap(([name, text]) => {
    if (text === undefined) return [];
    if (!/^\d{1,9}$/.test(text)) throw usageError(`--keep-${name} needs a whole number, not "${text}"`);
    return [[name, Number(text)] as const];
  });
  return givenKeepCounts.length === 0
    ? undefined
    : { ...RETENTION_DEFAULT, ...Object.fromEntries(givenKeepCounts) };
}

function planText({ histories }: TargetContents, backupsToRemove: readonly Manifest[]): string {
  if (backupsToRemove.length === 0)
    return "Nothing is to be removed: each backup is kept, or another one needs it. If the target is full, it needs more space.\n";
  const removalSet = new Set(backupsToRemove);
  const lines = histories.flatMap(({ id, ownBackups }) => {
    const toRemove = ownBackups.filter((backup) => removalSet.has(backup));
    if (toRemove.length === 0) return [];
    const timeSpanText = `${isoTimeWithoutMs(toRemove[0]!.createdAt)} to ${isoTimeWithoutMs(toRemove.at(-1)!.createdAt)}`;
    const heading = `Of the history ${id}, remove ${countAndSizeText(toRemove)} from ${timeSpanText}, and keep ${ownBackups.length - toRemove.length}:`;
    return [heading, ...toRemove.map((backup) => `  ${backup.id}`)];
  });
  return `${lines.join("\n")}\n`;
}

function countAndSizeText(backups: readonly Manifest[]): string {
  const bytes = backups.reduce((sum, { data }) => sum + data.bytes, 0);
  return `${backups.length} ${backups.length === 1 ? "backup" : "backups"} (${sizeText(bytes)})`;
}
