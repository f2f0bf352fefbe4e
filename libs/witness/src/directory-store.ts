/**
 * Keeps the objects of a witness in a directory that all voters share.
 *
 * An object is a subdirectory with one empty file, whose name is the object's state. To claim the object, a
 * voter renames the file `1.open` to `1.claimed-ID-ID`. The file server renames atomically, so only one
 * rename finds the file. A lock file would be simpler, but deleting the lock file would reopen the object.
 * With this scheme, deleting anything in any order only makes the object missing. The voters' progress notes
 * are further files in the subdirectory.
 */
import { chmod, chown, mkdir, readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { hasErrorCode, hexId, parseHexId } from "@quorate/base";
import { FileTooLargeError, readSmallFileAsync, syncDirectoryAsync, syncRenamedFile } from "@quorate/files";
import { CONTENT_BYTES_MAX, WITNESS_FORMAT, type StoredObject, type WitnessStore } from "./witness-store";

const OPEN_FILE_NAME = `${WITNESS_FORMAT}.open`;
const CLAIMED_FILE_PATTERN = new RegExp(`^${WITNESS_FORMAT}\\.claimed(?:-[0-9a-f]{1,16})+$`);

export class DirectoryStore implements WitnessStore {
  /** The requests that wait for the running one to finish. */
  readonly #waitingRequests = new Set<() => void>();
  #isBusy = false;

  /**
   * @param directory The witness directory. This class never creates it, because that would hide a mistyped
   *   path or a network share that isn't mounted.
   */
  constructor(private readonly directory: string) {}

  create(name: string, signal: AbortSignal): Promise<boolean> {
    const directory = join(this.directory, name);
    return this.#runExclusively(signal, async () => {
      if (await failsWith("ENOENT", stat(this.directory)))
        throw new Error(`the directory ${this.directory} doesn't exist. Is its share mounted?`);
      if (await failsWith("EEXIST", mkdir(directory))) return false;
      await this.#inheritPermissions(directory, 0o777);
      await writeFile(join(directory, OPEN_FILE_NAME), "", { flag: "wx" });
      await this.#inheritPermissions(join(directory, OPEN_FILE_NAME), 0o666);
      await syncFileAndDirectory(directory, OPEN_FILE_NAME);
      await syncDirectoryAsync(this.directory);
      return true;
    });
  }

  read(name: string, signal: AbortSignal): Promise<StoredObject> {
    const directory = join(this.directory, name);
    return this.#runExclusively(signal, async () => {
      const pendingFileNames = readdir(directory);
      if (await failsWith("ENOENT", pendingFileNames)) return { kind: "missing" };
      const files = await pendingFileNames;
      const claimFiles = files.filter((file) => CLAIMED_FILE_PATTERN.test(file));
      if (claimFiles.length === 0 && files.includes(OPEN_FILE_NAME))
        return { kind: "open", version: OPEN_FILE_NAME };
      if (claimFiles.length !== 1) return { kind: "missing" };
      // The member that renamed the file may have crashed before its fsync, so the claim is synced here
      // before it is reported.
      await syncFileAndDirectory(directory, claimFiles[0]!);
      const claimingVoterIds = claimFiles[0]!.split("-").slice(1).map(parseHexId);
      return {
        kind: "claimed",
        half: claimingVoterIds,
        claimedAt: Math.round((await stat(join(directory, claimFiles[0]!))).ctimeMs),
      };
    });
  }

  swap(
    name: string,
    version: string,
    claimingVoterIds: readonly bigint[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const directory = join(this.directory, name);
    const claimedFileName = [`${WITNESS_FORMAT}.claimed`, ...claimingVoterIds.map(hexId)].join("-");
    return this.#runExclusively(signal, async () => {
      if (await failsWith("ENOENT", rename(join(directory, version), join(directory, claimedFileName))))
        return false;
      await syncFileAndDirectory(directory, claimedFileName);
      return true;
    });
  }

  delete(name: string, signal: AbortSignal): Promise<void> {
    // The removal is retried, because another voter may write its progress note just before the emptied
    // directory is removed.
    const options = { recursive: true, force: true, maxRetries: 3 };
    return this.#runExclusively(signal, () => rm(join(this.directory, name), options));
  }

  readNote(name: string, member: bigint, signal: AbortSignal): Promise<string | undefined> {
    return this.#runExclusively(signal, async () => {
      try {
        return String(
          await readSmallFileAsync(join(this.directory, name, noteFileName(member)), CONTENT_BYTES_MAX),
        );
      } catch (error) {
        if (error instanceof FileTooLargeError || hasErrorCode(error, ["ENOENT"])) return undefined;
        throw error;
      }
    });
  }

  writeNote(name: string, member: bigint, text: string, signal: AbortSignal): Promise<void> {
    const directory = join(this.directory, name);
    const temporaryPath = join(directory, `${noteFileName(member)}.new`);
    const writeNoteAtomically = async (): Promise<void> => {
      await writeFile(temporaryPath, text, { flush: true });
      await this.#inheritPermissions(temporaryPath, 0o666);
      await rename(temporaryPath, join(directory, noteFileName(member)));
      await syncFileAndDirectory(directory, noteFileName(member));
    };
    return this.#runExclusively(signal, async () => void (await failsWith("ENOENT", writeNoteAtomically())));
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  /**
   * Gives a new file or subdirectory the group and the permissions of the witness directory, regardless of
   * the umask. This is needed because the voters may run under different user ids. Errors are ignored,
   * because many network shares have no owners and refuse these changes. If the voters then can't access each
   * other's files, the self-test of the store (`testStore`) fails.
   */
  async #inheritPermissions(path: string, allowedModeBits: number): Promise<void> {
    const { mode, gid } = await stat(this.directory);
    const currentStats = await stat(path);
    const wasGroupInherited = await chown(path, -1, gid).then(
      () => true,
      () => false,
    );
    // If the group could not be inherited, the file's own group gets only the permissions of "others".
    // Permission bits are added but never removed, because the group bits also act as the mask of an ACL.
    const wantedMode = (wasGroupInherited ? mode : (mode & 0o707) | ((mode & 0o007) << 3)) & allowedModeBits;
    if ((currentStats.mode & wantedMode) !== wantedMode)
      await chmod(path, (currentStats.mode & 0o777) | wantedMode).catch(() => undefined);
  }

  /**
   * Runs one request at a time. If a network share hangs, it then blocks only one thread of the small libuv
   * pool that Node uses for all file I/O.
   */
  async #runExclusively<T>(signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    if (this.#isBusy) await this.#waitInQueue(signal);
    this.#isBusy = true;
    try {
      return await request();
    } finally {
      const [startNextRequest] = this.#waitingRequests;
      this.#isBusy = startNextRequest !== undefined;
      startNextRequest?.();
    }
  }

  #waitInQueue(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const startRequest = (): void => {
        this.#waitingRequests.delete(startRequest);
        signal.removeEventListener("abort", leaveQueueOnAbort);
        resolve();
      };
      const leaveQueueOnAbort = (): void => {
        this.#waitingRequests.delete(startRequest);
        reject(signal.reason as Error);
      };
      this.#waitingRequests.add(startRequest);
      signal.addEventListener("abort", leaveQueueOnAbort, { once: true });
    });
  }
}

function noteFileName(member: bigint): string {
  return `note-${hexId(member)}.json`;
}

async function syncFileAndDirectory(directory: string, file: string): Promise<void> {
  await syncRenamedFile(join(directory, file));
  await syncDirectoryAsync(directory);
}

/**
 * True if `request` fails with the error code `code`, and false if it succeeds.
 *
 * @throws Any other error.
 */
async function failsWith(code: string, request: Promise<unknown>): Promise<boolean> {
  try {
    await request;
    return false;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === code) return true;
    throw error;
  }
}
