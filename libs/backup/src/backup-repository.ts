import { createHash } from "node:crypto";
import { maxOf, pushAll } from "@quorate/base";
import type { BlobStore } from "./blobs/blob-store";
import { BlobMissingError, BlobStoreError, BlobUnreadableError } from "./blobs/errors";
import type { BackupKey } from "./backup-key";
import { listBackups, type ListedBackup, type PartSizes } from "./backup-listing";
import { ID_PREFIXES, partsOfName, type Part } from "./backup-names";
import { decodeData, encodeData } from "./data-file";
import {
  BackupDamagedError,
  BackupFormatError,
  BackupKeyError,
  BackupRemovedError,
  BackupUnreadableError,
  NoSuchBackupError,
} from "./errors";
import { historiesOf, type History } from "./histories";
import { inParallel, REQUESTS_AT_ONCE } from "./in-parallel";
import type { BackupLineage } from "./lineage";
import {
  BACKUP_FORMAT,
  decodeManifest,
  encodeManifest,
  isBackupId,
  keyOf,
  MANIFEST_BYTES_MAX,
  notEncrypted,
  type BackupEnd,
  type BackupHead,
  type BackupRecord,
  type Manifest,
  type WantsMarks,
} from "./manifest";
import { decodeLineageBlob } from "./migrations/lineage-blob";
import { PieceFolders } from "./piece-folders";
import { spoiledIn } from "./removal-plan";
import { coveredIn } from "./stream";

export interface BackupRepositoryOptions {
  /** The cluster whose backups are stored. */
  readonly cluster: string;
  /** Encrypts and decrypts backups. Without it new backups are not encrypted. */
  readonly key: BackupKey | undefined;
}

/** The progress of a backup. */
export interface RepositoryProgress {
  readonly phase: "write" | "verify";
  /** Stored bytes. */
  readonly bytes: number;
  /** The part of this phase that is done, from 0 to 1. Only whoever knows the source can add it. */
  readonly share?: number;
}

/** A backup of which a part can't be used. */
export interface RepositoryProblem<B extends BackupRecord = Manifest> {
  readonly id: string;
  readonly error: BackupDamagedError | BackupFormatError | BackupKeyError | BackupUnreadableError;
  /** Set if its data are at fault. */
  readonly manifest?: B | undefined;
  /** The manifest of a backup with another key. Nothing vouches for it, so it may cause a warning, but no restore or removal. */
  readonly unverified?: B | undefined;
}

export interface RepositoryContents {
  /** All that could be read, also of backups with a problem. */
  readonly manifests: readonly Manifest[];
  readonly problems: readonly RepositoryProblem[];
  /** The ids of data without a manifest: of a backup that is being written or removed, has failed, or has lost its manifest. */
  readonly unfinished: readonly string[];
  /** The directories that were opened for a piece, and show no trace of one. */
  readonly emptyFolders?: readonly string[] | undefined;
}

/** How a backup is stored. */
export interface Storing {
  /** A small backup is not read back, so it takes only two requests. The caller must read it later. It implies `awaitsMerge`. */
  readonly isUrgent?: boolean;
  /** It will soon be merged and removed, so it goes into a directory of pieces. */
  readonly awaitsMerge?: boolean;
  /** Names the key for it. Default: the first one. */
  readonly encryption?: Manifest["encryption"];
}

/** Enough to find a backup's blobs. */
type Located = Pick<Manifest, "id" | "path">;

/** Nothing is set for a backup that was removed meanwhile. */
interface Loaded {
  readonly manifest?: Manifest;
  readonly problem?: RepositoryProblem | undefined;
}

/** An urgent backup of more stored bytes is read back all the same: it is late anyway. */
const URGENT_BYTES_MAX = 16 * 1024 * 1024;
/** A backup tells its progress after so many bytes of rows. */
const NOTICE_BYTES = 1024 * 1024;
/** Unfinished data is deleted after this many milliseconds. */
const ORPHAN_MS = 24 * 60 * 60 * 1000;

/**
 * The backups of one cluster in one store. Each has a blob with its data and one with its manifest, which is written last. So a
 * backup is complete or doesn't exist.
 */
