import { BlobNameError, type BlobUnreadableError } from "./errors";

/** The attributes of a blob. */
export interface BlobInfo {
  readonly name: string;
  readonly bytes: number;
  /** When the blob was completed, in milliseconds since 1970 by the store's clock. */
  readonly modifiedAt: number;
  /**
   * True if the blob may be unreadable: either this process seems to lack the permission, or the blob is in
   * an archive storage class. Only a read can confirm that.
   */
  readonly mayBeUnreadable?: boolean;
}

export interface WriteOptions {
  /**
   * Set if the blob name is random and latency matters. A remote store then doesn't check whether the blob
   * exists, and may hedge the request (send a duplicate if it is slow). The returned `modifiedAt` may come
   * from this machine's clock.
   */
  readonly isUrgent?: boolean;
}

/**
 * Hints that let a remote store do less work for a listing. A store may ignore the hints, and list more blobs
 * than needed.
 */
export interface ListHints {
  /** Only the blobs whose names sort after this name are needed. */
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
  /** The store's location for use in messages, without credentials. */
  readonly location: string;

  /** If a request is being retried, the reason why its last attempt failed. Otherwise `undefined`. */
  readonly retryReason?: string | undefined;

  /**
   * True if deleting a blob leaves no delete marker (a tombstone, as in a versioned S3 bucket). A listing has
   * to scan such markers, which slows it down.
   */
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
   * @throws {BlobUnreadableError} The store refuses to deliver this blob. Other blobs may be readable.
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

  /** Deletes a blob. Deleting a blob that doesn't exist is not an error. */
  delete(name: string): Promise<void>;

  /**
   * Deletes the unfinished blobs that crashed writers left in a directory, if the blobs are older than
   * `ageMs`.
   *
   * @param directory The first path segment of the blobs' names.
   * @param isOwn Returns true for the blob and directory names that the caller creates. Other names are not
   *   touched.
   * @returns The number of deleted files.
   */
  sweep(ageMs: number, directory: string, isOwn: (name: string) => boolean): Promise<number>;
}

/** A store whose address has been parsed, but which isn't open yet. It may not exist, or be unreachable. */
export interface UnopenedBlobStore {
  /** See {@link BlobStore.location}. */
  readonly location: string;
  /**
   * An absolute address of the store, which also works for a process with another working directory or other
   * settings. The address holds no credentials.
   */
  readonly address: string;
  /**
   * If a request is being retried, the reason why its last attempt failed. Unlike
   * {@link BlobStore.retryReason}, this also covers the requests that `open` makes.
   */
  readonly retryReason?: string | undefined;
  /** @throws {BlobStoreError} The store can't be used now. */
  open(): Promise<BlobStore>;
}

const NAME_LENGTH_MAX = 512;
const PATH_SEGMENTS_MAX = 8;
const PATH_SEGMENT_PATTERN = "[A-Za-z0-9_-][A-Za-z0-9._-]*";
const BLOB_NAME_PATTERN = new RegExp(
  `^${PATH_SEGMENT_PATTERN}(/${PATH_SEGMENT_PATTERN}){0,${PATH_SEGMENTS_MAX - 1}}$`,
);
/** Matches any prefix of a valid blob name. The prefix may end in the middle of a path segment. */
const BLOB_PREFIX_PATTERN = new RegExp(
  `^(${PATH_SEGMENT_PATTERN}/){0,${PATH_SEGMENTS_MAX - 1}}(${PATH_SEGMENT_PATTERN})?$`,
);

export function isBlobName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX && BLOB_NAME_PATTERN.test(name);
}

/** @throws {BlobNameError} */
export function checkBlobName(name: string): void {
  if (!isBlobName(name)) throw new BlobNameError(name);
}

/** @throws {BlobNameError} No valid name begins with `prefix`. */
export function checkBlobPrefix(prefix: string): void {
  if (prefix.length > NAME_LENGTH_MAX || !BLOB_PREFIX_PATTERN.test(prefix)) throw new BlobNameError(prefix);
}
