/* eslint-disable quorate/no-blocking-calls -- runs in the audit thread, or in a command */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { Deque } from "@quorate/base";
import type { AuditEntry } from "./audit-entry";
import { entryMatcher, linePrefilter, type AuditQuery } from "./audit-query";

/** The largest result of a search, in characters. */
const RESULT_CHARACTERS_MAX = 16 * 1024 * 1024;
const CHUNK_BYTES = 1024 * 1024;
const LINE_FEED = 0x0a;

export interface AuditSearchResult {
  /** The lines of the entries as they are in the files, oldest first. */
  readonly lines: readonly string[];
  /** True if the result was truncated: older entries match too, beyond the limit. */
  readonly isCut: boolean;
  /** The number of lines that aren't valid entries, such as a partial line of a process that was killed. */
  readonly unreadableLines: number;
}

/**
 * Searches an audit log with all its earlier files. It reads them in one go, which can take seconds.
 *
 * @param path The current file.
 * @throws {NodeJS.ErrnoException} There is no such file, or it can't be read.
 */
export function searchAuditLog(path: string, query: AuditQuery): AuditSearchResult {
  const files = openAllFiles(path);
  const matches = new NewestLines(query.limit);
  const mayMatch = linePrefilter(query);
  const isMatch = entryMatcher(query);
  let unreadableLines = 0;
  try {
    for (const file of files.reverse()) {
      if (query.since !== undefined && fstatSync(file).mtime.toISOString() < query.since) continue;
      forEachLine(file, (line) => {
        if (line === "" || !mayMatch(line)) return;
        const entry = parseAuditEntry(line);
        if (entry === undefined) unreadableLines += 1;
        else if (isMatch(entry)) matches.add(line);
      });
    }
  } finally {
    for (const file of files) closeSync(file);
  }
  return { lines: matches.lines.drain(), isCut: matches.isCut, unreadableLines };
}

/** Parses a line. Returns `undefined` if it isn't a valid entry. */
export function parseAuditEntry(line: string): AuditEntry | undefined {
  try {
    const entry = JSON.parse(line) as Partial<AuditEntry> | null;
    return typeof entry?.time === "string" && typeof entry.operation === "string"
      ? (entry as AuditEntry)
      : undefined;
  } catch {
    return undefined;
  }
}

/** Opens all files before one is read, newest first: the gateway may rename them meanwhile. */
function openAllFiles(path: string): number[] {
  const files = [openSync(path, "r")];
  const seenInodes = new Set([fstatSync(files[0]!).ino]);
  for (let age = 1; ; age += 1) {
    try {
      const file = openSync(`${path}.${age}`, "r");
      const { ino } = fstatSync(file);
      if (seenInodes.has(ino)) closeSync(file);
      else files.push(file);
      seenInodes.add(ino);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return files;
      for (const file of files) closeSync(file);
      throw error;
    }
  }
}

function forEachLine(file: number, visit: (line: string) => void): void {
  const chunk = Buffer.alloc(CHUNK_BYTES);
  let partialLine: Buffer[] = [];
  for (let read = readSync(file, chunk); read > 0; read = readSync(file, chunk)) {
    let from = 0;
    for (let to = chunk.indexOf(LINE_FEED); to !== -1 && to < read; to = chunk.indexOf(LINE_FEED, from)) {
      const end = chunk.toString("utf8", from, to);
      visit(
        partialLine.length === 0
          ? end
          : Buffer.concat([...partialLine, chunk.subarray(from, to)]).toString("utf8"),
      );
      partialLine = [];
      from = to + 1;
    }
    if (from < read) partialLine.push(Buffer.from(chunk.subarray(from, read)));
  }
  if (partialLine.length > 0) visit(Buffer.concat(partialLine).toString("utf8"));
}

/** Keeps the last lines within both limits. */
class NewestLines {
  readonly lines = new Deque<string>();
  #characters = 0;
  isCut = false;

  constructor(private readonly limit: number) {}

  add(line: string): void {
    this.lines.push(line);
    this.#characters += line.length;
    while (this.lines.size > this.limit || this.#characters > RESULT_CHARACTERS_MAX) {
      this.#characters -= this.lines.shift()!.length;
      this.isCut = true;
    }
  }
}
