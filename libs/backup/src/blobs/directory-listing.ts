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
   * Whether opening is denied, cached by owner, group and mode. Thousands of files share these, so only one
   * of them is tried.
   */
  readonly #isDenied = new Map<string, boolean>();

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
      this.#skip(directory, error),
    );
    for (const blob of content?.blobs ?? []) blobs.push(blob);
    for (const inner of content?.directories ?? []) await this.#walk(inner, blobs);
  }

  async #readDirectory(directory: string): Promise<{ blobs: BlobInfo[]; directories: string[] }> {
    const { root: place, prefix } = this;
    const blobs: BlobInfo[] = [];
    const directories: string[] = [];
    // With the trailing dot, a directory with read but no execute permission fails here. Otherwise the error
    // would be blamed on each of its subdirectories.
    const entries = await readdir(`${join(place, directory)}/.`, { withFileTypes: true }).catch(
      ignoreMissing,
    );
    for (const entry of entries ?? []) {
      const name = directory === "" ? entry.name : `${directory}/${entry.name}`;
      if (!isBlobName(name)) continue;
      if (entry.isDirectory() && (name.startsWith(prefix) || prefix.startsWith(`${name}/`)))
        directories.push(name);
      if (!entry.isFile() || !name.startsWith(prefix)) continue;
      const stats = await lstat(join(place, name)).catch(ignoreMissing);
      if (stats?.isFile() !== true) continue;
      const blob = { name, bytes: stats.size, modifiedAt: Math.floor(stats.mtimeMs) };
      blobs.push((await this.#mayBeUnreadable(name, stats)) ? { ...blob, mayBeUnreadable: true } : blob);
    }
    return { blobs, directories };
  }

  #skip(directory: string, error: unknown): undefined {
    const containsPrefix = directory === "" || this.prefix.startsWith(`${directory}/`);
    if (containsPrefix || this.onSkipped === undefined || !isFileSpecificError(error))
      throw new BlobStoreError(this.root, messageOf(error), error);
    this.onSkipped(new BlobUnreadableError(this.root, directory, messageOf(error), error));
    return undefined;
  }

  /**
   * Whether this process is denied a file. The mode alone can't prove that, because of ACLs and capabilities.
   * And on NFS, root may have no rights at all.
   */
  async #mayBeUnreadable(name: string, { uid, gid, mode }: Stats): Promise<boolean> {
    const needed = uid === process.geteuid?.() ? 0o400 : 0o044;
    if ((mode & needed) === needed) return false;
    const kind = `${uid}:${gid}:${mode}`;
    const isDenied = this.#isDenied.get(kind) ?? (await isOpenDenied(join(this.root, name)));
    if (isDenied !== undefined) this.#isDenied.set(kind, isDenied);
    return isDenied ?? false;
  }
}

/**
 * Whether opening a file is denied, or `undefined` if it fails for another reason. `access` would check the
 * real user, not the effective one.
 */
async function isOpenDenied(path: string): Promise<boolean | undefined> {
  try {
    await (await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)).close();
    return false;
  } catch (error) {
    return errnoCodeOf(error) === "EACCES" || errnoCodeOf(error) === "EPERM" ? true : undefined;
  }
}
