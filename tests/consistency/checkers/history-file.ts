import { randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { EMPTY_RUN, type RecordedRun } from "./recorded-run";

const FORMAT = "quorate history 1";

/** The text isn't the history of a run. */
export class HistoryFormatError extends Error {
  override readonly name = "HistoryFormatError";
}

/**
 * The lists of a run that are stored with one line for each item. Each change also has a line, with the
 * number of its log.
 */
const LISTS = ["operations", "watches", "leases", "hashes", "appliedAt", "contents"] as const;

/**
 * Converts a run to JSON lines. The first line describes the run. Each other line is one operation, change,
 * watcher, or other item.
 */
export function serializeHistory(run: RecordedRun): string {
  const { title, prefixes, listPrefix, compactRevision } = run;
  const lines: unknown[] = [
    {
      format: FORMAT,
      title,
      prefixes,
      listPrefix,
      compactRevision,
      logs: run.logs.length,
      contents: run.contents !== undefined,
    },
  ];
  for (const list of LISTS) for (const item of run[list] ?? []) lines.push({ [list]: item });
  run.logs.forEach((log, logIndex) => log.forEach((change) => lines.push({ log: logIndex, change })));
  return lines.map((line) => `${JSON.stringify(line, encodeInfinity)}\n`).join("");
}

/** @throws {HistoryFormatError} The text isn't a history, or ends in the middle of a line. */
export function parseHistory(text: string): RecordedRun {
  const [head, ...lines] = text
    .split("\n")
    .filter((line) => line !== "")
    .map((line, index) => parseLine(line, index + 1));
  if (head?.["format"] !== FORMAT)
    throw new HistoryFormatError(`Cannot read a history: it does not begin with "${FORMAT}"`);
  const lists: Record<string, unknown[]> = Object.fromEntries(LISTS.map((list) => [list, []]));
  const { format: _, logs: logCount, contents: hasContents, ...fields } = head;
  const logs: unknown[][] = Array.from({ length: Number(logCount) }, () => []);
  for (const [index, line] of lines.entries()) {
    const list = LISTS.find((name) => name in line);
    const log = logs[Number(line["log"])];
    if (list !== undefined) lists[list]!.push(line[list]);
    else if (log !== undefined && "change" in line) log.push(line["change"]);
    else throw new HistoryFormatError(`Cannot read line ${index + 2} of a history: ${JSON.stringify(line)}`);
  }
  const { contents, ...others } = lists;
  const parsedRun = { ...fields, ...others, logs, ...(hasContents === true ? { contents } : {}) };
  // The format number guarantees the structure of the items.
  return { ...EMPTY_RUN, ...parsedRun } as RecordedRun;
}

/** @throws {HistoryFormatError} @throws {Error} The file can't be read. */
export function readHistory(path: string): RecordedRun {
  return parseHistory(readFileSync(path, "utf8"));
}

/**
 * Writes a run to the directory `QUORATE_HISTORIES`, or to a temporary directory.
 *
 * @returns The command that checks it again.
 */
export function saveHistory(run: RecordedRun): string {
  const directory = process.env["QUORATE_HISTORIES"] ?? join(tmpdir(), "quorate-histories");
  mkdirSync(directory, { recursive: true });
  const name = `${run.title.replaceAll(/[^a-z0-9]+/gi, "-")}-${randomUUID().slice(0, 8)}.jsonl`;
  const path = join(directory, name);
  writeFileSync(path, serializeHistory(run));
  return `node tests/dist/consistency/checkers/check-history.js ${path}`;
}

const INFINITY = "Infinity";

function encodeInfinity(_key: string, value: unknown): unknown {
  return value === Infinity ? INFINITY : value;
}

/** Only these two fields can be infinite. A key may have the value "Infinity". */
const TIME_FIELDS = ["returnedAt", "revokedAt"];

function parseLine(line: string, lineNumber: number): Record<string, unknown> {
  try {
    return JSON.parse(line, (key, value: unknown) =>
      TIME_FIELDS.includes(key) && value === INFINITY ? Infinity : value,
    ) as Record<string, unknown>;
  } catch (cause) {
    throw new HistoryFormatError(`Cannot read line ${lineNumber} of a history`, { cause });
  }
}
