// Blobs are readable only by their owner. If root made one by hand and kept it, the agent's user could neither restore nor remove it. So
// what root creates gets the owner of the target, and only then its name: nobody ever sees it with the wrong owner, also after a crash.
import { randomUUID } from "node:crypto";
import { constants } from "node:fs";
import { lstat, mkdir, open, rename, rmdir, stat, type FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import { absent, codeOf } from "./directory-faults";

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

function isRoot(): boolean {
  return process.geteuid?.() === 0;
}

/**
 * Returns the owner for a new blob: that of its top directory, or else that of `place`. `undefined`: the blob stays this process's own.
 *
 * @param unfinished The directory in which the blob is written before it gets its name.
 */
export async function ownerFor(place: string, name: string, unfinished: string): Promise<Owner | undefined> {
  if (!isRoot()) return undefined;
  let owner = await stat(place).catch(absent);
  const folders = foldersTo(dirname(name));
  for (const folder of [unfinished, ...folders]) {
    const stats = await lstat(join(place, folder)).catch(absent);
    // Otherwise a user could make root give away files outside the target.
    if (stats?.isSymbolicLink() === true) return undefined;
    if (folder === folders[0]) owner = stats ?? owner;
  }
  return owner?.uid === 0 && owner.gid === process.getegid?.() ? undefined : owner;
}

/** Many shares refuse this, and choose the owner themselves. A backup with another owner is better than none. */
export async function giveTo(owner: Owner | undefined, file: FileHandle): Promise<void> {
  if (owner !== undefined) await file.chown(owner.uid, owner.gid).catch(() => undefined);
}

/** Makes `folder` in `place` for `owner`, and those above it. */
export async function makeFolderFor(owner: Owner, place: string, folder: string): Promise<void> {
  for (const each of foldersTo(folder)) {
    const path = join(place, each);
    if ((await lstat(path).catch(absent)) !== undefined) continue;
    // No listing shows this name, so one that a crash leaves does no harm.
    const draft = join(dirname(path), `.new-${randomUUID()}`);
    await makeOwnedFolder(owner, draft);
    try {
      await rename(draft, path);
    } catch {
      // Another writer was faster, or the share can't rename directories.
      await rmdir(draft).catch(() => undefined);
      await makeOwnedFolder(owner, path).catch((error: unknown) => {
        if (codeOf(error) !== "EEXIST") throw error;
      });
    }
  }
}

async function makeOwnedFolder(owner: Owner, path: string): Promise<void> {
  await mkdir(path, { mode: 0o700 });
  // By its handle, because the owner of the target could put a link in its place.
  await using folder = await open(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  await giveTo(owner, folder);
}

/** Returns `a` and `a/b` for `a/b`. */
function foldersTo(folder: string): string[] {
  return folder === "." ? [] : [...foldersTo(dirname(folder)), folder];
}
