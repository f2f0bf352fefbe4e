import { createHash, randomUUID } from "node:crypto";
import { constants } from "node:fs";
import {
  access,
  link,
  lstat,
  mkdir,
  open,
  readdir,
  rename,
  rm,
  rmdir,
  stat,
  unlink,
  type FileHandle,
} from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { isDiskFull, messageOf } from "@quorate/base";
import { syncDirectoryAsync, syncRenamedFile } from "@quorate/files";
import { isUnfinishedWithoutDirectory } from "../migrations/unfinished-names";
import { checkBlobName, checkBlobPrefix, type BlobInfo, type BlobStore } from "./blob-store";
import { ignoreMissing, errnoCodeOf, isFileSpecificError } from "./directory-faults";
import { DirectoryListing } from "./directory-listing";
import { tryChown, ownerOfNewBlob, makeOwnedDirectories, type Owner } from "./directory-owner";
import { BlobExistsError, BlobMissingError, BlobStoreError, BlobUnreadableError } from "./errors";

/** The directory of blobs that are being written. No blob name begins with a dot. */
const UNFINISHED_DIRECTORY = ".unfinished";
/** The file of an unfinished blob: the first segment of its name and a UUID. */
const UNFINISHED_FILE = /^(?<folder>[^~]+)~[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const READ_BYTES = 256 * 1024;
/**
 * The error codes of file systems without hard links. Many network shares have none: SMB, FAT, and some NFS
 * servers.
 */
const NO_HARD_LINK_CODES: readonly unknown[] = [
  "EPERM",
  "ENOTSUP",
  "EOPNOTSUPP",
  "ENOSYS",
  "EINVAL",
  "EACCES",
  "EMLINK",
];
/**
 * The error codes of file systems that can't sync a directory. They, or their server, save its changes at
 * once.
 */
const NO_DIRECTORY_SYNC_CODES: readonly unknown[] = [
  ...["EINVAL", "ENOTSUP", "EOPNOTSUPP", "ENOSYS", "EBADF", "EISDIR", "EPERM", "EACCES"],
];
/** How often creating a file is tried. A concurrent `delete` may remove its directory in between. */
const CREATE_ATTEMPTS = 10;

/** Stores blobs as files of a directory. It doesn't follow symbolic links. */
export class DirectoryBlobStore implements BlobStore {
  readonly hasNoDeleteMarkers = true;

  private constructor(
    readonly location: string,
    private readonly hardLink: typeof link,
  ) {}

  /**
   * Leaves a missing directory to the first write. It may be missing because a share is not mounted.
   *
   * @param hardLink Replaced in tests, by one of a file system without hard links.
   * @throws {BlobStoreError}
   */
  static async open(path: string, hardLink = link): Promise<DirectoryBlobStore> {
    const root = resolve(path);
    try {
      // This shows early that the directory can't be written.
      await access(root, constants.W_OK);
    } catch (error) {
      if (errnoCodeOf(error) === "ENOENT") return new DirectoryBlobStore(root, hardLink);
      throw new BlobStoreError(root, messageOf(error), error);
    }
    return await DirectoryBlobStore.openExisting(root, hardLink);
  }

  /**
   * Creates nothing.
   *
   * @throws {BlobStoreError} There is no such directory.
   */
  static async openExisting(path: string, hardLink = link): Promise<DirectoryBlobStore> {
    const root = resolve(path);
    const info = await stat(root).catch((error: unknown) => {
      const why = errnoCodeOf(error) === "ENOENT" ? "there is no such directory" : messageOf(error);
      throw new BlobStoreError(root, why, error);
    });
    if (!info.isDirectory()) throw new BlobStoreError(root, "it is no directory");
    return new DirectoryBlobStore(root, hardLink);
  }

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    checkBlobName(name);
    const path = join(this.location, name);
    const unfinished = join(this.location, UNFINISHED_DIRECTORY, `${name.split("/")[0]}~${randomUUID()}`);
    const owner = await this.#withStoreError(() => ownerOfNewBlob(this.location, name, UNFINISHED_DIRECTORY));
    const bytes = await this.#writeUnfinishedFile(unfinished, content, owner);
    try {
      return await this.#withStoreError(async () => {
        await this.#publish(name, unfinished, owner);
        await syncRenamedFile(path);
        await syncDirectories(this.location, dirname(path));
        const { mtimeMs } = await lstat(path);
        return { name, bytes, modifiedAt: Math.floor(mtimeMs) };
      });
    } catch (error) {
      if (errnoCodeOf((error as Error).cause) === "EEXIST") throw new BlobExistsError(name);
      throw error;
    } finally {
      await rm(unfinished, { force: true });
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    checkBlobName(name);
    const fail = async (error: unknown): Promise<never> => {
      throw await this.#toReadError(name, error);
    };
    const file = await open(join(this.location, name), constants.O_RDONLY | constants.O_NOFOLLOW).catch(fail);
    try {
      for (;;) {
        const { bytesRead, buffer } = await file
          .read(Buffer.allocUnsafe(READ_BYTES), 0, READ_BYTES, null)
          .catch(fail);
        if (bytesRead === 0) return;
        yield buffer.subarray(0, bytesRead);
      }
    } finally {
      await file.close();
    }
  }

  async *list(
    prefix: string,
    onSkipped?: (directory: BlobUnreadableError) => void,
  ): AsyncGenerator<BlobInfo> {
    checkBlobPrefix(prefix);
    yield* await new DirectoryListing(this.location, prefix, onSkipped).blobs();
  }

  async delete(name: string): Promise<void> {
    checkBlobName(name);
    const path = join(this.location, name);
    await this.#withStoreError(async () => {
      await unlink(path).catch(ignoreMissing);
      await syncDirectories(dirname(path), dirname(path)).catch(ignoreDiskFull).catch(ignoreMissing);
      // Above the blob's own directory, the top directory stays: new blobs get its owner.
      let directory = dirname(name);
      while (
        (await removeIfEmpty(this.location, join(this.location, directory))) &&
        dirname(directory).includes("/")
      )
        directory = dirname(directory);
    });
  }

  async sweep(ageMs: number, directory: string, isOwn: (name: string) => boolean): Promise<number> {
    return await this.#withStoreError(async () => {
      let swept = 0;
      for (const path of await this.#olderThan(ageMs, UNFINISHED_DIRECTORY)) {
        const file = basename(path);
        if (
          UNFINISHED_FILE.exec(file)?.groups!["folder"] !== directory &&
          !isUnfinishedWithoutDirectory(file)
        )
          continue;
        if (await unlink(path).then(() => true, ignoreFileError)) swept += 1;
      }
      // A process that died may have left empty directories.
      for (const path of await this.#olderThan(ageMs, directory))
        if (isOwn(`${directory}/${basename(path)}`) && (await removeIfEmpty(this.location, path))) swept += 1;
      return swept;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  /**
   * Gives a complete file its name.
   *
   * @throws An error with the code `EEXIST`, if there is a file with this name.
   */
  async #publish(name: string, from: string, owner: Owner | undefined): Promise<void> {
    const to = join(this.location, name);
    try {
      // Fails if the file exists, unlike `rename`.
      return await this.#createInDirectory(dirname(name), owner, () => this.hardLink(from, to));
    } catch (error) {
      if (!NO_HARD_LINK_CODES.includes(errnoCodeOf(error))) throw error;
    }
    // Without hard links, a second file reserves the name. So nobody can create the blob between the check
    // and `rename`.
    const reservation = join(this.location, UNFINISHED_DIRECTORY, reservationFileName(name));
    await (await createFile(reservation, owner)).close();
    try {
      if ((await lstat(to).catch(ignoreMissing)) !== undefined)
        throw Object.assign(new Error("the file exists"), { code: "EEXIST" });
      await this.#createInDirectory(dirname(name), owner, () => rename(from, to));
    } finally {
      await rm(reservation, { force: true });
    }
  }

  /** Errors of `content` are passed on. After any error the file is deleted. */
  async #writeUnfinishedFile(
    path: string,
    content: AsyncIterable<Uint8Array>,
    owner: Owner | undefined,
  ): Promise<number> {
    const file = await this.#withStoreError(() =>
      this.#createInDirectory(UNFINISHED_DIRECTORY, owner, () => createFile(path, owner)),
    );
    let bytes = 0;
    try {
      for await (const part of content) {
        await this.#withStoreError(() => file.writeFile(part));
        bytes += part.length;
      }
      await this.#withStoreError(() => file.sync());
      await this.#withStoreError(() => file.close());
    } catch (error) {
      // On a full share, closing fails too. The file must go all the same, or it would keep the share full.
      await file.close().catch(() => undefined);
      await rm(path, { force: true });
      throw error;
    }
    return bytes;
  }

  /**
   * Creates a file in a directory. Until then the directory may be empty, so a `delete` may remove it. Then
   * it is created again.
   */
  async #createInDirectory<T>(
    directory: string,
    owner: Owner | undefined,
    create: () => Promise<T>,
  ): Promise<T> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        await (owner === undefined
          ? makeDirectory(join(this.location, directory))
          : makeOwnedDirectories(owner, this.location, directory));
        return await create();
      } catch (error) {
        if (errnoCodeOf(error) !== "ENOENT" || attempt === CREATE_ATTEMPTS) throw error;
      }
    }
  }

  /** Paths in a directory that are older than `ageMs`, as far as they can be read. */
  async #olderThan(ageMs: number, directory: string): Promise<string[]> {
    const old: string[] = [];
    for (const entry of (await readdir(join(this.location, directory)).catch(ignoreFileError)) ?? []) {
      const path = join(this.location, directory, entry);
      const info = await lstat(path).catch(ignoreFileError);
      if (info !== undefined && Date.now() - info.mtimeMs >= ageMs) old.push(path);
    }
    return old;
  }

  async #toReadError(name: string, error: unknown): Promise<Error> {
    if (errnoCodeOf(error) === "ENOENT") return new BlobMissingError(name);
    // If the directory itself can't be entered, every blob fails with the same code.
    const isBlobSpecific =
      isFileSpecificError(error) &&
      (await stat(`${this.location}/.`).then(
        () => true,
        () => false,
      ));
    return isBlobSpecific
      ? new BlobUnreadableError(this.location, name, messageOf(error), error)
      : new BlobStoreError(this.location, messageOf(error), error);
  }

  async #withStoreError<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw new BlobStoreError(this.location, messageOf(error), error);
    }
  }
}

