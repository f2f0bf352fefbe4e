import { constants, type Stats } from "node:fs";
import { lstat, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import { isBlobName, type BlobInfo } from "./blob-store";
import { ignoreMissing, errnoCodeOf, isFileSpecificError } from "./directory-faults";
import { BlobStoreError, BlobUnreadableError } from "./errors";

/** One listing of the blobs in a directory; see `BlobStore.list`. */
export class DirectoryListing {
  /**
   * Caches whether opening a file is denied, by the file's owner, group and mode. Thousands of files have the
   * same three values, so only one such file is opened as a test.
   */
  readonly #isDeniedByOwnerAndMode = new Map<string, boolean>();

  constructor(
    private readonly root: string,
    private readonly prefix: string,
    private readonly onSkipped: ((directory: BlobUnreadableError) => void) | undefined,
  ) {}

  /** @throws {BlobStoreError} */
  async blobs(): Promise<BlobInfo[]> {
    const blobs: BlobInfo[] = [];
    await this.#walk("", blobs);
    return blobs.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  async #walk(directory: string, blobs: BlobInfo[]): Promise<void> {
    const content = await this.#readDirectory(directory).catch((error: unknown) =>
      this.#skipDirectoryOrThrow(directory, error),
    );
    for (const blob of content?.blobs ?? []) blobs.push(blob);
    for (const subdirectory of content?.directories ?? []) await this.#walk(subdirectory, blobs);
  }

  async #readDirectory(directory: string): Promise<{ blobs: BlobInfo[]; directories: string[] }> {
    const { root, prefix } = this;
    const blobs: BlobInfo[] = [];
    const directories: string[] = [];
    // The trailing "/." makes this call fail for a directory that has read but no execute permission. Without
    // it, the error would be blamed on each subdirectory.
    const entries = await readdir(`${join(root, directory)}/.`, { withFileTypes: true }).catch(ignoreMissing);
    for (const entry of entries ?? []) {
      const name = directory === "" ? entry.name : `${directory}/${entry.name}`;
      if (!isBlobName(name)) continue;
      if (entry.isDirectory() && (name.startsWith(prefix) || prefix.startsWith(`${name}/`)))
        directories.push(name);
      if (!entry.isFile() || !name.startsWith(prefix)) continue;
      const stats = await lstat(join(root, name)).catch(ignoreMissing);
      if (stats?.isFile() !== true) continue;
      const blob = { name, bytes: stats.size, modifiedAt: Math.floor(stats.mtimeMs) };
      blobs.push((await this.#mayBeUnreadable(name, stats)) ? { ...blob, mayBeUnreadable: true } : blob);
    }
    return { blobs, directories };
  }

  #skipDirectoryOrThrow(directory: string, error: unknown): undefined {
    const isAncestorOfPrefix = directory === "" || this.prefix.startsWith(`${directory}/`);
    if (isAncestorOfPrefix || this.onSkipped === undefined || !isFileSpecificError(error))
      throw new BlobStoreError(this.root, messageOf(error), error);
    this.onSkipped(new BlobUnreadableError(this.root, directory, messageOf(error), error));
    return undefined;
  }

  /**
   * Whether this process lacks the permission to read a file. If the mode suggests so, the file is opened as
   * a test. The mode alone proves nothing, because of ACLs and capabilities, and because root may have no
   * rights on NFS.
   */
  async #mayBeUnreadable(name: string, { uid, gid, mode }: Stats): Promise<boolean> {
    const requiredModeBits = uid === process.geteuid?.() ? 0o400 : 0o044;
    if ((mode & requiredModeBits) === requiredModeBits) return false;
    const cacheKey = `${uid}:${gid}:${mode}`;
    const isDenied =
      this.#isDeniedByOwnerAndMode.get(cacheKey) ?? (await isOpenDenied(join(this.root, name)));
    if (isDenied !== undefined) this.#isDeniedByOwnerAndMode.set(cacheKey, isDenied);
    return isDenied ?? false;
  }
}

/**
 * Whether opening a file is denied, or `undefined` if opening fails for another reason. `fs.access` is not
 * used, because it checks the real user instead of the effective user.
 */
async function isOpenDenied(path: string): Promise<boolean | undefined> {
  try {
    await (await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)).close();
    return false;
  } catch (error) {
    return errnoCodeOf(error) === "EACCES" || errnoCodeOf(error) === "EPERM" ? true : undefined;
  }
}