export class BackupRepository {
  /** May be replaced while no call is running. */
  key: BackupKey | undefined;
  readonly #folders: PieceFolders;
  /** The last backup that could not be written into a directory. Its writer knows no path with which to remove it. */
  #failed: Located | undefined;

  constructor(
    private readonly options: BackupRepositoryOptions,
    private readonly dependencies: { readonly store: BlobStore },
  ) {
    this.key = options.key;
    this.#folders = new PieceFolders(options.cluster, dependencies.store);
  }

  /** The name of the cluster whose backups these are. */
  get cluster(): string {
    return this.options.cluster;
  }

  /**
   * Makes a backup. It exists only after its data was stored, read back and checked.
   *
   * @param chunks Encoded rows. They are stored unchanged.
   * @param end Called after the last chunk.
   * @throws The errors of `chunks`, `end` and the store.
   * @throws {BackupDamagedError} The data that was read back differs.
   */
  async write(
    { awaitsMerge, ...head }: BackupHead & Storing,
    chunks: AsyncIterable<Uint8Array>,
    end: () => Promise<BackupEnd> | BackupEnd,
    progress: (progress: RepositoryProgress) => void = () => undefined,
  ): Promise<Manifest> {
    const { id } = head;
    if (!ID_PREFIXES.includes(id[0]!)) throw new BackupDamagedError(id, "the clock is past the year 2999");
    if (!(awaitsMerge ?? head.isUrgent))
      return await this.#write({ ...head, path: undefined }, chunks, end, progress);
    return await this.#folders.add(head, (path) =>
      this.#write({ ...head, path }, chunks, end, progress).catch((error: unknown) => {
        this.#failed = { id, path };
        throw error;
      }),
    );
  }

  async #write(
    { isUrgent = false, encryption, ...head }: BackupHead & Storing & Located,
    chunks: AsyncIterable<Uint8Array>,
    end: () => Promise<BackupEnd> | BackupEnd,
    progress: (progress: RepositoryProgress) => void,
  ): Promise<Manifest> {
    const { store } = this.dependencies;
    const { id, path } = head;
    const key = keyOf({ id, encryption }, this.key);
    const wrote = (): void => progress({ phase: "write", bytes: counted.bytes });
    // At a low rate, minutes pass until the first frames are stored. Watchdogs must not take that for a standstill.
    const counted: CountedBytes = new CountedBytes(encodeData({ id, key }, noticed(chunks, wrote)), wrote);
    await store.write(this.#name(head, "data"), counted, { isUrgent });
    const manifest: Manifest = {
      ...head,
      ...(await end()),
      formatVersion: BACKUP_FORMAT,
      path,
      data: { bytes: counted.bytes, sha256: counted.sha256 },
      encryption: key && { algorithm: "aes-256-gcm", keyId: key.id },
    };
    // Decodes the manifest like `list`, so that an invalid one is never written.
    const encoded = encodeManifest(manifest, key);
    if (encoded.length > MANIFEST_BYTES_MAX) throw new BackupDamagedError(id, "its manifest is too large");
    decodeManifest(id, encoded, key);
    if (!isUrgent || counted.bytes > URGENT_BYTES_MAX)
      await this.verify(manifest, (bytes) => progress({ phase: "verify", bytes }));
    await store.write(this.#name(head, "manifest"), each([encoded]), { isUrgent });
    return manifest;
  }

  /** The sizes of the blobs that `write` has stored for a backup. */
  sizesOf(manifest: Manifest): PartSizes {
    return {
      data: manifest.data.bytes,
      manifest: encodeManifest(manifest, keyOf(manifest, this.key)).length,
    };
  }

  /**
   * All backups in the order of their histories. `covered` has the pieces that were merged and wait for their removal, which the other
   * fields leave out.
   *
   * @param wantsMarks The marks of a month of continuous backup take hundreds of MiB. Default: all are kept.
   * @throws {BlobStoreError}
   */
  async list(wantsMarks: WantsMarks = () => true): Promise<
    RepositoryContents & {
      readonly histories: readonly History<Manifest>[];
      readonly covered: readonly Manifest[];
    }
  > {
    const all = await this.loadAll(wantsMarks);
    const covered = coveredIn(all.manifests, spoiledIn(all));
    const histories = historiesOf(all.manifests.filter((manifest) => !covered.has(manifest)));
    const problems = all.problems.filter(({ manifest }) => manifest === undefined || !covered.has(manifest));
    return {
      manifests: histories.flatMap(({ made }) => made),
      problems,
      histories,
      covered: [...covered],
      unfinished: all.unfinished,
      emptyFolders: all.emptyFolders,
    };
  }

  /**
   * Lists the store, and reads the backups that the caller doesn't know. If one has vanished meanwhile, a backup that the listing lacks may
   * have replaced it. So the store is then listed again. Otherwise a chain would seem to end there.
   *
   * @returns `listing` has all backups, the known ones too.
   * @throws {BlobStoreError}
   */
  async loadAll(
    wantsMarks: WantsMarks,
    isKnown: (id: string, listed: ListedBackup) => boolean = () => false,
  ): Promise<RepositoryContents & { readonly listing: ReadonlyMap<string, ListedBackup> }> {
    const loaded = new Array<Loaded>();
    const tried = new Set<string>();
    for (;;) {
      const { backups: listing, folders } = await this.#folders.list();
      const emptyFolders = folders.flatMap(({ name, floor, backups }) =>
        floor + backups.length === 0 ? name : [],
      );
      const unfinished = [...listing].flatMap(([id, { manifest, refusal }]) =>
        manifest || refusal ? [] : id,
      );
      for (const id of unfinished) listing.delete(id);
      const wanted = [...listing].filter(([id, listed]) => !tried.has(id) && !isKnown(id, listed));
      for (const [id] of wanted) tried.add(id);
      let failures = 0;
      const round = await inParallel(wanted, ([id, listed]) =>
        this.#load(listed, wantsMarks).catch((error: unknown): Loaded => {
          // A server may fail for a single object. The next listing shows whether it works otherwise.
          if (!(error instanceof BlobStoreError) || (failures += 1) >= REQUESTS_AT_ONCE) throw error;
          return { problem: { id, error: new BackupUnreadableError(id, error.message, error) } };
        }),
      );
      pushAll(loaded, round);
      if (failures > 0 || round.some(({ manifest, problem }) => !manifest && !problem)) continue;
      const manifests = loaded.flatMap(({ manifest }) => manifest ?? []).filter(({ id }) => listing.has(id));
      const problems = loaded.flatMap(({ problem }) => problem ?? []).filter(({ id }) => listing.has(id));
      return { listing, manifests, problems, unfinished, emptyFolders };
    }
  }

  /** Whether a backup has a manifest that can be used. @throws {BlobStoreError} */
  async has(backup: Located): Promise<boolean> {
    try {
      await this.#manifest(backup);
      return true;
    } catch (error) {
      if (error instanceof BlobMissingError || isAboutBackup(error)) return false;
      throw error;
    }
  }

  /**
   * Reads a manifest with all its marks.
   *
   * @param backup An id alone takes a listing.
   * @throws {NoSuchBackupError} Also throws the errors of a corrupt or unreadable manifest.
   */
  async find(backup: Located | string): Promise<Manifest> {
    const id = typeof backup === "string" ? backup : backup.id;
    if (!isBackupId(id)) throw new NoSuchBackupError(`"${id}" is not the name of a backup`);
    try {
      const located = typeof backup === "string" ? (await this.#folders.list()).backups.get(id) : backup;
      return await this.#manifest(located ?? { id });
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      const { cluster } = this.options;
      throw new NoSuchBackupError(
        `There is no backup ${id} of the cluster "${cluster}" in ${this.dependencies.store.place}`,
      );
    }
  }

  /**
   * The chunks of a backup, in order. Each was checked, but the backup is complete only if this ends without an error. Don't use
   * the data before.
   *
   * @param fetched From {@link fetch}. Default: the data are fetched while they are read.
   * @throws {BackupDamagedError}
   * @throws {BackupKeyError}
   * @throws {BackupRemovedError}
   * @throws {BackupUnreadableError}
   */
  async *read(
    manifest: BackupRecord,
    progress: (bytes: number) => void = () => undefined,
    fetched?: Promise<readonly Uint8Array[]>,
  ): AsyncGenerator<Uint8Array> {
    const { id, data, encryption } = manifest;
    const key = keyOf(manifest, this.key);
    if (encryption === undefined && key !== undefined) throw notEncrypted(id);
    if (encryption !== undefined && key === undefined)
      throw new BackupKeyError(id, "it is encrypted: give its key as --encryption-key-file");
    const counted = new CountedBytes(
      fetched ? each(await fetched) : this.#stored(manifest),
      progress,
      data.bytes,
      id,
    );
    yield* decodeData({ id, key }, counted);
    if (counted.bytes !== data.bytes || counted.sha256 !== data.sha256)
      throw new BackupDamagedError(id, "its data doesn't match its manifest");
  }

  /** Fetches the data of a small backup for {@link read}, which checks them. @throws As `read`. */
  async fetch(manifest: BackupRecord): Promise<readonly Uint8Array[]> {
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of this.#stored(manifest)) {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes > manifest.data.bytes) break;
    }
    return pieces;
  }

  /** Reads and checks the whole backup. @throws As {@link read}. */
  async verify(manifest: BackupRecord, progress?: (bytes: number) => void): Promise<void> {
    for await (const _chunk of this.read(manifest, progress));
  }

  /** Deletes the manifest first, so the backup stops existing at once. */
  async remove(backup: Located & Partial<Pick<Manifest, "formatVersion">>): Promise<void> {
    const { store } = this.dependencies;
    const located = backup.id === this.#failed?.id ? this.#failed : backup;
    await store.delete(this.#name(located, "manifest"));
    await store.delete(this.#name(located, "data"));
    if ((backup.formatVersion ?? BACKUP_FORMAT) <= 2) await store.delete(this.#name(located, "lineage"));
    if (located.path !== undefined) this.#folders.removed(located.path);
  }

  /** Lets listings skip the backups that were removed since the last listing. @throws {BlobStoreError} */
  tidy(): Promise<void> {
    return this.#folders.tidy();
  }

  /**
   * Deletes the data of unfinished and half-removed backups.
   *
   * @param now Milliseconds since 1970.
   * @returns The number of deleted blobs.
   */
  async sweep(now: number): Promise<number> {
    const { store } = this.dependencies;
    const { cluster } = this.options;
    const listing = [...(await this.#folders.list()).backups.values()];
    const blobsOf = ({ data, lineage, manifest }: ListedBackup) =>
      [data ?? [], lineage ?? [], manifest ?? []].flat();
    // The clocks of the store and this process may differ. Data is old only if both say so.
    const today = Math.min(now, maxOf([0, ...listing.flatMap(blobsOf).map(({ modifiedAt }) => modifiedAt)]));
    let swept = await store.sweep(ORPHAN_MS, cluster, (name) => partsOfName(name)?.cluster === cluster);
    for (const { name, modifiedAt } of listing.filter(({ manifest }) => !manifest).flatMap(blobsOf)) {
      if (today - modifiedAt < ORPHAN_MS) continue;
      await store.delete(name);
      swept += 1;
    }
    await this.#folders.tidy(today);
    return swept;
  }

  async #load(listed: ListedBackup, wantsMarks: WantsMarks): Promise<Loaded> {
    const { id, path, refusal } = listed;
    if (refusal) return { problem: { id, error: new BackupUnreadableError(id, refusal.why, refusal) } };
    let manifest: Manifest | undefined;
    try {
      manifest = await this.#manifest(listed, wantsMarks);
      // A listing is no snapshot, so it may have missed the blobs that were written just before the manifest.
      const [sure] =
        listed.data?.bytes === manifest.data.bytes
          ? [listed]
          : await listBackups(this.dependencies.store, `${this.options.cluster}/${path}`);
      if (sure?.manifest === undefined) return {};
      const lineage = await this.#lineageBeside(manifest, sure);
      manifest = { ...manifest, ...lineage.found };
      await this.#checkData(manifest, sure);
      return { manifest, problem: lineage.problem };
    } catch (error) {
      if (error instanceof BlobMissingError || error instanceof BackupRemovedError) return {};
      if (!isAboutBackup(error)) throw error;
      if (error instanceof BackupKeyError && this.key !== undefined) {
        const keyless = new BackupRepository({ ...this.options, key: undefined }, this.dependencies);
        return { problem: { id, error, unverified: (await keyless.#load(listed, () => false)).manifest } };
      }
      return { ...(manifest && { manifest }), problem: { id, error, manifest } };
    }
  }

  /** Only format 2 has this blob, and a backup can be restored without it. */
  async #lineageBeside(
    manifest: Manifest,
    listed: ListedBackup,
  ): Promise<{ readonly found?: BackupLineage; readonly problem?: RepositoryProblem }> {
    const { id } = manifest;
    try {
      return listed.lineage && manifest.formatVersion <= 2
        ? {
            found: decodeLineageBlob(
              manifest,
              await this.#small(manifest, "lineage"),
              keyOf(manifest, this.key),
            ),
          }
        : {};
    } catch (error) {
      if (error instanceof BackupUnreadableError) return { problem: { id, error } };
      if (error instanceof BlobMissingError || error instanceof BackupDamagedError) return {};
      throw error;
    }
  }

  /** Checks what a listing can show. @throws As {@link read}. */
  async #checkData(manifest: Manifest, { data }: ListedBackup): Promise<void> {
    const { id, data: written } = manifest;
    if (data === undefined) throw new BackupDamagedError(id, "its data are missing");
    if (data.bytes !== written.bytes)
      throw new BackupDamagedError(id, `its data have ${data.bytes} bytes instead of ${written.bytes}`);
    if (data.mayBeUnreadable === true) for await (const _bytes of this.#stored(manifest)) return;
  }

  #name({ id, path = id }: Located, part: Part): string {
    return `${this.options.cluster}/${path}/${part}`;
  }

  async #small(backup: Located, part: Exclude<Part, "data">): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of this.#blob(backup, part)) {
      bytes += piece.length;
      if (bytes > MANIFEST_BYTES_MAX) throw new BackupDamagedError(backup.id, `its ${part} is too large`);
      pieces.push(piece);
    }
    return Buffer.concat(pieces);
  }

  async #manifest(backup: Located, wantsMarks?: WantsMarks): Promise<Manifest> {
    const { id, path = id } = backup;
    const manifest = decodeManifest(id, await this.#small(backup, "manifest"), this.key, wantsMarks);
    if (manifest.cluster !== this.options.cluster)
      throw new BackupDamagedError(id, `it is of the cluster "${manifest.cluster}"`);
    return { ...manifest, path: path === id ? undefined : path };
  }

  async *#stored(backup: BackupRecord): AsyncGenerator<Uint8Array> {
    try {
      yield* this.#blob(backup, "data");
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      if (backup.stream && !(await this.has(backup))) throw new BackupRemovedError(backup.id);
      throw new BackupDamagedError(backup.id, "its data are missing", error);
    }
  }

  async *#blob(backup: Located, part: Part): AsyncGenerator<Uint8Array> {
    try {
      yield* this.dependencies.store.read(this.#name(backup, part));
    } catch (error) {
      throw error instanceof BlobUnreadableError
        ? new BackupUnreadableError(backup.id, error.why, error)
        : error;
    }
  }
}

/** Counts and hashes the bytes that pass through. */
class CountedBytes implements AsyncIterable<Uint8Array> {
  readonly #hash = createHash("sha256");
  #digest: string | undefined;
  bytes = 0;

  constructor(
    private readonly content: AsyncIterable<Uint8Array>,
    private readonly progress: (bytes: number) => void,
    private readonly bytesMax = Infinity,
    private readonly id = "",
  ) {}

  get sha256(): string {
    return (this.#digest ??= this.#hash.digest("hex"));
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for await (const piece of this.content) {
      this.bytes += piece.length;
      if (this.bytes > this.bytesMax)
        throw new BackupDamagedError(this.id, "there are more data than its manifest means");
      this.#hash.update(piece);
      yield piece;
      this.progress(this.bytes);
    }
  }
}

function isAboutBackup(error: unknown): error is RepositoryProblem["error"] {
  return (
    error instanceof BackupDamagedError ||
    error instanceof BackupFormatError ||
    error instanceof BackupKeyError ||
    error instanceof BackupUnreadableError
  );
}

/** Calls `notice` after each {@link NOTICE_BYTES}. */
async function* noticed(chunks: AsyncIterable<Uint8Array>, notice: () => void): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of chunks) {
    yield chunk;
    bytes += chunk.length;
    if (bytes < NOTICE_BYTES) continue;
    bytes = 0;
    notice();
  }
}

async function* each(pieces: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* pieces;
}