async function createFile(path: string, owner: Owner | undefined): Promise<FileHandle> {
  const file = await open(path, "wx", 0o600);
  await tryChown(owner, file);
  return file;
}

/**
 * The file that reserves the name of a blob. It is named like an unfinished one, so that `sweep` deletes it
 * after its writer died.
 */
function reservationFileName(name: string): string {
  const digits = createHash("sha256").update(name).digest("hex");
  const uuid = [
    digits.slice(0, 8),
    ...[8, 12, 16].map((offset) => digits.slice(offset, offset + 4)),
    digits.slice(20, 32),
  ];
  return `${name.split("/")[0]}~${uuid.join("-")}`;
}

/** @returns True if it was an empty directory. An empty directory that stays does no harm. */
async function removeIfEmpty(root: string, directory: string): Promise<boolean> {
  if (directory === root) return false;
  return await rmdir(directory).then(
    () => true,
    () => false,
  );
}

/** Syncs `directory` and its parents up to `top`: a new file is safe only after all new names are. */
async function syncDirectories(top: string, directory: string): Promise<void> {
  for (let current = directory; ; current = dirname(current)) {
    await syncDirectoryAsync(current).catch((error: unknown) => {
      if (!NO_DIRECTORY_SYNC_CODES.includes(errnoCodeOf(error))) throw error;
    });
    if (current === top || current === dirname(current)) return;
  }
}

/** A `catch` handler that ignores a file or directory that is missing or can't be used. */
function ignoreFileError(error: unknown): undefined {
  if (!isFileSpecificError(error)) throw error;
  return undefined;
}

/** A `catch` handler that ignores a full disk, which must not prevent deleting blobs. */
function ignoreDiskFull(error: unknown): void {
  if (!isDiskFull(error)) throw error;
}

/**
 * Creates a directory recursively. Node reports that as "no such file" if the disk is full or read-only.
 * Creating only the missing directory then reveals the real error.
 */
async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
  } catch (error) {
    const { code, path: missing = path } = error as NodeJS.ErrnoException;
    if (code !== "ENOENT") throw error;
    await mkdir(missing, { mode: 0o700 }).catch((reason: unknown) => {
      if (errnoCodeOf(reason) !== "EEXIST") throw reason;
    });
    throw error;
  }
}
