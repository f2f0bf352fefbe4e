import {
  findHistory,
  HistoryChoiceError,
  linksOf,
  planDiscard,
  planExpiry,
  spoiledIn,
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
import { secondText } from "../restore/point-notes";
import { historyTable } from "../restore/history-table";
import { explained, storeCommand, withRepository, type StoreFlags } from "./target-access";
import { ProgressLine } from "../../terminal/progress-line";

type Contents = Awaited<ReturnType<BackupRepository["list"]>>;

interface PruneFlags extends StoreFlags, Partial<Record<`keep${Capitalize<keyof RetentionPolicy>}`, string>> {
  readonly removeHistory?: readonly string[];
  readonly history?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

/** `quorate backup prune`: removes what no agent removes by itself. It writes nothing, so it works in a full target. */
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
      explained(() => {
        const policy = policyOf(flags);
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
  const planned = planOf(contents, policy, flags);
  const ids = planned.map(({ id }) => id);
  process.stdout.write(isJson ? jsonLine({ remove: ids }) : planText(contents, planned));
  for (const { id, isReplaced } of histories)
    if (!isReplaced && flags.removeHistory?.includes(id) === true)
      printWarning(
        `Nothing has replaced ${id}. Its cluster may still run, or these may be the only backups of one that has lost its disk`,
      );
  if (planned.length === 0 || flags.dryRun === true) return;
  if (flags.yes !== true) await confirm("Remove these backups for good? [y/N] ");
  // While the question was open, an agent may have built on one of them, or one that stays may have got lost.
  const stillPlanned = planOf(await repository.list(() => false), policy, flags).filter(({ id }) =>
    ids.includes(id),
  );
  const progress = new ProgressLine(process.stderr, "backups");
  for (const backup of stillPlanned.toReversed()) {
    await repository.remove(backup);
    progress.add("removed", 1, stillPlanned.length);
  }
  progress.end();
  // An earlier call may have been interrupted between the blobs of a backup.
  await repository.sweep(Date.now()).catch((error: unknown) => printWarning(messageOf(error)));
  process.stderr.write(textLine(`Removed ${amountText(stillPlanned)}.`));
}

/** Returns the backups to remove, in the opposite order of their removal. @throws {CommandError} */
function planOf(contents: Contents, policy: RetentionPolicy | undefined, flags: PruneFlags): Manifest[] {
  const { histories, covered } = contents;
  const discarded = (flags.removeHistory ?? []).map((id) => named(histories, id));
  if (policy === undefined && discarded.length === 0)
    throw usageError("Say what to remove: --remove-history with a history above, or a --keep-* option.");
  const staying = histories.filter((history) => !discarded.includes(history));
  const spoiled = spoiledIn(contents);
  if (!staying.some(({ backups }) => linksOf(backups.filter(({ id }) => !spoiled.has(id))).size > 0))
    throw new CommandError("No backup that can be restored would be left, so nothing is removed.");
  const removed = new Set(planDiscard(contents, discarded));
  if (policy !== undefined)
    for (const backup of planExpiry(contents, thinned(staying, flags), policy, Date.now()))
      removed.add(backup);
  // Merged pieces that were left behind would come back as backups of their own.
  const streams = new Set([...removed].map(({ stream }) => stream?.id));
  return [...removed, ...covered.filter(({ stream }) => streams.has(stream?.id))];
}

/** The history to which `--keep-*` applies. */
function thinned(staying: readonly History<Manifest>[], { history }: PruneFlags): History<Manifest> {
  if (history !== undefined) return named(staying, history);
  const [only, ...others] = staying.filter(({ isReplaced }) => !isReplaced);
  if (only !== undefined && others.length === 0) return only;
  throw usageError("--keep-* applies to one history. Choose one of those above with --history.");
}

function named(histories: readonly History<Manifest>[], id: string): History<Manifest> {
  try {
    return findHistory(histories, id);
  } catch (error) {
    throw error instanceof HistoryChoiceError
      ? usageError(`${error.message}. Give one of the ids above.`)
      : error;
  }
}

/** `undefined` without any `--keep-*`. The options that are left out have the agent's defaults. */
function policyOf(flags: PruneFlags): RetentionPolicy | undefined {
  const {
    keepLast: last,
    keepHourly: hourly,
    keepDaily: daily,
    keepWeekly: weekly,
    keepMonthly: monthly,
  } = flags;
  const given = Object.entries({ last, hourly, daily, weekly, monthly }).flatMap(([name, text]) => {
    if (text === undefined) return [];
    if (!/^\d{1,9}$/.test(text)) throw usageError(`--keep-${name} needs a whole number, not "${text}"`);
    return [[name, Number(text)] as const];
  });
  return given.length === 0 ? undefined : { ...RETENTION_DEFAULT, ...Object.fromEntries(given) };
}

function planText({ histories }: Contents, planned: readonly Manifest[]): string {
  if (planned.length === 0)
    return "Nothing is to be removed: each backup is kept, or another one needs it. If the target is full, it needs more space.\n";
  const removed = new Set(planned);
  const lines = histories.flatMap(({ id, made }) => {
    const gone = made.filter((backup) => removed.has(backup));
    if (gone.length === 0) return [];
    const span = `${secondText(gone[0]!.createdAt)} to ${secondText(gone.at(-1)!.createdAt)}`;
    const head = `Of the history ${id}, remove ${amountText(gone)} from ${span}, and keep ${made.length - gone.length}:`;
    return [head, ...gone.map((backup) => `  ${backup.id}`)];
  });
  return `${lines.join("\n")}\n`;
}

function amountText(backups: readonly Manifest[]): string {
  const bytes = backups.reduce((sum, { data }) => sum + data.bytes, 0);
  return `${backups.length} ${backups.length === 1 ? "backup" : "backups"} (${sizeText(bytes)})`;
}
