import type { DeletedKey, DeletedKeys, KeyRange, QuorateClient } from "@quorate/client";
import type { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import { wordBytes } from "../../terminal/word-bytes";
import type { BackupChoice } from "./restore-flags";
import { type OutputFlags, keyOptions, clusterCommand } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { keyValueFields } from "../../output/kv-fields";
import { keyValueJson } from "../../output/kv-json";
import {
  fieldLines,
  jsonLine,
  parseOutputFormat,
  table,
  textLines,
  type OutputFormat,
} from "../../output/output-format";
import { periodText, timeCell, timeJson } from "../../output/revision-times";
import { keyRange, type KeyFlags } from "../../client/range-flags";
import { bringBack, endedLeases, needsLease } from "./undelete-writes";
import { missingKeys } from "./missing-keys";
import { wholeNumber } from "../../terminal/whole-number";

interface UndeleteFlags extends OutputFlags, KeyFlags, Partial<BackupChoice> {
  readonly rev?: string;
  readonly yes?: boolean;
}

/** One mistake can delete a whole application's keys. Their values are in memory here. */
const KEYS_MAX = 100_000;
const READ_MS = 300_000;

export function undeleteCommand(): Command {
  return keyOptions(clusterCommand("undelete"))
    .description("show the keys that the last deletion removed, and bring them back with --yes")
    .argument("<key>", 'if you don\'t know it: --prefix ""', wordBytes)
    .option(
      "--rev <revision>",
      "all keys that were deleted after this revision, in place of the last deletion",
    )
    .option(
      "--from <url>",
      "store of backups; brings back the keys that its newest backup has and the cluster lacks",
    )
    .option("--backup <id>", "with --from: this backup")
    .option("--to-revision <revision>", "with --from: the state at this revision")
    .option("--to-time <time>", "with --from: the state at this time, such as 2026-01-31T12:00:00Z")
    .option("--cluster-of <name>", "with --from: the cluster that was backed up (the only one in the store)")
    .option("--encryption-key-file <file>", "with --from: file with the key of the backups")
    .option("--yes", "write the keys again, with the values that they had")
    .action(async (key: Uint8Array, flags: UndeleteFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const range = keyRange(key, flags);
      const after = flags.rev === undefined ? undefined : wholeNumber("--rev", flags.rev);
      const { from } = flags;
      checkSource(flags);
      await withClient(flags, async (client) => {
        const { keys: found, advice } = await (from === undefined
          ? inHistory(range, after, client)
          : inBackup(range, { ...flags, from }, client));
        const lastValues = found.map(({ previous }) => previous);
        const ended = await endedLeases(lastValues, client);
        const keys = found.filter(({ previous }) => !ended.has(previous.lease) || !needsLease(previous));
        const values = keys.map(({ previous }) => previous);
        const done = flags.yes === true ? await bringBack(values, client, ended) : undefined;
        process.stdout.write(renderDeleted(keys, format, from && "EXISTED AT"));
        const leftOut = found.length - keys.length + (done?.leftOut ?? 0);
        if (leftOut > 0)
          process.stderr.write(
            `Left out ${countOf(leftOut)} whose lease has ended, such as that of a lock.\n`,
          );
        const withoutLease = done?.withoutLease ?? values.filter(({ lease }) => ended.has(lease)).length;
        if (withoutLease > 0)
          process.stderr.write(
            `${countOf(withoutLease)} whose lease has ended ${done ? "came" : "would come"} back without a lease. Such keys stay until they are deleted.\n`,
          );
        if (format !== "simple" && format !== "table") return;
        for (const line of [resultText(keys.length, done?.written), ...advice])
          process.stderr.write(`${line}\n`);
        if (found.length === 0 && range.end === undefined)
          process.stderr.write(
            "Only this one key was looked for. Add --prefix for all keys that begin with it.\n",
          );
      });
    });
}

/** @throws {CommandError} Flags for the history and for a backup are mixed. */
function checkSource(flags: UndeleteFlags): void {
  const { from, rev, backup, toRevision, toTime, clusterOf, encryptionKeyFile } = flags;
  if (from !== undefined && rev !== undefined)
    throw usageError("--rev is for the history. With --from, give --to-revision.");
  if (from === undefined && (backup ?? toRevision ?? toTime ?? clusterOf ?? encryptionKeyFile) !== undefined)
    throw usageError("The flags that choose a backup need --from, the store of the backups.");
}

interface Found {
  readonly keys: readonly Restorable[];
  readonly advice: readonly string[];
}

async function inHistory(range: KeyRange, after: number | undefined, client: QuorateClient): Promise<Found> {
  const deleted = await client.deletedKeys(range, { limit: KEYS_MAX, timeoutMs: READ_MS, times: true });
  const chosen = choose(deleted, after);
  const hint = deleted.compactRevision > 0 ? ["--from DIRECTORY or --from s3://… looks in a backup."] : [];
  const period = periodText(chosen.keys);
  const when = period === undefined ? [] : [`Deleted ${period}.`];
  return { keys: chosen.keys, advice: [...when, ...adviceFor(deleted, chosen), ...hint] };
}

async function inBackup(range: KeyRange, choice: BackupChoice, client: QuorateClient): Promise<Found> {
  const { revision, keyValues, more } = await missingKeys(choice, { range, keysMax: KEYS_MAX }, client);
  return {
    keys: keyValues.map((previous) => ({ key: previous.key, revision, previous })),
    advice: [
      `The backup was read at revision ${revision}. For keys that were gone by then, give an earlier --to-revision or --to-time.`,
      ...(more ? ["More keys are missing than one call can bring back. Repeat it for the rest."] : []),
    ],
  };
}

export interface ChosenKeys {
  /** With values, in key order. */
  readonly keys: readonly Restorable[];
  /** The number of keys whose values are gone. */
  readonly lost: number;
  /** The last deletion before those of the chosen keys. */
  readonly earlier: number | undefined;
}

type Restorable = DeletedKey & { readonly previous: NonNullable<DeletedKey["previous"]> };

/** @param after Default: only the last deletion counts. If its keys are back, a repeated call must not take an earlier one. */
export function choose({ keys, lastRevision }: DeletedKeys, after = lastRevision - 1): ChosenKeys {
  const chosen = keys.filter(({ revision }) => revision > after);
  const restorable = chosen.filter((one): one is Restorable => one.previous !== undefined);
  return {
    keys: restorable.sort((a, b) => Buffer.compare(a.key, b.key)),
    lost: chosen.length - restorable.length,
    earlier: keys.find(({ revision }) => revision <= after)?.revision,
  };
}

export function renderDeleted(
  keys: readonly Restorable[],
  format: OutputFormat,
  revisionTitle = "DELETED AT",
): Uint8Array {
  switch (format) {
    case "simple":
      return textLines(keys.map(({ revision, previous }) => `${revision} ${previous.keyText}`));
    case "json":
      return jsonLine({
        deleted: keys.map(({ revision, previous, time }) => ({
          revision,
          prev_kv: keyValueJson(previous),
          ...timeJson(time),
        })),
      });
    case "fields":
      return Buffer.concat(
        keys.map(({ revision, previous }) =>
          fieldLines([["DeletedRevision", revision], ...keyValueFields(previous, "Prev")]),
        ),
      );
    case "table":
      return table(
        [revisionTitle, "KEY", "VALUE", "WHEN"],
        keys.map(({ revision, previous, time }) => [
          String(revision),
          previous.keyText,
          previous.text.split("\n"),
          timeCell(time),
        ]),
      );
  }
}

export function adviceFor({ compactRevision, more }: DeletedKeys, { lost, earlier }: ChosenKeys): string[] {
  const lines: string[] = [];
  if (lost > 0)
    lines.push(
      `${countOf(lost)} can't come back, because the values were compacted. A backup may have them.`,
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
  if (written !== undefined) return `${countOf(written)} came back.`;
  return found > 0
    ? `${countOf(found)} can come back. Add --yes to write them.`
    : "No deleted key can come back.";
}

function countOf(keys: number): string {
  return keys === 1 ? "1 key" : `${keys} keys`;
}
