/* eslint-disable quorate/no-blocking-calls -- the rule looks at the callers of these functions */
import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { open, rename, rm, writeFile, mkdir } from "node:fs/promises";
import { dirname } from "node:path";

/**
 * Replaces a text file atomically: a crash or power loss leaves either the old or the new content. The new
 * content is durable when this function returns.
 *
 * @param mode The file's permissions. By default, only the owner can read the file.
 * @param temporaryPath The temporary file, which is renamed to `path`. Processes that may write `path` at the
 *   same time must use different temporary paths.
 */
export function replaceFile(path: string, text: string, mode = 0o600, temporaryPath = `${path}.new`): void {
  // Deletes any temporary file that a crash left behind, because reusing that file would keep its old
  // permissions.
  rmSync(temporaryPath, { force: true });
  writeFileSync(temporaryPath, text, { mode, flag: "wx", flush: true });
  renameSync(temporaryPath, path);
  syncDirectory(dirname(path));
}

/**
 * Like {@link replaceFile}, but a hanging disk doesn't block the thread. The caller must not start a second
 * write to `path` before the first has finished.
 */
export async function replaceFileAsync(path: string, text: string): Promise<void> {
  await rm(`${path}.new`, { force: true });
  await writeFile(`${path}.new`, text, { mode: 0o600, flag: "wx", flush: true });
  await rename(`${path}.new`, path);
  await syncDirectoryAsync(dirname(path));
}

/** Syncs a directory, which makes the creation, renaming and deletion of its entries durable. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

export async function syncDirectoryAsync(path: string): Promise<void> {
  await using directory = await open(path, "r");
  await directory.sync();
}

/**
 * Makes the rename of a file durable on an SMB share, where syncing a directory does nothing. The file is
 * opened for writing if possible, because SMB flushes only files that are open for writing.
 */
export async function syncRenamedFile(path: string): Promise<void> {
  await using file = await open(path, "r+").catch((error: unknown) => {
    if (!["EACCES", "EPERM", "EROFS"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
    return open(path, "r");
  });
  await file.sync();
}

/**
 * Creates a directory and its parents. Node reports most failures of a recursive `mkdir` as `ENOENT`, so this
 * function repeats the failed step without recursion to get the real error.
 */
export async function makeDirectory(path: string, mode?: number): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode });
  } catch (error) {
    const { code, path: failedPath } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" && failedPath !== undefined) await mkdir(failedPath, { mode });
    throw error;
  }
}
