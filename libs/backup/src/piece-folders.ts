/**
 * Keeps the backups that wait for a merge out of the way of listings.
 *
 * A bucket with versioning keeps a delete marker for each removed object, and the server passes every marker in the range of a listing.
 * Merged pieces leave 173,000 markers a day. So such backups lie in directories, each with about an hour of writes. Only one process writes into
 * a directory, and it numbers the backups. After a removal it notes a floor there, and listings start at that number. An empty directory is closed,
 * and never listed again. `backup-names.ts` has the names.
 *
 * Listings could also start after the last merged backup, without any notes. But they would miss what lies before it: pieces that wait for their
 * removal, corrupt ones, and those of other streams. Here a piece that can't be merged only holds back the floor of its own directory.
 */
import { EMPTY_BYTES, maxOf } from "@quorate/base";
import { listCluster, listFolder, type ClusterListing, type ListedFolder } from "./backup-listing";
import { FLOOR, folderPath, numberText, OPEN } from "./backup-names";
import type { BlobStore } from "./blobs/blob-store";
import { BlobExistsError } from "./blobs/errors";
import { inParallel } from "./in-parallel";
import type { BackupHead } from "./manifest";

/** Merged backups live longer than pieces, so they have directories of their own. */
type Kind = "single" | "merged";

interface OwnFolder {
  readonly name: string;
  isOpen: boolean;
  /** The number of its next backup. */
  next: number;
  /** In the backups that were stored. */
  pieces: number;
}

const FOLDER_PIECES = 3600;
/** After a failed write, a directory with so many pieces is left. Unfinished data may stay for a day, and would hold back its floor. */
const LEFT_PIECES_MIN = 60;
/** Two blobs say that a directory is open, so that the loss of one hides no backup. */
const OPEN_NOTES = ["1", "2"];
/**
 * An empty directory is closed after this many milliseconds without a note, and only when so many calls of `tidy` have found it so. Agents call that
 * at most once a minute, so its writer has seen it empty by then, and has left it. Times alone don't do, because clocks jump.
 */
const CLOSE = { ms: 60 * 60 * 1000, rounds: 4 };

export class PieceFolders {
  readonly #own = new Map<Kind, OwnFolder>();
  /** The directories in which a backup is being written. */
  readonly #busy = new Set<string>();
  /** From the last listing, without what this process has removed since. */
  #listed = new Map<string, { readonly folder: ListedFolder; readonly left: Set<string>; floor: number }>();
  /** How often each directory was found ready to be closed. */
  readonly #idleRounds = new Map<string, number>();

  constructor(
    private readonly cluster: string,
    private readonly store: BlobStore,
  ) {}

  /** Lists all backups of the cluster. @throws {BlobStoreError} */
  async list(): Promise<ClusterListing> {
    const used = [...this.#own.values()].filter(({ pieces }) => pieces > 0);
    const listing = await listCluster(this.store, this.cluster);
    this.#listed = new Map(
      listing.folders.map((folder) => [
        folder.name,
        { folder, left: new Set(folder.backups.map(({ path }) => path)), floor: folder.floor },
      ]),
    );
    // Another agent may have closed a directory that has never got a piece.
    for (const own of this.#own.values()) own.isOpen &&= this.#listed.has(own.name);
    for (const { name } of used) if (!this.#listed.get(name)?.left.size) this.#leave(name);
    return listing;
  }

  /** Calls `write` with the path for a new backup. @throws {BlobStoreError} */
  async add<T>({ id, stream }: BackupHead, write: (path: string) => Promise<T>): Promise<T> {
    const pieces = stream?.pieces ?? 1;
    const folder = this.#folderFor(pieces === 1 ? "single" : "merged", id);
    const { name } = folder;
    this.#busy.add(name);
    try {
      if (!folder.isOpen) await inParallel(OPEN_NOTES, (note) => this.#note(`${OPEN}/${name}/${note}`));
      folder.isOpen = true;
      const written = await write(`${folderPath(name)}${numberText(folder.next++)}-${id}`);
      folder.pieces += pieces;
      return written;
    } catch (error) {
      if (folder.pieces >= LEFT_PIECES_MIN) this.#leave(name);
      throw error;
    } finally {
      this.#busy.delete(name);
    }
  }

  /** Called when no blob of a backup is left. */
  removed(path: string): void {
    for (const { left } of this.#listed.values()) left.delete(path);
  }

  /**
   * Raises the floors past what was removed, and closes the directories that are long empty.
   *
   * @param today By the store's clock, in milliseconds since 1970. Default: the time of the newest blob in the directories.
   * @throws {BlobStoreError}
   */
  async tidy(
    today = maxOf([0, ...this.#listed.values().map(({ folder }) => lastChangeOf(folder))]),
  ): Promise<void> {
    await inParallel([...this.#listed.values()], async (listed) => {
      const { folder, left } = listed;
      const first = folder.backups.find(({ path }) => left.has(path));
      const last = folder.backups.at(-1);
      if (last === undefined && today - lastChangeOf(folder) >= CLOSE.ms)
        return await this.#closeIfDue(folder);
      this.#idleRounds.delete(folder.name);
      if (last === undefined) return;
      const floor = first?.number ?? last.number! + 1;
      if (floor <= listed.floor) return;
      await this.#note(`${folderPath(folder.name)}${FLOOR}${numberText(floor)}`);
      listed.floor = floor;
    });
  }

  /** A floor is right only if the backups of a directory are written one after the other. So a busy directory takes no second one. */
  #folderFor(kind: Kind, id: string): OwnFolder {
    const own = this.#own.get(kind);
    if (own && Math.max(own.pieces, own.next) < FOLDER_PIECES && !this.#busy.has(own.name)) return own;
    const [time, , , random] = id.split("-");
    const folder = { name: `${time}-${kind}-${random}`, isOpen: false, next: 0, pieces: 0 };
    this.#own.set(kind, folder);
    return folder;
  }

  #leave(folder: string): void {
    for (const [kind, { name }] of this.#own) if (name === folder) this.#own.delete(kind);
  }

  async #closeIfDue({ name, notes }: ListedFolder): Promise<void> {
    this.#leave(name);
    const rounds = (this.#idleRounds.get(name) ?? 0) + 1;
    this.#idleRounds.set(name, rounds);
    if (rounds < CLOSE.rounds) return;
    this.#idleRounds.delete(name);
    if (this.#busy.has(name) || (await listFolder(this.store, this.cluster, name)).backups.length > 0) return;
    for (const note of notes) await this.store.delete(note.name);
    this.#listed.delete(name);
  }

  async #note(path: string): Promise<void> {
    await this.store
      .write(`${this.cluster}/${path}`, nothing(), { isUrgent: true })
      .catch((error: unknown) => {
        if (!(error instanceof BlobExistsError)) throw error;
      });
  }
}

function lastChangeOf({ notes, backups }: ListedFolder): number {
  return maxOf([
    0,
    ...[...notes, ...backups.flatMap(({ data }) => data ?? [])].map(({ modifiedAt }) => modifiedAt),
  ]);
}

async function* nothing(): AsyncGenerator<Uint8Array> {
  yield EMPTY_BYTES;
}
