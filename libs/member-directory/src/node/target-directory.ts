/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { randomBytes } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, renameSync, rmSync, existsSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { syncDirectory } from "@quorate/files";
import { listDataDirectory } from "@quorate/options";

const RESTORING_MARKER = "restoring";
const TEMPORARY_SUFFIX = ".restoring-";

/** The target directory of a restore can't be used. */
export class RestoreTargetError extends Error {
  override readonly name = "RestoreTargetError";
  readonly code = "restore-target";
}

/**
 * Fills a directory completely or not at all. `fill` works in a directory beside `target`, which is renamed
 * at the end. An empty directory that exists, such as a volume, is filled in place. Meanwhile a marker file
 * keeps members from starting there.
 *
 * @param fill If it throws, its files are removed.
 * @throws {RestoreTargetError} `target` is a file, or not empty.
 */
export async function fillDirectory<T>(target: string, fill: (directory: string) => Promise<T>): Promise<T> {
  const path = resolve(target);
  const exists = checkRestoreTarget(path);
  const directory = exists ? path : `${path}${TEMPORARY_SUFFIX}${randomBytes(4).toString("hex")}`;
  try {
    if (!exists) {
      mkdirSync(dirname(path), { recursive: true });
      mkdirSync(directory, { mode: 0o700 });
    }
    markHalfRestored(directory);
    const result = await fill(directory);
    markRestored(directory);
    if (!exists) {
      // A rename onto an existing path fails, unless that is an empty directory.
      renameSync(directory, path);
      syncDirectory(dirname(path));
    }
    return result;
  } catch (error) {
    clearDirectory(directory);
    if (!exists) rmSync(directory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Checks that a restore may write to this path.
 *
 * @returns Whether there is an empty directory.
 * @throws {RestoreTargetError}
 */
export function checkRestoreTarget(path: string): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return false;
  if (stats.isSymbolicLink())
    throw new RestoreTargetError(
      `Cannot restore into ${path}: it is a symbolic link. Give the directory itself`,
    );
  if (!stats.isDirectory())
    throw new RestoreTargetError(`Cannot restore into ${path}: it is not a directory`);
  const names = listDataDirectory(path);
  if (names.length > 0)
    throw new RestoreTargetError(
      `Cannot restore into ${path}: it is not empty (${names.slice(0, 3).join(", ")}). Existing files are never overwritten: choose another directory`,
    );
  return true;
}

/** The directories beside `target` in which other restores work, or worked until they were killed. */
export function unfinishedRestores(target: string): string[] {
  const path = resolve(target);
  try {
    const names = readdirSync(dirname(path)).filter((name) =>
      name.startsWith(basename(path) + TEMPORARY_SUFFIX),
    );
    return names.map((name) => join(dirname(path), name));
  } catch {
    return []; // a restore needs neither an existing parent, nor the right to list it
  }
}

/** Deletes everything in a directory, the marker file last. */
function clearDirectory(directory: string): void {
  const names = listDataDirectory(directory).filter((name) => name !== RESTORING_MARKER);
  for (const name of [...names, RESTORING_MARKER])
    rmSync(join(directory, name), { recursive: true, force: true });
}

/** Whether the directory holds a member that was restored only in part. */
export function isHalfRestored(directory: string): boolean {
  return existsSync(join(directory, RESTORING_MARKER));
}

/**
 * Writes the marker file that keeps any member from starting in this directory. It is on disk when this
 * returns.
 */
export function markHalfRestored(directory: string): void {
  writeFileSync(join(directory, RESTORING_MARKER), "", { mode: 0o600, flush: true });
  syncDirectory(directory);
}

/** Removes the marker file. The directory must be complete, and on disk. */
export function markRestored(directory: string): void {
  syncDirectory(directory);
  rmSync(join(directory, RESTORING_MARKER), { force: true });
  syncDirectory(directory);
  syncDirectory(dirname(directory));
}
