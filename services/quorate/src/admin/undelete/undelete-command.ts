import type { DeletedKeys, KeyRange, KeyValue, QuorateClient } from "@quorate/client";
import type { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import { wordBytes } from "../../terminal/word-bytes";
import type { BackupChoice } from "../restore/restore-flags";
import { keyOptions, clusterCommand } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { keyValueFields } from "../../output/kv-fields";
import { keyValueJson } from "../../output/kv-json";
import {
  fieldLines,
  inParts,
  jsonLineParts,
  parseOutputFormat,
  table,
  textLine,
  type OutputFormat,
} from "../../output/output-format";
import { periodText, timeCell, timeJson } from "../../output/revision-times";
import { keyRange } from "../../client/range-flags";
import { bringBack, endedLeases, keysText, needsLease } from "./undelete-writes";
import { choose, type ChosenKeys, type Restorable } from "./chosen-keys";
import { conflictWarnings } from "./conflicts";
import { deletionWarning, objectKeyOf } from "./kubernetes-objects";
import { isEncrypted } from "./kubernetes-values";
import { requireWritableKeys } from "./long-keys";
import { missingKeys } from "./missing-keys";
import { checkResult } from "./result-check";
import { backupsOf } from "./find-backups";
import { undo, type UndoFlags } from "./undo";
import { HISTORY_READ_MS, UNDO_LIMITS } from "./undo-plan";
import { orderWarnings } from "./undo-output";
import { isWrite, type UndoStep } from "./undo-step";
import { ProgressLine } from "../../terminal/progress-line";
import { carryOut } from "./undo-writes";
import { ValueSpool } from "./value-spool";
import { writeOrder } from "./write-order";
import { printParts } from "../../output/print-parts";
import { printWarning } from "../../output/print-warning";
import { wholeNumber } from "../../terminal/whole-number";

type UndeleteFlags = Omit<UndoFlags, "asOf"> & { readonly asOf?: string };

export function undeleteCommand(): Command {
  return keyOptions(clusterCommand("undelete"))
    .description(
      "show the keys that were deleted or, with --as-of, overwritten, and bring them back with --yes",
    )
    .argument("[key]", 'if you don\'t know it: --prefix ""', wordBytes)
    .option(
      "--as-of <time|revision>",
      "put the keys back as they were then, such as 10m (ago) or 2026-01-31T12:00:00Z; reads the backups if the history is compacted",
    )
    .option(
      "--kubernetes-namespace <name>",
      "with --as-of: all keys of this namespace; <key> is then the API server's prefix (/registry)",
    )
    .option("--plan <name>", "with --as-of: leave the keys alone that have changed since this plan was shown")
    .option(
      "--replace <prefix>",
      "with --as-of: also overwrite the Kubernetes objects under this prefix that the plan leaves alone, as those that were created anew; may be repeated",
      (start: string, others: readonly string[] | undefined) => [...(others ?? []), start],
    )
    .option(
      "--rev <revision>",
      "all keys that were deleted after this revision, in place of the last deletion",
    )
    .option(
      "--from <url>",
      "store of backups; without --as-of, brings back the keys that its newest backup has and the cluster lacks",
    )
    .option("--backup <id>", "with --from: this backup")
    .option("--to-revision <revision>", "with --from: the state at this revision")
    .option(
      "--to-time <time>",
      "with --from: the state at this time, such as 10m (ago) or 2026-01-31T12:00:00Z",
    )
    .option("--cluster-of <name>", "with --from: the cluster that was backed up (the only one in the store)")
    .option(
      "--history <id>",
      "with --from: the history to read, if several clusters had that name (this cluster's)",
    )
    .option("--encryption-key-file <file>", "with --from: file with the key of the backups")
    .option("--yes", "write the keys again, with the values that they had")
    .action(async (key: Uint8Array | undefined, flags: UndeleteFlags, command: Command) => {
      const { asOf, kubernetesNamespace, plan } = flags;
      if (asOf === undefined && (kubernetesNamespace ?? plan ?? flags.replace) !== undefined)
        throw usageError(
          flags.replace
            ? "--replace needs --as-of, the time or revision to go back to."
            : "--kubernetes-namespace and --plan need --as-of, the time or revision to go back to.",
        );
      if (key === undefined && kubernetesNamespace === undefined)
        command.error("error: missing required argument 'key'", { code: "commander.missingArgument" });
      await (asOf === undefined ? undelete(key!, flags) : undo(key, { ...flags, asOf }));
    });
}

/** Brings back the keys that are missing, with the last values that they had. */
async function undelete(key: Uint8Array, flags: UndeleteFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const range = keyRange(key, flags);
  const after = flags.rev === undefined ? undefined : wholeNumber("--rev", flags.rev);
  const { from } = flags;
  checkSource(flags);
  await withClient(flags, async (client, { cluster }) => {
    using spool = new ValueSpool();
    const { keys: found, advice } = await (from === undefined
      ? inHistory(range, after, client, spool)
      : inBackup(range, { ...flags, ...(await backupsOf(flags, cluster, "")) }, client, spool));
    const lastValues = found.map(({ previous }) => previous);
    const ended = await endedLeases(lastValues, client);
    const keys = found.filter(({ previous }) => !ended.has(previous.lease) || !needsLease(previous));
    const values = keys.map(({ previous }) => previous);
    if (flags.yes === true) await requireWritableKeys(values, client);
    const objects = objectSteps(values);
    const order = writeOrder(objects);
    for (const warning of orderWarnings(order)) printWarning(warning);
    for (const warning of await conflictWarnings(objects, client)) printWarning(warning);
    const ordered = new Set(objects.map(({ past }) => past));
    const others = values.filter((one) => !ordered.has(one));
    const line = new ProgressLine(process.stderr);
    const progress = (count: number): void => line.add("written", count, values.length);
    const written = flags.yes === true ? (await carryOut(order, client, progress)).filter(isWrite) : [];
    const done = flags.yes === true ? await bringBack(others, client, ended, progress) : undefined;
    line.end();
    await printParts(renderDeleted(keys, format, from && "EXISTED AT"));
    const leftOut = found.length - keys.length + (done?.leftOut ?? 0);
    if (leftOut > 0)
      process.stderr.write(`Left out ${keysText(leftOut)} whose lease has ended, such as that of a lock.\n`);
    const withoutLease = done?.withoutLease ?? values.filter(({ lease }) => ended.has(lease)).length;
    if (withoutLease > 0)
      process.stderr.write(
        `${keysText(withoutLease)} whose lease has ended ${done ? "came" : "would come"} back without a lease. Such keys stay until they are deleted.\n`,
      );
    warnOfKubernetes(values, from === undefined);
    const lines = [resultText(keys.length, done && done.written + written.length), ...advice];
    if (done !== undefined && keys.length > 0)
      lines.push(
        `To take this back, delete them with ${objects.length > 0 ? "kubectl delete" : "quorate del"}.`,
      );
    if (found.length === 0 && range.end === undefined)
      lines.push("Only this one key was looked for. Add --prefix for all keys that begin with it.");
    if (format === "simple" || format === "table")
      for (const line of lines) process.stderr.write(`${line}\n`);
    await checkResult(
      written,
      client,
      "Give --as-of with a time before the deletion began, and include their owners.",
    );
  });
}

/** Objects of Kubernetes need an order. Its events have leases, but neither owners nor dependants. */
function objectSteps(values: readonly KeyValue[]): UndoStep[] {
  return values.flatMap((past) => {
    const object = past.lease === 0n ? objectKeyOf(past) : undefined;
    return object === undefined ? [] : [{ action: "create" as const, past, modRevision: 0, object }];
  });
}

/** @param areLast True for the last values before a deletion, of which Kubernetes has marked many. */
function warnOfKubernetes(values: readonly KeyValue[], areLast: boolean): void {
  const remedy =
    "To get the objects from before their deletion began, give --as-of with an earlier time or revision";
  const warning = deletionWarning(values, remedy);
  if (warning !== undefined) printWarning(warning);
  else if (areLast && values.some(isEncrypted))
    printWarning(
      `Some values are encrypted. If they have a deletionTimestamp, Kubernetes will delete them again. ${remedy}`,
    );
}

/** @throws {CommandError} Flags for the history and for a backup are mixed. */
function checkSource(flags: UndeleteFlags): void {
  const { from, rev, backup, toRevision, toTime, clusterOf, history, encryptionKeyFile } = flags;
  if (from !== undefined && rev !== undefined)
    throw usageError("--rev is for the history. With --from, give --to-revision.");
  if (
    from === undefined &&
    (backup ?? toRevision ?? toTime ?? clusterOf ?? history ?? encryptionKeyFile) !== undefined
  )
    throw usageError("The flags that choose a backup need --from, the store of the backups.");
}

interface Found {
  readonly keys: readonly Restorable[];
  readonly advice: readonly string[];
}

async function inHistory(
  range: KeyRange,
  after: number | undefined,
  client: QuorateClient,
  spool: ValueSpool,
): Promise<Found> {
  const deleted = await client.deletedKeys(range, {
    limit: UNDO_LIMITS.keys,
    timeoutMs: HISTORY_READ_MS,
    times: true,
    keysOnly: true,
  });
  const chosen = await choose(deleted, after, client, spool);
  const hint = deleted.compactRevision > 0 ? ["--from DIRECTORY or --from s3://… looks in a backup."] : [];
  const period = periodText(chosen.keys);
  const when = period === undefined ? [] : [`Deleted ${period}.`];
  return { keys: chosen.keys, advice: [...when, ...adviceFor(deleted, chosen), ...hint] };
}

async function inBackup(
  range: KeyRange,
  choice: BackupChoice,
  client: QuorateClient,
  spool: ValueSpool,
): Promise<Found> {
  const { revision, keyValues, more } = await missingKeys(choice, range, client, spool);
  return {
    keys: keyValues.map((previous) => ({ key: previous.key, revision, previous })),
    advice: [
      `The backup was read at revision ${revision}. For keys that were gone by then, give an earlier --to-revision or --to-time.`,
      ...(more ? ["More keys are missing than one call can bring back. Repeat it for the rest."] : []),
    ],
  };
}

export function renderDeleted(
  keys: readonly Restorable[],
  format: OutputFormat,
  revisionTitle = "DELETED AT",
): Iterable<Uint8Array> {
  switch (format) {
    case "simple":
      return inParts(keys, ({ revision, previous }) => textLine(`${revision} ${previous.keyText}`));
    case "json":
      return jsonLineParts({}, "deleted", keys, ({ revision, previous, time }) => ({
        revision,
        prev_kv: keyValueJson(previous),
        ...timeJson(time),
      }));
    case "fields":
      return inParts(keys, ({ revision, previous }) =>
        fieldLines([["DeletedRevision", revision], ...keyValueFields(previous, "Prev")]),
      );
    case "table": {
      const rows = keys.map(({ revision, previous, time }) => [
        String(revision),
        previous.keyText,
        previous.text.split("\n"),
        timeCell(time),
      ]);
      return [table([revisionTitle, "KEY", "VALUE", "WHEN"], rows)];
    }
  }
}

export function adviceFor({ compactRevision, more }: DeletedKeys, { lost, earlier }: ChosenKeys): string[] {
  const lines: string[] = [];
  if (lost > 0)
    lines.push(
      `${keysText(lost)} can't come back, because the values were compacted. A backup may have them.`,
    );
  if (earlier !== undefined)
    lines.push(
      `Others were deleted earlier, the last one at revision ${earlier}. --rev ${earlier - 1} adds it.`,
    );
  if (more)
    lines.push(
      "More keys were deleted than one call can bring back. Repeat it with a longer prefix for the rest.",
    );
  if (compactRevision > 0)
    lines.push(`What was deleted up to revision ${compactRevision} is unknown: the history was compacted.`);
  return lines;
}

/** @param written `undefined`: nothing was to be written. */
export function resultText(found: number, written: number | undefined): string {
  if (written !== undefined) return `${keysText(written)} came back.`;
  return found > 0
    ? `${keysText(found)} can come back. Add --yes to write them.`
    : "No deleted key can come back.";
}
