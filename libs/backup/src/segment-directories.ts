/**
 * Keeps the backups that wait for a merge from slowing down listings.
 *
 * A bucket with versioning keeps a delete marker for each removed object, and the server scans every delete
 * marker in the range of a listing. Merged segments leave 173,000 of them a day. So such backups lie in
 * directories, each with about an hour of writes. Only one process writes into a directory, and it numbers
 * the backups. After a removal it writes a floor marker there, and listings start at that number. An empty
 * directory is closed, and never listed again. `backup-names.ts` has the names.
 *
 * Listings could also start after the last merged backup, without any marker blobs. But they would miss what
 * lies before it: segments that wait for their removal, corrupt ones, and those of other streams. Here a
 * segment that can't be merged only holds back the floor of its own directory.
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
 * The kind of a directory. Merged backups live longer than single segments, so they have directories of their
 * own.
 */
type DirectoryKind = "single" | "merged";

/** A directory into which this process writes. */
interface OwnDirectory {
  readonly name: string;
  isOpen: boolean;
  /** The number of its next backup. */
  nextNumber: number;
  /** The number of segments in the backups that were stored in it. */
  segments: number;
}

const SEGMENTS_PER_DIRECTORY = 3600;
/**
 * After a failed write, a directory with at least this many segments is abandoned for a new one. Unfinished
 * data may stay for a day, and would hold back its floor.
 */
const ABANDON_SEGMENTS_MIN = 60;
/**
 * The names of the marker blobs of an open directory. There are two, so that the loss of one hides no backup.
 */
const OPEN_MARKERS = ["1", "2"];
/**
 * An empty directory is closed after `ms` without a change, and only when `rounds` calls of `updateMarkers`
 * have found it so. Agents call that at most once a minute, so by then its writer has seen it empty and
 * abandoned it. Time alone is not enough, because clocks jump.
 */
const CLOSE_AFTER = { ms: 60 * 60 * 1000, rounds: 4 };

export class SegmentDirectories {
  readonly #writeDirectories = new Map<DirectoryKind, OwnDirectory>();
  /** The directories in which a backup is being written. */
  readonly #busy = new Set<string>();
  /**
   * The directories of the last listing. `remaining` has the paths of their backups that this process hasn't
   * removed since.
   */
  #listed = new Map<
    string,
    { readonly directory: ListedDirectory; readonly remaining: Set<string>; floor: number }
  >();
  /** How often each directory was found ready to be closed. */
  readonly #idleRounds = new Map<string, number>();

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
    const used = [...this.#writeDirectories.values()].filter(({ segments: pieces }) => pieces > 0);
    const listing = await listCluster(this.store, this.cluster);
    this.#listed = new Map(
      listing.directories.map((directory) => [
        directory.name,
        { directory, remaining: new Set(directory.backups.map(({ path }) => path)), floor: directory.floor },
      ]),
    );
    // Another agent may have closed a directory that never got a segment.
    for (const own of this.#writeDirectories.values()) own.isOpen &&= this.#listed.has(own.name);
    for (const { name } of used) if (!this.#listed.get(name)?.remaining.size) this.#abandon(name);
    return listing;
  }

  /**
   * Calls `write` with the path for a new backup.
   *
   * @throws {BlobStoreError}
   */
  async add<T>({ id, stream }: BackupHead, write: (path: string) => Promise<T>): Promise<T> {
    const segments = stream?.pieces ?? 1;
    const directory = this.#directoryFor(segments === 1 ? "single" : "merged", id);
    const { name } = directory;
    this.#busy.add(name);
    try {
      if (!directory.isOpen)
        await inParallel(OPEN_MARKERS, (marker) =>
          this.#writeMarker(`${OPEN_MARKERS_DIRECTORY}/${name}/${marker}`),
        );
      directory.isOpen = true;
      const written = await write(
        `${segmentDirectoryPath(name)}${formatSequenceNumber(directory.nextNumber++)}-${id}`,
      );
      directory.segments += segments;
      return written;
    } catch (error) {
      if (directory.segments >= ABANDON_SEGMENTS_MIN) this.#abandon(name);
      throw error;
    } finally {
      this.#busy.delete(name);
    }
  }

  /** Called when no blob of a backup is left. */
  recordRemoval(path: string): void {
    for (const { remaining: left } of this.#listed.values()) left.delete(path);
  }

  /**
   * Raises the floors past what was removed, and closes the directories that are long empty.
   *
   * @param now By the store's clock, in milliseconds since 1970. Default: the time of the newest blob in the
   *   directories.
   * @throws {BlobStoreError}
   */
  async updateMarkers(
    now = maxOf([0, ...this.#listed.values().map(({ directory }) => lastChangeOf(directory))]),
  ): Promise<void> {
    await inParallel([...this.#listed.values()], async (listed) => {
      const { directory, remaining: left } = listed;
      const first = directory.backups.find(({ path }) => left.has(path));
      const last = directory.backups.at(-1);
      if (last === undefined && now - lastChangeOf(directory) >= CLOSE_AFTER.ms)
        return await this.#closeIfDue(directory);
      this.#idleRounds.delete(directory.name);
      if (last === undefined) return;
      const floor = first?.number ?? last.number! + 1;
      if (floor <= listed.floor) return;
      await this.#writeMarker(
        `${segmentDirectoryPath(directory.name)}${FLOOR_MARKER_PREFIX}${formatSequenceNumber(floor)}`,
      );
      listed.floor = floor;
    });
  }

  /**
   * Returns the directory for a new backup. A floor is right only if the backups of a directory are written
   * one after the other, so a busy directory gets no second one.
   */
  #directoryFor(kind: DirectoryKind, id: string): OwnDirectory {
    const own = this.#writeDirectories.get(kind);
    if (own && Math.max(own.segments, own.nextNumber) < SEGMENTS_PER_DIRECTORY && !this.#busy.has(own.name))
      return own;
    const [time, , , random] = id.split("-");
    const directory = { name: `${time}-${kind}-${random}`, isOpen: false, nextNumber: 0, segments: 0 };
    this.#writeDirectories.set(kind, directory);
    return directory;
  }

  #abandon(directory: string): void {
    for (const [kind, { name }] of this.#writeDirectories)
      if (name === directory) this.#writeDirectories.delete(kind);
  }

  async #closeIfDue({ name, markers: notes }: ListedDirectory): Promise<void> {
    this.#abandon(name);
    const rounds = (this.#idleRounds.get(name) ?? 0) + 1;
    this.#idleRounds.set(name, rounds);
    if (rounds < CLOSE_AFTER.rounds) return;
    this.#idleRounds.delete(name);
    if (
      this.#busy.has(name) ||
      (await listSegmentDirectory(this.store, this.cluster, name)).backups.length > 0
    )
      return;
    for (const marker of notes) await this.store.delete(marker.name);
    this.#listed.delete(name);
  }

  async #writeMarker(path: string): Promise<void> {
    await this.store
      .write(`${this.cluster}/${path}`, emptyContent(), { isUrgent: true })
      .catch((error: unknown) => {
        if (!(error instanceof BlobExistsError)) throw error;
      });
  }
}

function lastChangeOf({ markers: notes, backups }: ListedDirectory): number {
  return maxOf([
    0,
    ...[...notes, ...backups.flatMap(({ data }) => data ?? [])].map(({ modifiedAt }) => modifiedAt),
  ]);
}

async function* emptyContent(): AsyncGenerator<Uint8Array> {
  yield EMPTY_BYTES;
}
