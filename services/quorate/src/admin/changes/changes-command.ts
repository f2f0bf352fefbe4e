/** `quorate changes`: what has changed, when, and by whom. */
import { existsSync } from "node:fs";
import { hideQuotedCredentials } from "@quorate/base";
import type { QuorateClient } from "@quorate/client";
import type { Command } from "commander";
import {
  clusterCommand,
  exactOption,
  addKeyRangeOptions,
  type OutputFlags,
} from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { requireQuorum } from "../../connection/retries";
import { addDifferenceOptions, type DifferenceFlags } from "../../output/differences";
import { renderInChunks, textLines, wantsJson } from "../../output/output-format";
import { printChunks } from "../../output/print-chunks";
import { CommandError, usageError } from "../../terminal/command-error";
import { ProgressBar } from "../../terminal/progress-line";
import { argToBytes } from "../../terminal/arg-bytes";
import type { BackupChoice } from "../restore/restore-flags";
import { parseMoment } from "../past/as-of";
import { findBackupsToRead } from "../past/find-backups";
import { isRevisionReadable } from "../past/cluster-reads";
import { fetchRevisionTimes } from "../past/past-keys";
import { isSnapshotFile, Snapshot } from "../past/snapshot";
import { requireOwnSnapshot } from "../past/snapshot-origin";
import { closingHints, JSON_OUTPUT, TextOutput, type ChangeOutput, type TimedGap } from "./change-output";
import { ChangeReport } from "./change-report";
import { parseChangeSelection, type ChangeSelection, type SelectionFlags } from "./change-selection";
import { withJoinedGaps, type Gap, type PastItem } from "./past-item";
import { hasTime, NO_TIMES_MESSAGE, pastWrites, resolveRevisionSpan, type Period } from "./past-writes";
import { snapshotWrites } from "./snapshot-writes";
import { undoAdvice } from "./undo-commands";

interface ChangesFlags extends OutputFlags, SelectionFlags, DifferenceFlags, Partial<BackupChoice> {
  readonly since?: string;
  readonly until?: string;
}

/** The inputs of one run of the command. */
interface RunContext {
  readonly flags: ChangesFlags;
  readonly selection: ChangeSelection;
  readonly period: Period;
  readonly client: QuorateClient;
  /** The progress bar on standard error. */
  readonly bar: ProgressBar;
}

export function changesCommand(): Command {
  return addDifferenceOptions(
    addKeyRangeOptions(clusterCommand("changes"))
      .description("show what has changed, when and by whom, with the differences of each change")
      .argument(
        "[key]",
        "(all keys); with a flag for Kubernetes, the API server's prefix (/registry)",
        argToBytes,
      )
      .addOption(exactOption())
      .option("--kubernetes-namespace <name>", "the objects of this namespace")
      .option(
        "--kind <kind>",
        "the Kubernetes objects of this kind, such as Deployment, cm or certificates.cert-manager.io",
      )
      .option("--name <name>", "the Kubernetes objects with this name")
      .option(
        "--since <time|revision>",
        "from then on, such as 30m (ago) or 2026-01-31T12:00:00Z; reads the backups if the history is compacted (all of the history)",
      )
      .option("--until <time|revision>", "up to then (now)")
      .option(
        "--from <url|file>",
        "store of backups (the running agent's), or a snapshot of etcd to compare with the cluster",
      )
      .option(
        "--cluster-of <name>",
        "with --from: the cluster that was backed up (the only one in the store)",
      )
      .option(
        "--history <id>",
        "with --from: the history to read, if several clusters had that name (this cluster's)",
      )
      .option("--encryption-key-file <file>", "with --from: file with the key of the backups"),
  ).action(showChanges);
}

async function showChanges(
  key: Uint8Array | undefined,
  flags: ChangesFlags,
  command: Command,
): Promise<void> {
  const output = wantsJson(flags) ? JSON_OUTPUT : new TextOutput();
  const selection = parseChangeSelection(key, flags);
  const period = parsePeriod(flags);
  refuseMissingPath(flags.from);
  const isSnapshot = isSnapshotFile(flags.from);
  await withClient(flags, async (client, { cluster }) => {
    await requireQuorum(client, selection.range);
    const context = { flags, selection, period, client, bar: new ProgressBar(process.stderr) };
    const showNoise = flags.showNoise === true || selection.isAllNoise;
    const report = new ChangeReport({
      selection,
      period,
      compare: { showNoise, showSecrets: flags.showSecrets, spansWrites: isSnapshot },
      timesOf: (revisions) =>
        isSnapshot ? Promise.resolve(undefined) : fetchRevisionTimes(revisions, client),
    });
    try {
      await printChangesAndGaps(
        isSnapshot
          ? readChangesFromSnapshot(context)
          : withJoinedGaps(readChangesFromHistory(context, cluster)),
        report,
        output,
        context,
      );
    } finally {
      context.bar.clear();
    }
    const sinceRevision =
      period.since !== undefined && "revision" in period.since ? period.since.revision : undefined;
    const undoSuggestion = undoAdvice(command, selection, report, ({ revision }) => {
      const firstChangedRevision = isSnapshot ? sinceRevision : revision;
      return firstChangedRevision === undefined ? undefined : firstChangedRevision - 1;
    });
    const summary = { report, undo: undoSuggestion, isSnapshot };
    await printChunks([output.end(summary)]);
    if (
      flags.kind !== undefined &&
      selection.builtInKind === undefined &&
      Object.values(report.counts).every((count) => count === 0)
    )
      printToStderr(
        context,
        `"${flags.kind}" is no built-in kind, so only custom resources were searched for it.`,
      );
    if (output !== JSON_OUTPUT) printToStderr(context, ...closingHints(summary, period.until !== undefined));
  });
}

