/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { readRecord } from "@quorate/member-folder";

/*
 * A mark is an empty directory with the same name in etcd's `member` and in Quorate's directory. It says that the two belong together.
 * Contents, inodes and times can't say that: a snapshot that is restored twice gives the same bytes, and a copy of the directory changes the rest.
 * etcd ignores the mark.
 */

const PREFIX = "taken-over-";

export function isMark(name: string): boolean {
  return name.startsWith(PREFIX);
}

export function marksIn(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory).filter(isMark) : [];
}

/** Returns the mark that `member` has if it belongs to Quorate's directory `dataDir`. */
export function takeoverMarkOf(dataDir: string): string | undefined {
  const [mark] = marksIn(dataDir);
  if (mark !== undefined) return mark;
  // With this name, a start that was killed between the two marks still knows the first one.
  const directoryId = readRecord(join(dataDir, "member")).directoryId;
  return directoryId && PREFIX + directoryId;
}

/** Marks `member` first, because a mark in `dataDir` alone means that `member` was replaced. */
export function markTakeover(folder: string, dataDir: string): void {
  const mark = takeoverMarkOf(dataDir) ?? PREFIX + randomUUID();
  for (const directory of [join(folder, "member"), dataDir]) {
    if (existsSync(join(directory, mark))) continue;
    mkdirSync(join(directory, mark), { recursive: true, mode: 0o700 });
    syncDirectory(directory);
    syncDirectory(folder);
  }
}

export function removeMarks(directory: string, marks = marksIn(directory)): void {
  const present = marks.filter((mark) => existsSync(join(directory, mark)));
  for (const mark of present) rmSync(join(directory, mark), { recursive: true });
  if (present.length > 0) syncDirectory(directory);
}
