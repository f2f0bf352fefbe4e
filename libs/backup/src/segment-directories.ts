/**
 * Keeps the short-lived segments of a continuous backup, which wait to be merged, from slowing down listings.
 *
 * A bucket with versioning keeps a delete marker for each removed object, and the server scans every delete
 * marker in the range of a listing. Merging leaves 173,000 delete markers a day (two blobs for each second).
 * So segments are stored in directories, each with about an hour of writes. Only one process writes into a
 * directory, and it numbers the segments. After removing segments, it writes a floor marker with the lowest
 * number still in use, and listings start at that number. An empty directory is closed, and never listed
 * again. `backup-names.ts` describes the blob names.
 *
 * Listings could instead start after the last merged backup, without any marker blobs. But they would then
 * miss earlier segments: those that wait for removal, corrupt segments, and segments of other continuous
 * backups. With directories, a segment that can't be merged only holds back the floor of its own directory.
 */
import { EMPTY_BYTES, maxOf } from "@quorate/base";
import {
  listCluster,
  listSegmentDirectory,
  type ClusterListing,
  type ListedDirectory,
} from "./backup-listing";
import {
  FLOOR_MARKER_PREFIX,
  segmentDirectoryPath,
  formatSequenceNumber,
  OPEN_MARKERS_DIRECTORY,
} from "./backup-names";
import type { BlobStore } from "./blobs/blob-store";
import { BlobExistsError } from "./blobs/errors";
import { inParallel } from "./in-parallel";
import type { BackupHead } from "./manifest";

/**
 * Whether a directory holds single segments or merged backups. Merged backups live longer than single
 * segments, so they have directories of their own.
 */
type DirectoryKind = "single" | "merged";

/** A directory into which this process writes. */
interface OwnDirectory {
  readonly name: string;
  /** True if the marker blobs that make listings look into this directory have been written. */
  isOpen: boolean;
  /** The sequence number that the next backup in this directory gets. */
  nextNumber: number;
  /** The total number of continuous-backup segments in the backups that were stored in this directory. */
  segmentCount: number;
}

const SEGMENTS_PER_DIRECTORY = 3600;
/**
 * After a failed write, the writer switches to a new directory if the current directory has at least this
 * many segments. The reason is that the data of the failed write may stay for a day. Until then, each listing
 * of that directory must scan all later segments, including the removed ones.
 */
const ABANDON_SEGMENTS_MIN = 60;
/**
 * The names of the marker blobs that flag a segment directory as open. There are two, so that the loss of one
 * marker hides no backup.
 */
const OPEN_MARKERS = ["1", "2"];
/**
 * When an empty segment directory is closed, so that it is no longer listed. It must have been unchanged for
 * `ms` milliseconds, and `rounds` calls of `updateMarkers` must have found it idle. Agents make that call at
 * most once a minute. So by then the directory's writer has seen that it is empty, and has stopped using it.
 * Time alone is not enough, because clocks jump.
 */
const CLOSE_EMPTY_DIRECTORY_AFTER = { ms: 60 * 60 * 1000, rounds: 4 };

export class SegmentDirectories {
  /**
   * The directories into which this process currently writes: one for single segments, and one for merged
   * backups.
   */
  readonly #writeDirectories = new Map<DirectoryKind, OwnDirectory>();
  /** The directories in which a backup is being written. */
  readonly #directoriesBeingWritten = new Set<string>();
  /**
   * The segment directories from the last listing, by name. `remaining` has the paths of the directory's
   * backups that this process hasn't removed since. `floor` is the sequence number at which listings of the
   * directory start.
   */
  #listedDirectories = new Map<
    string,
    { readonly directory: ListedDirectory; readonly remaining: Set<string>; floor: number }
  >();
  /** For each directory, the number of `updateMarkers` calls that have found it empty and idle. */
  readonly #idleCheckCounts = new Map<string, number>();

  constructor(
    private readonly cluster: string,
    private readonly store: BlobStore,
  ) {}

