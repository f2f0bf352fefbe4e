import { createHash } from "node:crypto";
import { maxOf, pushAll } from "@quorate/base";
import type { BlobStore } from "./blobs/blob-store";
import { BlobMissingError, BlobStoreError, BlobUnreadableError } from "./blobs/errors";
import type { BackupKey } from "./backup-key";
import { listBackups, type ListedBackup, type PartSizes } from "./backup-listing";
import { ID_PREFIXES, parseBackupName, type BackupPart } from "./backup-names";
import { decodeData, encodeData } from "./data-file";
import {
  BackupCorruptError,
  BackupFormatError,
  BackupKeyError,
  BackupRemovedError,
  BackupUnreadableError,
  NoSuchBackupError,
} from "./errors";
import { groupIntoHistories, type History } from "./histories";
import { inParallel, CONCURRENT_REQUESTS_MAX } from "./in-parallel";
import type { BackupLineage } from "./lineage";
import {
  BACKUP_FORMAT,
  decodeManifest,
  encodeManifest,
  isBackupId,
  keyOfBackup,
  MANIFEST_BYTES_MAX,
  notEncryptedError,
  type BackupEnd,
  type BackupHead,
  type BackupRecord,
  type Manifest,
  type WantsTimestamps,
} from "./manifest";
import { decodeLineageBlob } from "./migrations/lineage-blob";
import { SegmentDirectories } from "./segment-directories";
import { unusableBackupIds } from "./removal-plan";
import { findCoveredBackups } from "./stream";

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
  /**
   * The fraction of this phase that is done, from 0 to 1. The repository doesn't know the total, so only a
   * caller that knows the source sets it.
   */
  readonly share?: number;
}

/** A backup of which a part can't be used. */
export interface RepositoryProblem<B extends BackupRecord = Manifest> {
  readonly id: string;
  readonly error: BackupCorruptError | BackupFormatError | BackupKeyError | BackupUnreadableError;
  /** The backup's manifest, if that is intact and the problem is in the data. */
  readonly manifest?: B | undefined;
  /**
   * The manifest of a backup that is encrypted with another key. It can't be authenticated, so it may cause a
   * warning, but never a restore or a removal.
   */
  readonly unverified?: B | undefined;
}

export interface RepositoryContents {
  /** All manifests that could be read, including those of backups with a problem. */
  readonly manifests: readonly Manifest[];
  readonly problems: readonly RepositoryProblem[];
  /**
   * The ids of data without a manifest: of a backup that is being written or removed, has failed, or has lost
   * its manifest.
   */
  readonly unfinished: readonly string[];
  /** The directories that are marked as open for segments, but show no trace of any segment. */
  readonly emptyDirectories?: readonly string[] | undefined;
}

/** Options for storing a backup. */
export interface StorageOptions {
  /**
   * Skips reading a small backup back, so that it takes only two requests. The caller must verify it later.
   * Implies `awaitsMerge`.
   */
  readonly isUrgent?: boolean;
  /** The backup will soon be merged and removed, so it goes into a directory of segments. */
  readonly awaitsMerge?: boolean;
  /** Selects the encryption key. The default is the first key of the key file. */
  readonly encryption?: Manifest["encryption"];
}

/** The fields that are needed to find a backup's blobs. */
type BackupRef = Pick<Manifest, "id" | "path">;

/** The result of loading one backup. Both fields are unset if it was removed meanwhile. */
interface LoadResult {
  readonly manifest?: Manifest;
  readonly problem?: RepositoryProblem | undefined;
}

/** An urgent backup that is larger than this is still read back, because it is late anyway. */
const URGENT_BYTES_MAX = 16 * 1024 * 1024;
/** Progress is reported after every this many bytes of rows. */
const PROGRESS_INTERVAL_BYTES = 1024 * 1024;
/** Unfinished data is deleted after this many milliseconds. */
const ORPHAN_MS = 24 * 60 * 60 * 1000;

/**
 * The backups of one cluster in one store. Each has a blob with its data and one with its manifest, which is
 * written last. So a backup is complete or doesn't exist.
 */
