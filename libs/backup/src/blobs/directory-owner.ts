// Blobs are readable only by their owner. Suppose that root makes a backup by hand and stays its owner. Then
// the backup agent's user can neither restore nor remove that backup. So when root creates a file, it first
// changes the file's owner to the owner of the backup target. Only then does the file get its final name. A
// file is thus never visible with the wrong owner, even after a crash.
import { randomUUID } from "node:crypto";
import { constants } from "node:fs";
import { lstat, mkdir, open, rename, rmdir, stat, type FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ignoreMissing, errnoCodeOf } from "./directory-faults";

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

function isRunningAsRoot(): boolean {
  return process.geteuid?.() === 0;
}

/**
 * Returns the owner that a new blob should get: the owner of the blob's top directory, or else the owner of
 * the store's root directory. `undefined` means that this process stays the owner.
 *
 * @param unfinishedDirectory The directory in which the blob is written before it gets its name.
 */
export async function ownerOfNewBlob(
  root: string,
  name: string,
  unfinishedDirectory: string,
): Promise<Owner | undefined> {
  if (!isRunningAsRoot()) return undefined;
  let owner = await stat(root).catch(ignoreMissing);
  const directories = pathPrefixes(dirname(name));
  for (const directory of [unfinishedDirectory, ...directories]) {
    const stats = await lstat(join(root, directory)).catch(ignoreMissing);
    // Don't change owners behind a symbolic link. With such a link, a user could make root give away files
    // outside the backup target.
    if (stats?.isSymbolicLink() === true) return undefined;
    if (directory === directories[0]) owner = stats ?? owner;
  }
  return owner?.uid === 0 && owner.gid === process.getegid?.() ? undefined : owner;
}

/**
 * Changes the owner of a file, and ignores a failure. Many network shares refuse this and choose the owner
 * themselves. A backup with another owner is better than none.
 */
export async function tryChown(owner: Owner | undefined, file: FileHandle): Promise<void> {
  if (owner !== undefined) await file.chown(owner.uid, owner.gid).catch(() => undefined);
}

/** Creates a directory below `root`, and its missing parents, owned by `owner`. */
export async function makeOwnedDirectories(owner: Owner, root: string, relativePath: string): Promise<void> {
  for (const directory of pathPrefixes(relativePath)) {
    const path = join(root, directory);
    if ((await lstat(path).catch(ignoreMissing)) !== undefined) continue;
    // Listings ignore names that begin with a dot, so a temporary directory that is left after a crash does
    // no harm.
    const temporaryPath = join(dirname(path), `.new-${randomUUID()}`);
    await makeOwnedDirectory(owner, temporaryPath);
    try {
      await rename(temporaryPath, path);
    } catch {
      // Another writer was faster, or the share can't rename directories.
      await rmdir(temporaryPath).catch(() => undefined);
      await makeOwnedDirectory(owner, path).catch((error: unknown) => {
        if (errnoCodeOf(error) !== "EEXIST") throw error;
      });
    }
  }
}

async function makeOwnedDirectory(owner: Owner, path: string): Promise<void> {
  await mkdir(path, { mode: 0o700 });
  // The owner is changed through a file handle instead of the path, because the user who owns the backup
  // target could replace the directory with a symbolic link.
  await using directory = await open(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  await tryChown(owner, directory);
}

/**
 * Returns the path of a directory and of each of its parents, shortest first. For `a/b`, these are `a` and
 * `a/b`.
 */
function pathPrefixes(directory: string): string[] {
  return directory === "." ? [] : [...pathPrefixes(dirname(directory)), directory];
}