/**
 * Fails early if `--from` is a path that doesn't exist. Otherwise a mistyped snapshot path would be treated
 * as a backup store. The typo could then go unnoticed, because a backup store is opened only if the needed
 * history is compacted.
 *
 * @throws {CommandError}
 */
function refuseMissingPath(fromFlag: string | undefined): void {
  if (fromFlag !== undefined && !fromFlag.includes("://") && !existsSync(fromFlag))
    throw new CommandError(
      `Cannot find ${fromFlag}. --from takes a snapshot of etcd, or a store of backups.`,
    );
}

/**
 * Parses `--since` and `--until`.
 *
 * @throws {CommandError} A value is invalid, or `--since` is later than `--until`.
 */
function parsePeriod(flags: ChangesFlags): Period {
  const since = flags.since === undefined ? undefined : parseMoment(flags.since, undefined, "--since");
  const until = flags.until === undefined ? undefined : parseMoment(flags.until, undefined, "--until");
  if (since === undefined || until === undefined) return { since, until };
  const isReversed =
    "time" in since
      ? "time" in until && since.time > until.time
      : "revision" in until && since.revision > until.revision;
  if (isReversed) throw usageError(`--since ${flags.since} is later than --until ${flags.until}.`);
  return { since, until };
}

async function* readChangesFromHistory(
  context: RunContext,
  cluster: string | undefined,
): AsyncGenerator<PastItem, void> {
  const { flags, selection, period, client, bar } = context;
  const revisionSpan = await resolveRevisionSpan(period, selection, client);
  const isEtcd = (await fetchRevisionTimes([revisionSpan.until], client)) === undefined;
  if (isEtcd && flags.from !== undefined)
    throw new CommandError(
      `${hideQuotedCredentials(flags.from)} is no file. At an etcd, --from takes the file of one snapshot.`,
    );
  if (isEtcd)
    printToStderr(
      context,
      "etcd doesn't record when a revision was written, so these changes have no times.",
    );
  const warnOfCompactedHistory = (revision: number): void =>
    printToStderr(
      context,
      `The history up to revision ${revision} is compacted. For earlier changes, give --since or --from.`,
    );
  let cachedBackupChoice: Promise<BackupChoice> | undefined;
  yield* pastWrites(
    {
      span: revisionSpan,
      selection,
      since: period.since,
      onHistoryStart: (flags.since ?? flags.from) === undefined ? warnOfCompactedHistory : undefined,
      findBackups: (reason) => {
        bar.clear();
        return (cachedBackupChoice ??= findBackupsToRead(flags, cluster, reason));
      },
      onProgress: (revision) =>
        bar.show(
          `revision ${revision} of ${revisionSpan.until}`,
          (revision - revisionSpan.after) / (revisionSpan.until - revisionSpan.after),
        ),
    },
    client,
  );
}

async function* readChangesFromSnapshot(context: RunContext): AsyncGenerator<PastItem, void> {
  const { flags, selection, period, client, bar } = context;
  if (hasTime(period)) throw usageError(NO_TIMES_MESSAGE);
  if ((flags.clusterOf ?? flags.history ?? flags.encryptionKeyFile) !== undefined)
    throw usageError(
      "--cluster-of, --history and --encryption-key-file are for backups, and --from names a snapshot.",
    );
  using snapshot = await Snapshot.open(flags.from!);
  await requireOwnSnapshot(snapshot, selection, client, selection.kubernetesPrefix);
  const requestedSpan = await resolveRevisionSpan(period, selection, client);
  const span = period.since === undefined ? { ...requestedSpan, after: snapshot.revision } : requestedSpan;
  if (span.until < span.after)
    throw usageError(
      `--until ${span.until} is before the snapshot, which has revision ${snapshot.revision}.`,
    );
  if (!(await isRevisionReadable(span.until, selection, client)))
    throw new CommandError(`Revision ${span.until} is compacted. Give a later --until, or leave it out.`);
  printToStderr(
    context,
    `Comparing revision ${span.after} of the snapshot with revision ${span.until} of the cluster, key by key. A snapshot has no times.`,
  );
  let comparedKeyCount = 0;
  yield* snapshotWrites(snapshot, span, selection, client, (count) => {
    comparedKeyCount += count;
    bar.show(`${comparedKeyCount} keys compared`, 0);
  });
}

/**
 * Prints the changes and gaps with backpressure: if the reader of standard output is slow, the source is read
 * more slowly too.
 */
async function printChangesAndGaps(
  items: AsyncIterable<PastItem>,
  report: ChangeReport,
  output: ChangeOutput,
  context: RunContext,
): Promise<void> {
  for await (const item of items) {
    if (item.kind === "gap") {
      report.gaps += 1;
      const gap = await addTimeToGap(item.gap, context.client);
      context.bar.clear();
      await printChunks([output.gap(gap)]);
      continue;
    }
    const changes = await report.add(item.writes);
    if (changes.length > 0) context.bar.clear();
    await printChunks(renderInChunks(changes, (change) => output.change(change)));
  }
}

async function addTimeToGap(gap: Gap, client: QuorateClient): Promise<TimedGap> {
  const times = await fetchRevisionTimes([gap.after + 1, gap.until], client);
  const firstRevisionTime = times?.get(gap.after + 1);
  const lastRevisionTime = times?.get(gap.until);
  return {
    ...gap,
    time: firstRevisionTime &&
      lastRevisionTime && { ...lastRevisionTime, earliest: firstRevisionTime.earliest },
  };
}

function printToStderr({ bar }: RunContext, ...lines: readonly string[]): void {
  bar.clear();
  process.stderr.write(textLines(lines));
}