export class BackupRepository {
  /** May be replaced while no call is running. */
  key: BackupKey | undefined;
  readonly #segmentDirectories: SegmentDirectories;
  /**
   * The last backup whose write into a directory of segments failed. It is kept because the caller doesn't
   * know the path that `remove` needs.
   */
  #lastFailedWrite: BackupRef | undefined;

  constructor(
    private readonly options: BackupRepositoryOptions,
    private readonly dependencies: { readonly store: BlobStore },
  ) {
    this.key = options.key;
    this.#segmentDirectories = new SegmentDirectories(options.cluster, dependencies.store);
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
   * @throws {BackupCorruptError} The data that was read back differs.
   */
  async write(
    { awaitsMerge, ...head }: BackupHead & StorageOptions,
    chunks: AsyncIterable<Uint8Array>,
    end: () => Promise<BackupEnd> | BackupEnd,
    progress: (progress: RepositoryProgress) => void = () => undefined,
  ): Promise<Manifest> {
    const { id } = head;
    if (!ID_PREFIXES.includes(id[0]!)) throw new BackupCorruptError(id, "the clock is past the year 2999");
    if (!(awaitsMerge ?? head.isUrgent))
      return await this.#write({ ...head, path: undefined }, chunks, end, progress);
    return await this.#segmentDirectories.add(head, (path) =>
      this.#write({ ...head, path }, chunks, end, progress).catch((error: unknown) => {
        this.#lastFailedWrite = { id, path };
        throw error;
      }),
    );
  }

  async #write(
    { isUrgent = false, encryption, ...head }: BackupHead & StorageOptions & BackupRef,
    chunks: AsyncIterable<Uint8Array>,
    end: () => Promise<BackupEnd> | BackupEnd,
    progress: (progress: RepositoryProgress) => void,
  ): Promise<Manifest> {
    const { store } = this.dependencies;
    const { id, path } = head;
    const key = keyOfBackup({ id, encryption }, this.key);
    const reportWritten = (): void => progress({ phase: "write", bytes: counted.bytes });
    // At a low rate, minutes pass until the first frames are stored. Watchdogs must not take that for a
    // standstill.
    const counted: HashingStream = new HashingStream(
      encodeData({ id, key }, withProgress(chunks, reportWritten)),
      reportWritten,
    );
    await store.write(this.#blobName(head, "data"), counted, { isUrgent });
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
    if (encoded.length > MANIFEST_BYTES_MAX) throw new BackupCorruptError(id, "its manifest is too large");
    decodeManifest(id, encoded, key);
    if (!isUrgent || counted.bytes > URGENT_BYTES_MAX)
      await this.verify(manifest, (bytes) => progress({ phase: "verify", bytes }));
    await store.write(this.#blobName(head, "manifest"), toAsyncIterable([encoded]), { isUrgent });
    return manifest;
  }

  /** The sizes of the blobs that `write` has stored for a backup. */
  sizesOf(manifest: Manifest): PartSizes {
    return {
      data: manifest.data.bytes,
      manifest: encodeManifest(manifest, keyOfBackup(manifest, this.key)).length,
    };
  }

  /**
   * Lists all backups, ordered by history. `covered` has the segments that were merged and wait for removal.
   * The other fields leave those out.
   *
   * @param wantsTimestamps Chooses the manifests that keep all their timestamps. Those of a month of
   *   continuous backup take hundreds of MiB. By default all are kept.
   * @throws {BlobStoreError}
   */
  async list(wantsTimestamps: WantsTimestamps = () => true): Promise<
    RepositoryContents & {
      readonly histories: readonly History<Manifest>[];
      readonly covered: readonly Manifest[];
    }
  > {
    const contents = await this.loadAll(wantsTimestamps);
    const covered = findCoveredBackups(contents.manifests, unusableBackupIds(contents));
    const histories = groupIntoHistories(contents.manifests.filter((manifest) => !covered.has(manifest)));
    const problems = contents.problems.filter(
      ({ manifest }) => manifest === undefined || !covered.has(manifest),
    );
    return {
      manifests: histories.flatMap(({ ownBackups: made }) => made),
      problems,
      histories,
      covered: [...covered],
      unfinished: contents.unfinished,
      emptyDirectories: contents.emptyDirectories,
    };
  }

  /**
   * Lists the store, and reads the backups that the caller doesn't know. If one has vanished meanwhile, a
   * backup that the listing lacks may have replaced it. So the store is then listed again. Otherwise a chain
   * would seem to end there.
   *
   * @returns `listing` has all backups, the known ones too.
   * @throws {BlobStoreError}
   */
  async loadAll(
    wantsTimestamps: WantsTimestamps,
    isKnown: (id: string, listed: ListedBackup) => boolean = () => false,
  ): Promise<RepositoryContents & { readonly listing: ReadonlyMap<string, ListedBackup> }> {
    const loaded = new Array<LoadResult>();
    const tried = new Set<string>();
    for (;;) {
      const { backups: listing, directories } = await this.#segmentDirectories.list();
      const emptyDirectories = directories.flatMap(({ name, floor, backups }) =>
        floor + backups.length === 0 ? name : [],
      );
      const unfinished = [...listing].flatMap(([id, { manifest, listingError: refusal }]) =>
        manifest || refusal ? [] : id,
      );
      for (const id of unfinished) listing.delete(id);
      const toLoad = [...listing].filter(([id, listed]) => !tried.has(id) && !isKnown(id, listed));
      for (const [id] of toLoad) tried.add(id);
      let failures = 0;
      const results = await inParallel(toLoad, ([id, listed]) =>
        this.#load(listed, wantsTimestamps).catch((error: unknown): LoadResult => {
          // A server may fail for a single object. The next listing shows whether it works otherwise.
          if (!(error instanceof BlobStoreError) || (failures += 1) >= CONCURRENT_REQUESTS_MAX) throw error;
          return { problem: { id, error: new BackupUnreadableError(id, error.message, error) } };
        }),
      );
      pushAll(loaded, results);
      if (failures > 0 || results.some(({ manifest, problem }) => !manifest && !problem)) continue;
      const manifests = loaded.flatMap(({ manifest }) => manifest ?? []).filter(({ id }) => listing.has(id));
      const problems = loaded.flatMap(({ problem }) => problem ?? []).filter(({ id }) => listing.has(id));
      return { listing, manifests, problems, unfinished, emptyDirectories };
    }
  }

  /**
   * Whether a backup has a manifest that can be used.
   *
   * @throws {BlobStoreError}
   */
  async has(backup: BackupRef): Promise<boolean> {
    try {
      await this.#readManifest(backup);
      return true;
    } catch (error) {
      if (error instanceof BlobMissingError || isBackupProblem(error)) return false;
      throw error;
    }
  }

  /**
   * Reads a manifest with all its timestamps.
   *
   * @param backup A bare id costs an extra listing.
   * @throws {NoSuchBackupError} Also throws the errors of a corrupt or unreadable manifest.
   */
  async find(backup: BackupRef | string): Promise<Manifest> {
    const id = typeof backup === "string" ? backup : backup.id;
    if (!isBackupId(id)) throw new NoSuchBackupError(`"${id}" is not the name of a backup`);
    try {
      const located =
        typeof backup === "string" ? (await this.#segmentDirectories.list()).backups.get(id) : backup;
      return await this.#readManifest(located ?? { id });
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      const { cluster } = this.options;
      throw new NoSuchBackupError(
        `There is no backup ${id} of the cluster "${cluster}" in ${this.dependencies.store.location}`,
      );
    }
  }

  /**
   * The chunks of a backup, in order. Each was checked, but the backup is complete only if this ends without
   * an error. Don't use the data before.
   *
   * @param fetched From {@link fetch}. Default: the data are fetched while they are read.
   * @throws {BackupCorruptError}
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
    const key = keyOfBackup(manifest, this.key);
    if (encryption === undefined && key !== undefined) throw notEncryptedError(id);
    if (encryption !== undefined && key === undefined)
      throw new BackupKeyError(id, "it is encrypted: give its key as --encryption-key-file");
    const counted = new HashingStream(
      fetched ? toAsyncIterable(await fetched) : this.#readData(manifest),
      progress,
      data.bytes,
      id,
    );
    yield* decodeData({ id, key }, counted);
    if (counted.bytes !== data.bytes || counted.sha256 !== data.sha256)
      throw new BackupCorruptError(id, "its data doesn't match its manifest");
  }

  /**
   * Fetches the data of a small backup into memory, for {@link read}, which checks it.
   *
   * @throws The same errors as `read`.
   */
  async fetch(manifest: BackupRecord): Promise<readonly Uint8Array[]> {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of this.#readData(manifest)) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > manifest.data.bytes) break;
    }
    return chunks;
  }

  /**
   * Reads and checks the whole backup.
   *
   * @throws As {@link read}.
   */
  async verify(manifest: BackupRecord, progress?: (bytes: number) => void): Promise<void> {
    for await (const _chunk of this.read(manifest, progress));
  }

  /** Deletes the manifest first, so the backup stops existing at once. */
  async remove(backup: BackupRef & Partial<Pick<Manifest, "formatVersion">>): Promise<void> {
    const { store } = this.dependencies;
    const located = backup.id === this.#lastFailedWrite?.id ? this.#lastFailedWrite : backup;
    await store.delete(this.#blobName(located, "manifest"));
    await store.delete(this.#blobName(located, "data"));
    if ((backup.formatVersion ?? BACKUP_FORMAT) <= 2) await store.delete(this.#blobName(located, "lineage"));
    if (located.path !== undefined) this.#segmentDirectories.recordRemoval(located.path);
  }

  /**
   * Updates the floor markers, so that listings skip the backups that were removed since the last listing.
   *
   * @throws {BlobStoreError}
   */
  updateMarkers(): Promise<void> {
    return this.#segmentDirectories.updateMarkers();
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
    const listing = [...(await this.#segmentDirectories.list()).backups.values()];
    const blobsOf = ({ data, lineage, manifest }: ListedBackup) =>
      [data ?? [], lineage ?? [], manifest ?? []].flat();
    // The clocks of the store and this process may differ. Data is old only if both say so.
    const safeNow = Math.min(
      now,
      maxOf([0, ...listing.flatMap(blobsOf).map(({ modifiedAt }) => modifiedAt)]),
    );
    let swept = await store.sweep(ORPHAN_MS, cluster, (name) => parseBackupName(name)?.cluster === cluster);
    for (const { name, modifiedAt } of listing.filter(({ manifest }) => !manifest).flatMap(blobsOf)) {
      if (safeNow - modifiedAt < ORPHAN_MS) continue;
      await store.delete(name);
      swept += 1;
    }
    await this.#segmentDirectories.updateMarkers(safeNow);
    return swept;
  }

  async #load(listed: ListedBackup, wantsTimestamps: WantsTimestamps): Promise<LoadResult> {
    const { id, path, listingError: refusal } = listed;
    if (refusal) return { problem: { id, error: new BackupUnreadableError(id, refusal.why, refusal) } };
    let manifest: Manifest | undefined;
    try {
      manifest = await this.#readManifest(listed, wantsTimestamps);
      // A listing is no snapshot, so it may have missed the blobs that were written just before the manifest.
      const [confirmed] =
        listed.data?.bytes === manifest.data.bytes
          ? [listed]
          : await listBackups(this.dependencies.store, `${this.options.cluster}/${path}`);
      if (confirmed?.manifest === undefined) return {};
      const lineage = await this.#readLineageBlob(manifest, confirmed);
      manifest = { ...manifest, ...lineage.found };
      await this.#checkData(manifest, confirmed);
      return { manifest, problem: lineage.problem };
    } catch (error) {
      if (error instanceof BlobMissingError || error instanceof BackupRemovedError) return {};
      if (!isBackupProblem(error)) throw error;
      if (error instanceof BackupKeyError && this.key !== undefined) {
        const keyless = new BackupRepository({ ...this.options, key: undefined }, this.dependencies);
        return { problem: { id, error, unverified: (await keyless.#load(listed, () => false)).manifest } };
      }
      return { ...(manifest && { manifest }), problem: { id, error, manifest } };
    }
  }

  /** Reads the `lineage` blob. Only format 2 has it, and a backup can be restored without it. */
  async #readLineageBlob(
    manifest: Manifest,
    listed: ListedBackup,
  ): Promise<{ readonly found?: BackupLineage; readonly problem?: RepositoryProblem }> {
    const { id } = manifest;
    try {
      return listed.lineage && manifest.formatVersion <= 2
        ? {
            found: decodeLineageBlob(
              manifest,
              await this.#readSmallBlob(manifest, "lineage"),
              keyOfBackup(manifest, this.key),
            ),
          }
        : {};
    } catch (error) {
      if (error instanceof BackupUnreadableError) return { problem: { id, error } };
      if (error instanceof BlobMissingError || error instanceof BackupCorruptError) return {};
      throw error;
    }
  }

  /**
   * Checks that the listing shows the data blob with the right size, and that a doubtful one can be opened.
   *
   * @throws The same errors as {@link read}.
   */
  async #checkData(manifest: Manifest, { data }: ListedBackup): Promise<void> {
    const { id, data: written } = manifest;
    if (data === undefined) throw new BackupCorruptError(id, "its data are missing");
    if (data.bytes !== written.bytes)
      throw new BackupCorruptError(id, `its data have ${data.bytes} bytes instead of ${written.bytes}`);
    if (data.mayBeUnreadable === true) for await (const _bytes of this.#readData(manifest)) return;
  }

  #blobName({ id, path = id }: BackupRef, part: BackupPart): string {
    return `${this.options.cluster}/${path}/${part}`;
  }

  async #readSmallBlob(backup: BackupRef, part: Exclude<BackupPart, "data">): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of this.#readBlob(backup, part)) {
      bytes += chunk.length;
      if (bytes > MANIFEST_BYTES_MAX) throw new BackupCorruptError(backup.id, `its ${part} is too large`);
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  }

  async #readManifest(backup: BackupRef, wantsTimestamps?: WantsTimestamps): Promise<Manifest> {
    const { id, path = id } = backup;
    const manifest = decodeManifest(
      id,
      await this.#readSmallBlob(backup, "manifest"),
      this.key,
      wantsTimestamps,
    );
    if (manifest.cluster !== this.options.cluster)
      throw new BackupCorruptError(id, `it is of the cluster "${manifest.cluster}"`);
    return { ...manifest, path: path === id ? undefined : path };
  }

  async *#readData(backup: BackupRecord): AsyncGenerator<Uint8Array> {
    try {
      yield* this.#readBlob(backup, "data");
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      if (backup.stream && !(await this.has(backup))) throw new BackupRemovedError(backup.id);
      throw new BackupCorruptError(backup.id, "its data are missing", error);
    }
  }

  async *#readBlob(backup: BackupRef, part: BackupPart): AsyncGenerator<Uint8Array> {
    try {
      yield* this.dependencies.store.read(this.#blobName(backup, part));
    } catch (error) {
      throw error instanceof BlobUnreadableError
        ? new BackupUnreadableError(backup.id, error.why, error)
        : error;
    }
  }
}

/** Counts and hashes the bytes that pass through. */
class HashingStream implements AsyncIterable<Uint8Array> {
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
    for await (const chunk of this.content) {
      this.bytes += chunk.length;
      if (this.bytes > this.bytesMax)
        throw new BackupCorruptError(this.id, "there are more data than its manifest means");
      this.#hash.update(chunk);
      yield chunk;
      this.progress(this.bytes);
    }
  }
}

function isBackupProblem(error: unknown): error is RepositoryProblem["error"] {
  return (
    error instanceof BackupCorruptError ||
    error instanceof BackupFormatError ||
    error instanceof BackupKeyError ||
    error instanceof BackupUnreadableError
  );
}

/** Passes the chunks through, and calls `onProgress` after every {@link PROGRESS_INTERVAL_BYTES}. */
async function* withProgress(
  chunks: AsyncIterable<Uint8Array>,
  onProgress: () => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of chunks) {
    yield chunk;
    bytes += chunk.length;
    if (bytes < PROGRESS_INTERVAL_BYTES) continue;
    bytes = 0;
    onProgress();
  }
}

async function* toAsyncIterable(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}
