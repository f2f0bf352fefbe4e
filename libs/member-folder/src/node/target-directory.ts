/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { randomBytes } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, renameSync, rmSync, existsSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { syncDirectory } from "@quorate/files";
import { namesIn } from "@quorate/options";

const MARK = "restoring";
const UNFINISHED = ".restoring-";

/** The target directory of a restore can't be used. */
export class RestoreTargetError extends Error {
  override readonly name = "RestoreTargetError";
  readonly code = "restore-target";
}

/**
 * Fills a directory completely or not at all. `fill` works in a directory beside `target`, which is renamed at the end.
 * An empty directory that exists, such as a volume, is filled in place. Meanwhile a mark keeps members from starting
 * there.
 *
 * @param fill If it throws, its files are removed.
 * @throws {RestoreTargetError} `target` is a file, or not empty.
 */
export async function fillDirectory<T>(target: string, fill: (directory: string) => Promise<T>): Promise<T> {
  const place = resolve(target);
  const isThere = checkTarget(place);
  const directory = isThere ? place : `${place}${UNFINISHED}${randomBytes(4).toString("hex")}`;
  try {
    if (!isThere) {
      mkdirSync(dirname(place), { recursive: true });
      mkdirSync(directory, { mode: 0o700 });
    }
    markHalfRestored(directory);
    const result = await fill(directory);
    markRestored(directory);
    if (!isThere) {
      // A rename onto an existing path fails, unless that is an empty directory.
      renameSync(directory, place);
      syncDirectory(dirname(place));
    }
    return result;
  } catch (error) {
    empty(directory);
    if (!isThere) rmSync(directory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * @returns Whether there is an empty directory.
 * @throws {RestoreTargetError}
 */
export function checkTarget(place: string): boolean {
  const found = lstatSync(place, { throwIfNoEntry: false });
  if (found === undefined) return false;
  if (found.isSymbolicLink())
    throw new RestoreTargetError(
      `Cannot restore into ${place}: it is a symbolic link. Give the directory itself`,
    );
  if (!found.isDirectory())
    throw new RestoreTargetError(`Cannot restore into ${place}: it is not a directory`);
  const names = namesIn(place);
  if (names.length > 0)
    throw new RestoreTargetError(
      `Cannot restore into ${place}: it is not empty (${names.slice(0, 3).join(", ")}). Existing files are never overwritten: choose another directory`,
    );
  return true;
}

/** The directories beside `target` in which other restores work, or worked until they were killed. */
export function unfinishedRestores(target: string): string[] {
  const place = resolve(target);
  try {
    const names = readdirSync(dirname(place)).filter((name) => name.startsWith(basename(place) + UNFINISHED));
    return names.map((name) => join(dirname(place), name));
  } catch {
    return []; // a restore needs neither an existing parent, nor the right to list it
  }
}

/** The mark is removed last. */
function empty(directory: string): void {
  const names = namesIn(directory).filter((name) => name !== MARK);
  for (const name of [...names, MARK]) rmSync(join(directory, name), { recursive: true, force: true });
}

/** Whether the directory holds a member that was restored only in part. */
export function isHalfRestored(directory: string): boolean {
  return existsSync(join(directory, MARK));
}

/** From now on no member starts from the directory. The mark is on disk when this returns. */
export function markHalfRestored(directory: string): void {
  writeFileSync(join(directory, MARK), "", { mode: 0o600, flush: true });
  syncDirectory(directory);
}

/** Removes the mark. The directory must be complete, and on disk. */
export function markRestored(directory: string): void {
  syncDirectory(directory);
  rmSync(join(directory, MARK), { force: true });
  syncDirectory(directory);
  syncDirectory(dirname(directory));
}
