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

/**
 * The directory for blobs that are still being written. It can't collide with a blob, because no blob name
 * begins with a dot.
 */
const UNFINISHED_DIRECTORY = ".unfinished";
/** Matches the file name of an unfinished blob: the top directory of the blob's name, a tilde, and a UUID. */
const UNFINISHED_FILE_PATTERN = /^(?<folder>[^~]+)~[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const READ_CHUNK_BYTES = 256 * 1024;
/**
 * The error codes with which a file system refuses a hard link. SMB, FAT and some NFS servers don't support
 * hard links.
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
 * The error codes of file systems that can't fsync a directory. Such file systems, or their servers, persist
 * directory changes at once.
 */
const NO_DIRECTORY_SYNC_CODES: readonly unknown[] = [
  ...["EINVAL", "ENOTSUP", "EOPNOTSUPP", "ENOSYS", "EBADF", "EISDIR", "EPERM", "EACCES"],
];
/**
 * The maximum number of attempts to create a file. An attempt fails if a concurrent `delete` has just removed
 * the file's empty directory.
 */
const CREATE_ATTEMPTS = 10;

/** Stores blobs as files in a directory. The store doesn't follow symbolic links. */
export class DirectoryBlobStore implements BlobStore {
  readonly hasNoDeleteMarkers = true;

  private constructor(
    readonly location: string,
    private readonly hardLink: typeof link,
  ) {}

  /**
   * Opens a store whose directory need not exist yet. The directory is created only by the first write,
   * because it may be missing just because a network share is not mounted.
   *
   * @param hardLink Creates a hard link. Tests replace it to simulate a file system without hard links.
   * @throws {BlobStoreError}
   */
  static async open(path: string, hardLink = link): Promise<DirectoryBlobStore> {
    const root = resolve(path);
    try {
      // Check the write permission now, so that an unwritable directory is reported before the first backup.
      await access(root, constants.W_OK);
    } catch (error) {
      if (errnoCodeOf(error) === "ENOENT") return new DirectoryBlobStore(root, hardLink);
      throw new BlobStoreError(root, messageOf(error), error);
    }
    return await DirectoryBlobStore.openExisting(root, hardLink);
  }

  /**
   * Opens a store in an existing directory, and creates nothing.
   *
   * @throws {BlobStoreError} There is no such directory.
   */
  static async openExisting(path: string, hardLink = link): Promise<DirectoryBlobStore> {
    const root = resolve(path);
    const rootStats = await stat(root).catch((error: unknown) => {
      const reason = errnoCodeOf(error) === "ENOENT" ? "there is no such directory" : messageOf(error);
      throw new BlobStoreError(root, reason, error);
    });
    if (!rootStats.isDirectory()) throw new BlobStoreError(root, "it is no directory");
    return new DirectoryBlobStore(root, hardLink);
  }

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    checkBlobName(name);
    const path = join(this.location, name);
    const unfinishedPath = join(this.location, UNFINISHED_DIRECTORY, `${name.split("/")[0]}~${randomUUID()}`);
    const owner = await this.#withStoreError(() => ownerOfNewBlob(this.location, name, UNFINISHED_DIRECTORY));
    const bytes = await this.#writeUnfinishedFile(unfinishedPath, content, owner);
    try {
      return await this.#withStoreError(async () => {
        await this.#publish(name, unfinishedPath, owner);
        await syncRenamedFile(path);
        await syncDirectories(this.location, dirname(path));
        const { mtimeMs } = await lstat(path);
        return { name, bytes, modifiedAt: Math.floor(mtimeMs) };
      });
    } catch (error) {
      if (errnoCodeOf((error as Error).cause) === "EEXIST") throw new BlobExistsError(name);
      throw error;
    } finally {
      await rm(unfinishedPath, { force: true });
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    checkBlobName(name);
    const throwReadError = async (error: unknown): Promise<never> => {
      throw await this.#toReadError(name, error);
    };
    const file = await open(join(this.location, name), constants.O_RDONLY | constants.O_NOFOLLOW).catch(
      throwReadError,
    );
    try {
      for (;;) {
        const { bytesRead, buffer } = await file
          .read(Buffer.allocUnsafe(READ_CHUNK_BYTES), 0, READ_CHUNK_BYTES, null)
          .catch(throwReadError);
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
      // Remove the parent directories that have become empty. The first directory of the blob's name is kept,
      // because new blobs get the same owner as that directory. It is removed only if the blob was directly
      // in it.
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
      let deletedCount = 0;
      for (const path of await this.#listPathsOlderThan(ageMs, UNFINISHED_DIRECTORY)) {
        const fileName = basename(path);
        if (
          UNFINISHED_FILE_PATTERN.exec(fileName)?.groups!["folder"] !== directory &&
          !isUnfinishedWithoutDirectory(fileName)
        )
          continue;
        if (await unlink(path).then(() => true, ignoreFileError)) deletedCount += 1;
      }
      // A process that died may have left empty directories.
      for (const path of await this.#listPathsOlderThan(ageMs, directory))
        if (isOwn(`${directory}/${basename(path)}`) && (await removeIfEmpty(this.location, path)))
          deletedCount += 1;
      return deletedCount;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  /**
   * Moves a completely written file to its final blob name.
   *
   * @throws An error with the code `EEXIST`, if there is a file with this name.
   */
  async #publish(name: string, unfinishedPath: string, owner: Owner | undefined): Promise<void> {
    const finalPath = join(this.location, name);
    try {
      // A hard link is used because, unlike `rename`, it fails if the target file exists.
      return await this.#createInDirectory(dirname(name), owner, () =>
        this.hardLink(unfinishedPath, finalPath),
      );
    } catch (error) {
      if (!NO_HARD_LINK_CODES.includes(errnoCodeOf(error))) throw error;
    }
    // On a file system without hard links, a lock file reserves the blob name. So no other writer can create
    // the blob between the existence check and `rename`.
    const reservationPath = join(this.location, UNFINISHED_DIRECTORY, reservationFileName(name));
    await (await createFile(reservationPath, owner)).close();
    try {
      if ((await lstat(finalPath).catch(ignoreMissing)) !== undefined)
        throw Object.assign(new Error("the file exists"), { code: "EEXIST" });
      await this.#createInDirectory(dirname(name), owner, () => rename(unfinishedPath, finalPath));
    } finally {
      await rm(reservationPath, { force: true });
    }
  }

  /**
   * Writes the content to a temporary file, and returns its size. Errors of `content` are rethrown. After any
   * error the file is deleted.
   */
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
      for await (const chunk of content) {
        await this.#withStoreError(() => file.writeFile(chunk));
        bytes += chunk.length;
      }
      await this.#withStoreError(() => file.sync());
      await this.#withStoreError(() => file.close());
    } catch (error) {
      // On a full network share, closing fails too. The file must still be deleted, or it would keep the
      // share full.
      await file.close().catch(() => undefined);
      await rm(path, { force: true });
      throw error;
    }
    return bytes;
  }

  /**
   * Creates the directory, and then calls `create` to make a file in it. A concurrent `delete` may remove the
   * directory while it is still empty. In that case both steps are retried.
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

  /** Returns the paths in a directory that are older than `ageMs`. Entries that can't be read are skipped. */
  async #listPathsOlderThan(ageMs: number, directory: string): Promise<string[]> {
    const oldPaths: string[] = [];
    for (const fileName of (await readdir(join(this.location, directory)).catch(ignoreFileError)) ?? []) {
      const path = join(this.location, directory, fileName);
      const stats = await lstat(path).catch(ignoreFileError);
      if (stats !== undefined && Date.now() - stats.mtimeMs >= ageMs) oldPaths.push(path);
    }
    return oldPaths;
  }

  async #toReadError(name: string, error: unknown): Promise<Error> {
    if (errnoCodeOf(error) === "ENOENT") return new BlobMissingError(name);
    // The error concerns just this blob only if the store's root directory is accessible. Otherwise every
    // blob would fail with the same code.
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
 * Returns the name of the lock file that reserves a blob name. The lock file is named like an unfinished
 * blob, so that `sweep` deletes it if its writer has died.
 */
