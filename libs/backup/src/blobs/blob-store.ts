import { BlobNameError, type BlobUnreadableError } from "./errors";

/** The attributes of a blob. */
export interface BlobInfo {
  readonly name: string;
  readonly bytes: number;
  /** When the blob was completed, in milliseconds since 1970 by the store's clock. */
  readonly modifiedAt: number;
  /**
   * Set if this process seems to lack permission for the blob, or it is in an archive storage class. Only a
   * read can confirm that.
   */
  readonly mayBeUnreadable?: boolean;
}

export interface WriteOptions {
  /**
   * Set if the name is random and latency matters. A remote store then doesn't check whether the blob exists,
   * and may hedge the request. The `modifiedAt` that it returns may come from this machine's clock.
   */
  readonly isUrgent?: boolean;
}

/** Hints that save a remote store work. A store may ignore them, and list more. */
export interface ListHints {
  /** Only the blobs with later names are needed. */
  readonly startAfter?: string | undefined;
  /**
   * If set, the store may call this for each directory right below the prefix, instead of listing the blobs
   * in it.
   */
  readonly onDirectory?: (directory: string) => void;
}

/**
 * Stores the files of backups as blobs with names. A name has 1 to 8 segments with `/` between them, and at
 * most 512 characters. A segment has letters, digits, `-`, `_` and `.` (not as the first character). Every
 * method refuses other names with a `BlobNameError`.
 */
export interface BlobStore extends AsyncDisposable {
  /** The location for messages, without credentials. */
  readonly location: string;

  /**
   * The reason why a request that is still being retried has failed. `undefined` if no request is being
   * retried.
   */
  readonly retryReason?: string | undefined;

  /** True if deleted blobs leave no delete markers that a listing must scan. */
  readonly hasNoDeleteMarkers?: boolean | undefined;

  /**
   * Writes a new blob. It exists only after all its content is safe. If the writer dies or `content` throws,
   * `list` and `read` show nothing of it.
   *
   * @throws {BlobExistsError} There is already a blob with this name.
   * @throws {BlobStoreError} The blob can't be written. Errors of `content` are passed on.
   */
  write(name: string, content: AsyncIterable<Uint8Array>, options?: WriteOptions): Promise<BlobInfo>;

  /**
   * Reads a blob in chunks that the caller may keep. Leaving the loop ends the read.
   *
   * @throws {BlobMissingError} There is no blob with this name.
   * @throws {BlobUnreadableError} The store refuses this blob, and may well give others.
   * @throws {BlobStoreError} The blob can't be read.
   */
  read(name: string): AsyncIterable<Uint8Array>;

  /**
   * All complete blobs with this prefix, ordered by the bytes of their names.
   *
   * @param onSkipped Called for each directory below the prefix that can't be listed. Without it, such a
   *   directory fails the listing.
   * @throws {BlobStoreError} The listing would be incomplete.
   */
  list(
    prefix: string,
    onSkipped?: (directory: BlobUnreadableError) => void,
    hints?: ListHints,
  ): AsyncIterable<BlobInfo>;

  /** Succeeds also if there is no such blob. */
  delete(name: string): Promise<void>;

  /**
   * Deletes the unfinished blobs of dead writers in a directory if they are older than `ageMs`.
   *
   * @param directory The first segment of their names.
   * @param isOwn True if the caller makes a blob with this name, or with this name as its directory. Others
   *   are not touched.
   * @returns The number of deleted files.
   */
  sweep(ageMs: number, directory: string, isOwn: (name: string) => boolean): Promise<number>;
}

/** A store whose address has been parsed, but which isn't open yet. It may not exist, or be unreachable. */
export interface UnopenedBlobStore {
  /** See {@link BlobStore.location}. */
  readonly location: string;
  /**
   * Names the same store for a process with another working directory or other settings. It holds no
   * credentials.
   */
  readonly address: string;
  /** Like {@link BlobStore.retryReason}, and it also covers the requests of `open`. */
  readonly retryReason?: string | undefined;
  /** @throws {BlobStoreError} The store can't be used now. */
  open(): Promise<BlobStore>;
}

const CHARACTERS_MAX = 512;
const SEGMENTS_MAX = 8;
const SEGMENT = "[A-Za-z0-9_-][A-Za-z0-9._-]*";
const NAME = new RegExp(`^${SEGMENT}(/${SEGMENT}){0,${SEGMENTS_MAX - 1}}$`);
/** A valid beginning of a name, which may end within a segment. */
const PREFIX = new RegExp(`^(${SEGMENT}/){0,${SEGMENTS_MAX - 1}}(${SEGMENT})?$`);

export function isBlobName(name: string): boolean {
  return name.length <= CHARACTERS_MAX && NAME.test(name);
}

/** @throws {BlobNameError} */
export function checkBlobName(name: string): void {
  if (!isBlobName(name)) throw new BlobNameError(name);
}

/** @throws {BlobNameError} No valid name begins with `prefix`. */
export function checkBlobPrefix(prefix: string): void {
  if (prefix.length > CHARACTERS_MAX || !PREFIX.test(prefix)) throw new BlobNameError(prefix);
}
