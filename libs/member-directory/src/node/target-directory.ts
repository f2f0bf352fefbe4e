/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { randomBytes } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, renameSync, rmSync, existsSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { syncDirectory } from "@quorate/files";
import { listDataDirectory } from "@quorate/options";

const RESTORING_MARKER_FILE = "restoring";
const TEMPORARY_DIRECTORY_SUFFIX = ".restoring-";

/** The target directory of a restore can't be used. */
export class RestoreTargetError extends Error {
  override readonly name = "RestoreTargetError";
  readonly code = "restore-target";
}

/**
 * Fills the directory `target` atomically: completely or not at all. `fill` writes to a temporary directory
 * beside `target`, which is renamed at the end. If `target` exists and is empty, as with a mounted volume, it
 * is filled in place. A marker file keeps members from starting in the directory until it is complete.
 *
 * @param fill Writes the files. If `fill` throws, its files are removed.
 * @throws {RestoreTargetError} `target` is a file, or is not empty.
 */
export async function fillDirectory<T>(target: string, fill: (directory: string) => Promise<T>): Promise<T> {
  const path = resolve(target);
  const targetExists = checkRestoreTarget(path);
  const workDirectory = targetExists
    ? path
    : `${path}${TEMPORARY_DIRECTORY_SUFFIX}${randomBytes(4).toString("hex")}`;
  try {
    if (!targetExists) {
      mkdirSync(dirname(path), { recursive: true });
      mkdirSync(workDirectory, { mode: 0o700 });
    }
    markHalfRestored(workDirectory);
    const result = await fill(workDirectory);
    markRestored(workDirectory);
    if (!targetExists) {
      // A rename onto an existing path fails, unless that is an empty directory.
      renameSync(workDirectory, path);
      syncDirectory(dirname(path));
    }
    return result;
  } catch (error) {
    clearDirectory(workDirectory);
    if (!targetExists) rmSync(workDirectory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Checks that a restore may write to this path.
 *
 * @returns True if the path is an empty directory, and false if the path doesn't exist.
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

/** Returns the temporary directories beside `target` that belong to running or killed restores. */
export function unfinishedRestores(target: string): string[] {
  const path = resolve(target);
  try {
    const names = readdirSync(dirname(path)).filter((name) =>
      name.startsWith(basename(path) + TEMPORARY_DIRECTORY_SUFFIX),
    );
    return names.map((name) => join(dirname(path), name));
  } catch {
    return []; // the parent directory may be missing or unreadable, which doesn't prevent a restore
  }
}

/**
 * Deletes everything in a directory. The "restoring" marker file is deleted last, so that no member starts on
 * partly deleted data.
 */
function clearDirectory(directory: string): void {
  const names = listDataDirectory(directory).filter((name) => name !== RESTORING_MARKER_FILE);
  for (const name of [...names, RESTORING_MARKER_FILE])
    rmSync(join(directory, name), { recursive: true, force: true });
}

/** Whether the directory holds a member that was restored only in part. */
export function isHalfRestored(directory: string): boolean {
  return existsSync(join(directory, RESTORING_MARKER_FILE));
}

/** Durably writes the marker file that keeps any member from starting in this directory during a restore. */
export function markHalfRestored(directory: string): void {
  writeFileSync(join(directory, RESTORING_MARKER_FILE), "", { mode: 0o600, flush: true });
  syncDirectory(directory);
}

/**
 * Removes the marker file of an unfinished restore. The restored files must already be complete and synced to
 * disk.
 */
export function markRestored(directory: string): void {
  syncDirectory(directory);
  rmSync(join(directory, RESTORING_MARKER_FILE), { force: true });
  syncDirectory(directory);
  syncDirectory(dirname(directory));
}
