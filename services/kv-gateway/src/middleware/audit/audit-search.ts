/* eslint-disable quorate/no-blocking-calls -- runs in the audit thread, or in a command */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { Deque } from "@quorate/base";
import type { AuditEntry } from "./audit-entry";
import { entryMatcher, linePrefilter, type AuditQuery } from "./audit-query";

/** The largest result of a search, in characters. */
const RESULT_CHARACTERS_MAX = 16 * 1024 * 1024;
const READ_CHUNK_BYTES = 1024 * 1024;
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
 * Searches an audit log, including its rotated files. The files are read synchronously, which can take
 * seconds.
 *
 * @param path The current file.
 * @throws {NodeJS.ErrnoException} There is no such file, or it can't be read.
 */
export function searchAuditLog(path: string, query: AuditQuery): AuditSearchResult {
  const fileDescriptors = openAllFiles(path);
  const matches = new NewestLines(query.limit);
  const mayMatch = linePrefilter(query);
  const isMatch = entryMatcher(query);
  let unreadableLines = 0;
  try {
    for (const fileDescriptor of fileDescriptors.reverse()) {
      if (query.since !== undefined && fstatSync(fileDescriptor).mtime.toISOString() < query.since) continue;
      forEachLine(fileDescriptor, (line) => {
        if (line === "" || !mayMatch(line)) return;
        const entry = parseAuditEntry(line);
        if (entry === undefined) unreadableLines += 1;
        else if (isMatch(entry)) matches.add(line);
      });
    }
  } finally {
    for (const file of fileDescriptors) closeSync(file);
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

/**
 * Opens the audit log and its rotated files, newest first. All are opened before any is read, because the
 * gateway may rotate them during the search.
 */
function openAllFiles(path: string): number[] {
  const fileDescriptors = [openSync(path, "r")];
  const seenInodes = new Set([fstatSync(fileDescriptors[0]!).ino]);
  for (let fileNumber = 1; ; fileNumber += 1) {
    try {
      const fileDescriptor = openSync(`${path}.${fileNumber}`, "r");
      const { ino } = fstatSync(fileDescriptor);
      if (seenInodes.has(ino)) closeSync(fileDescriptor);
      else fileDescriptors.push(fileDescriptor);
      seenInodes.add(ino);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return fileDescriptors;
      for (const file of fileDescriptors) closeSync(file);
      throw error;
    }
  }
}

function forEachLine(fileDescriptor: number, visit: (line: string) => void): void {
  const chunk = Buffer.alloc(READ_CHUNK_BYTES);
  let partialLine: Buffer[] = [];
  for (
    let bytesRead = readSync(fileDescriptor, chunk);
    bytesRead > 0;
    bytesRead = readSync(fileDescriptor, chunk)
  ) {
    let lineStart = 0;
    for (
      let lineEnd = chunk.indexOf(LINE_FEED);
      lineEnd !== -1 && lineEnd < bytesRead;
      lineEnd = chunk.indexOf(LINE_FEED, lineStart)
    ) {
      const lineText = chunk.toString("utf8", lineStart, lineEnd);
      visit(
        partialLine.length === 0
          ? lineText
          : Buffer.concat([...partialLine, chunk.subarray(lineStart, lineEnd)]).toString("utf8"),
      );
      partialLine = [];
      lineStart = lineEnd + 1;
    }
    if (lineStart < bytesRead) partialLine.push(Buffer.from(chunk.subarray(lineStart, bytesRead)));
  }
  if (partialLine.length > 0) visit(Buffer.concat(partialLine).toString("utf8"));
}

/** Keeps the most recently added lines, up to `limit` lines and `RESULT_CHARACTERS_MAX` characters. */
class NewestLines {
  readonly lines = new Deque<string>();
  #characterCount = 0;
  /** True once an older line was dropped to stay within the limits. */
  isCut = false;

  constructor(private readonly limit: number) {}

  add(line: string): void {
    this.lines.push(line);
    this.#characterCount += line.length;
    while (this.lines.size > this.limit || this.#characterCount > RESULT_CHARACTERS_MAX) {
      this.#characterCount -= this.lines.shift()!.length;
      this.isCut = true;
    }
  }
}