function reservationFileName(name: string): string {
  const hashHexDigits = createHash("sha256").update(name).digest("hex");
  const uuidGroups = [
    hashHexDigits.slice(0, 8),
    ...[8, 12, 16].map((offset) => hashHexDigits.slice(offset, offset + 4)),
    hashHexDigits.slice(20, 32),
  ];
  return `${name.split("/")[0]}~${uuidGroups.join("-")}`;
}

/**
 * Removes a directory if it is empty, and returns whether it was removed. Errors are ignored, because a
 * leftover empty directory does no harm.
 */
async function removeIfEmpty(root: string, directory: string): Promise<boolean> {
  if (directory === root) return false;
  return await rmdir(directory).then(
    () => true,
    () => false,
  );
}

/**
 * Fsyncs `directory` and its parents up to `topDirectory`. A new file is durable only when all new directory
 * entries on its path are durable.
 */
async function syncDirectories(topDirectory: string, directory: string): Promise<void> {
  for (let current = directory; ; current = dirname(current)) {
    await syncDirectoryAsync(current).catch((error: unknown) => {
      if (!NO_DIRECTORY_SYNC_CODES.includes(errnoCodeOf(error))) throw error;
    });
    if (current === topDirectory || current === dirname(current)) return;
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
 * Creates a directory and its parents. If the disk is full or read-only, Node's recursive `mkdir` reports a
 * misleading "no such file". A non-recursive `mkdir` of the missing directory then reveals the real error.
 */
async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode: 0o700 });
  } catch (error) {
    const { code, path: missingPath = path } = error as NodeJS.ErrnoException;
    if (code !== "ENOENT") throw error;
    await mkdir(missingPath, { mode: 0o700 }).catch((mkdirError: unknown) => {
      if (errnoCodeOf(mkdirError) !== "EEXIST") throw mkdirError;
    });
    throw error;
  }
}