  /**
   * Lists all backups of the cluster.
   *
   * @throws {BlobStoreError}
   */
  async list(): Promise<ClusterListing> {
    const directoriesWithSegments = [...this.#writeDirectories.values()].filter(
      ({ segmentCount }) => segmentCount > 0,
    );
    const listing = await listCluster(this.store, this.cluster);
    this.#listedDirectories = new Map(
      listing.directories.map((directory) => [
        directory.name,
        { directory, remaining: new Set(directory.backups.map(({ path }) => path)), floor: directory.floor },
      ]),
    );
    // Another agent may have closed one of this process's directories (deleted its marker blobs) because the
    // directory never got a segment. The next write must then open it again.
    for (const ownDirectory of this.#writeDirectories.values())
      ownDirectory.isOpen &&= this.#listedDirectories.has(ownDirectory.name);
    for (const { name } of directoriesWithSegments)
      if (!this.#listedDirectories.get(name)?.remaining.size) this.#stopWritingTo(name);
    return listing;
  }

  /**
   * Calls `write` with the path for a new backup.
   *
   * @throws {BlobStoreError}
   */
  async add<T>({ id, stream }: BackupHead, write: (path: string) => Promise<T>): Promise<T> {
    const segmentsInBackup = stream?.pieces ?? 1;
    const directory = this.#chooseWriteDirectory(segmentsInBackup === 1 ? "single" : "merged", id);
    const { name } = directory;
    this.#directoriesBeingWritten.add(name);
    try {
      if (!directory.isOpen)
        await inParallel(OPEN_MARKERS, (marker) =>
          this.#writeMarker(`${OPEN_MARKERS_DIRECTORY}/${name}/${marker}`),
        );
      directory.isOpen = true;
      const writeResult = await write(
        `${segmentDirectoryPath(name)}${formatSequenceNumber(directory.nextNumber++)}-${id}`,
      );
      directory.segmentCount += segmentsInBackup;
      return writeResult;
    } catch (error) {
      if (directory.segmentCount >= ABANDON_SEGMENTS_MIN) this.#stopWritingTo(name);
      throw error;
    } finally {
      this.#directoriesBeingWritten.delete(name);
    }
  }

  /** Records that all blobs of the backup at this path have been deleted. */
  recordRemoval(path: string): void {
    for (const { remaining: remainingPaths } of this.#listedDirectories.values()) remainingPaths.delete(path);
  }

  /**
   * Raises each directory's floor (the sequence number at which listings start) past the removed backups, and
   * closes the directories that have long been empty.
   *
   * @param now By the store's clock, in milliseconds since 1970. Default: the time of the newest blob in the
   *   directories.
   * @throws {BlobStoreError}
   */
  async updateMarkers(
    now = maxOf([0, ...this.#listedDirectories.values().map(({ directory }) => lastModifiedTime(directory))]),
  ): Promise<void> {
    await inParallel([...this.#listedDirectories.values()], async (listedDirectory) => {
      const { directory, remaining: remainingPaths } = listedDirectory;
      const firstRemainingBackup = directory.backups.find(({ path }) => remainingPaths.has(path));
      const lastListedBackup = directory.backups.at(-1);
      if (
        lastListedBackup === undefined &&
        now - lastModifiedTime(directory) >= CLOSE_EMPTY_DIRECTORY_AFTER.ms
      )
        return await this.#closeIfDue(directory);
      this.#idleCheckCounts.delete(directory.name);
      if (lastListedBackup === undefined) return;
      const lowestNumberInUse = firstRemainingBackup?.number ?? lastListedBackup.number! + 1;
      if (lowestNumberInUse <= listedDirectory.floor) return;
      await this.#writeMarker(
        `${segmentDirectoryPath(directory.name)}${FLOOR_MARKER_PREFIX}${formatSequenceNumber(lowestNumberInUse)}`,
      );
      listedDirectory.floor = lowestNumberInUse;
    });
  }

  /**
   * Returns the directory for a new backup. A directory in which a write is running gets no second write.
   * Listings skip all sequence numbers below a directory's floor, which is safe only if its backups are
   * written one after the other.
   */
  #chooseWriteDirectory(kind: DirectoryKind, id: string): OwnDirectory {
    const currentDirectory = this.#writeDirectories.get(kind);
    if (
      currentDirectory &&
      Math.max(currentDirectory.segmentCount, currentDirectory.nextNumber) < SEGMENTS_PER_DIRECTORY &&
      !this.#directoriesBeingWritten.has(currentDirectory.name)
    )
      return currentDirectory;
    const [time, , , randomSuffix] = id.split("-");
    const directory = {
      name: `${time}-${kind}-${randomSuffix}`,
      isOpen: false,
      nextNumber: 0,
      segmentCount: 0,
    };
    this.#writeDirectories.set(kind, directory);
    return directory;
  }

  #stopWritingTo(directory: string): void {
    for (const [kind, { name }] of this.#writeDirectories)
      if (name === directory) this.#writeDirectories.delete(kind);
  }

  async #closeIfDue({ name, markers }: ListedDirectory): Promise<void> {
    this.#stopWritingTo(name);
    const idleCheckCount = (this.#idleCheckCounts.get(name) ?? 0) + 1;
    this.#idleCheckCounts.set(name, idleCheckCount);
    if (idleCheckCount < CLOSE_EMPTY_DIRECTORY_AFTER.rounds) return;
    this.#idleCheckCounts.delete(name);
    if (
      this.#directoriesBeingWritten.has(name) ||
      (await listSegmentDirectory(this.store, this.cluster, name)).backups.length > 0
    )
      return;
    for (const marker of markers) await this.store.delete(marker.name);
    this.#listedDirectories.delete(name);
  }

  async #writeMarker(path: string): Promise<void> {
    await this.store
      .write(`${this.cluster}/${path}`, emptyContent(), { isUrgent: true })
      .catch((error: unknown) => {
        if (!(error instanceof BlobExistsError)) throw error;
      });
  }
}

function lastModifiedTime({ markers, backups }: ListedDirectory): number {
  return maxOf([
    0,
    ...[...markers, ...backups.flatMap(({ data }) => data ?? [])].map(({ modifiedAt }) => modifiedAt),
  ]);
}

async function* emptyContent(): AsyncGenerator<Uint8Array> {
  yield EMPTY_BYTES;
}
