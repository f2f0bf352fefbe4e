/**
 * Keeps the objects of a witness in a directory that all voters share.
 *
 * An object is a directory with one empty file, whose name is its state. A claim renames the file `1.open` to
 * `1.claimed-ID-ID`. The file server does a rename atomically, and only one rename finds the file. A lock
 * file would be simpler, but its deletion would open the object again. Here, deleting anything in any order
 * only makes the object missing. The voters' notes are further files in the directory.
 */
import { chmod, chown, mkdir, readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { hasErrorCode, hexId, parseHexId } from "@quorate/base";
import { FileTooLargeError, readSmallFileAsync, syncDirectoryAsync, syncRenamedFile } from "@quorate/files";
import { CONTENT_BYTES_MAX, WITNESS_FORMAT, type StoredObject, type WitnessStore } from "./witness-store";

const OPEN = `${WITNESS_FORMAT}.open`;
const CLAIMED = new RegExp(`^${WITNESS_FORMAT}\\.claimed(?:-[0-9a-f]{1,16})+$`);

export class DirectoryStore implements WitnessStore {
  /** The requests that wait for the running one to finish. */
  readonly #waiting = new Set<() => void>();
  #isBusy = false;

  /**
   * @param directory It is never created, because that would hide a mistyped path or a share that isn't
   *   mounted.
   */
  constructor(private readonly directory: string) {}

  create(name: string, signal: AbortSignal): Promise<boolean> {
    const directory = join(this.directory, name);
    return this.#runExclusively(signal, async () => {
      if (await failsWith("ENOENT", stat(this.directory)))
        throw new Error(`the directory ${this.directory} doesn't exist. Is its share mounted?`);
      if (await failsWith("EEXIST", mkdir(directory))) return false;
      await this.#inheritPermissions(directory, 0o777);
      await writeFile(join(directory, OPEN), "", { flag: "wx" });
      await this.#inheritPermissions(join(directory, OPEN), 0o666);
      await syncFileAndDirectory(directory, OPEN);
      await syncDirectoryAsync(this.directory);
      return true;
    });
  }

  read(name: string, signal: AbortSignal): Promise<StoredObject> {
    const directory = join(this.directory, name);
    return this.#runExclusively(signal, async () => {
      const listing = readdir(directory);
      if (await failsWith("ENOENT", listing)) return { kind: "missing" };
      const files = await listing;
      const claims = files.filter((file) => CLAIMED.test(file));
      if (claims.length === 0 && files.includes(OPEN)) return { kind: "open", version: OPEN };
      if (claims.length !== 1) return { kind: "missing" };
      // The member that has renamed the file may have died before its own sync.
      await syncFileAndDirectory(directory, claims[0]!);
      const half = claims[0]!.split("-").slice(1).map(parseHexId);
      return {
        kind: "claimed",
        half,
        claimedAt: Math.round((await stat(join(directory, claims[0]!))).ctimeMs),
      };
    });
  }

  swap(name: string, version: string, half: readonly bigint[], signal: AbortSignal): Promise<boolean> {
    const directory = join(this.directory, name);
    const claimed = [`${WITNESS_FORMAT}.claimed`, ...half.map(hexId)].join("-");
    return this.#runExclusively(signal, async () => {
      if (await failsWith("ENOENT", rename(join(directory, version), join(directory, claimed)))) return false;
      await syncFileAndDirectory(directory, claimed);
      return true;
    });
  }

  delete(name: string, signal: AbortSignal): Promise<void> {
    // Another voter may add a note just before the emptied directory is removed.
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
    const write = async (): Promise<void> => {
      await writeFile(temporaryPath, text, { flush: true });
      await this.#inheritPermissions(temporaryPath, 0o666);
      await rename(temporaryPath, join(directory, noteFileName(member)));
      await syncFileAndDirectory(directory, noteFileName(member));
    };
    return this.#runExclusively(signal, async () => void (await failsWith("ENOENT", write())));
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  /**
   * Gives a new file or directory the group and the permissions of the directory, whatever the umask. The
   * voters may run under different user ids. Many shares have no owners and refuse this. If it was needed,
   * the test of the store fails.
   */
  async #inheritPermissions(path: string, modeMax: number): Promise<void> {
    const { mode, gid } = await stat(this.directory);
    const current = await stat(path);
    const hasGroup = await chown(path, -1, gid).then(
      () => true,
      () => false,
    );
    // Another group gets no more than all users. Bits are only added, because those of the group are also the
    // mask of an ACL.
    const wantedMode = (hasGroup ? mode : (mode & 0o707) | ((mode & 0o007) << 3)) & modeMax;
    if ((current.mode & wantedMode) !== wantedMode)
      await chmod(path, (current.mode & 0o777) | wantedMode).catch(() => undefined);
  }

  /**
   * Runs one request at a time. A network share that hangs then blocks only one of the few threads that Node
   * has for all files.
   */
  async #runExclusively<T>(signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    if (this.#isBusy) await this.#waitInQueue(signal);
    this.#isBusy = true;
    try {
      return await request();
    } finally {
      const [next] = this.#waiting;
      this.#isBusy = next !== undefined;
      next?.();
    }
  }

  #waitInQueue(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const begin = (): void => {
        this.#waiting.delete(begin);
        signal.removeEventListener("abort", leave);
        resolve();
      };
      const leave = (): void => {
        this.#waiting.delete(begin);
        reject(signal.reason as Error);
      };
      this.#waiting.add(begin);
      signal.addEventListener("abort", leave, { once: true });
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
