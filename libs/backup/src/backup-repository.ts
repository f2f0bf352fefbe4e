import { createHash } from "node:crypto";
import { maxOf, pushAll } from "@quorate/base";
import type { BlobStore } from "./blobs/blob-store";
import { BlobMissingError, BlobStoreError, BlobUnreadableError } from "./blobs/errors";
import type { BackupKey } from "./backup-key";
import { listBackups, type ListedBackup, type PartSizes } from "./backup-listing";
import { BACKUP_ID_PREFIXES, parseBackupName, type BackupPart } from "./backup-names";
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
  /** The number of stored bytes that this phase has processed so far. */
  readonly bytes: number;
  /**
   * The fraction of this phase that is done, from 0 to 1. The repository doesn't know the total size, so this
   * field is set only by a caller that knows the size of the source.
   */
  readonly share?: number;
}

/** Describes a backup whose manifest or data can't be used. */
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
   * The ids of backups that have data but no manifest. Such a backup is being written or removed, has failed,
   * or has lost its manifest.
   */
  readonly unfinished: readonly string[];
  /**
   * The names of segment directories that seem never to have held a segment, although a marker blob lists
   * them as open (possibly holding segments).
   */
  readonly emptyDirectories?: readonly string[] | undefined;
}

/** Options for storing a backup. */
export interface StorageOptions {
  /**
   * Set if the backup must be stored quickly. A small backup is then not read back for verification, so
   * storing it takes only two requests. The caller must verify the backup later. Implies `awaitsMerge`.
   */
  readonly isUrgent?: boolean;
  /**
   * The backup will soon be merged and removed, so it goes into a directory for continuous-backup segments.
   */
  readonly awaitsMerge?: boolean;
  /** Selects the encryption key. The default is the first key of the key file. */
  readonly encryption?: Manifest["encryption"];
}

/** The fields that are needed to find a backup's blobs. */
type BackupRef = Pick<Manifest, "id" | "path">;

/** The result of loading one backup. Both fields are unset if the backup was removed since the listing. */
interface LoadResult {
  readonly manifest?: Manifest;
  readonly problem?: RepositoryProblem | undefined;
}

/**
 * The maximum size of an urgent backup that is stored without being read back for verification. A larger
 * urgent backup is verified, because it is late anyway.
 */
const URGENT_BYTES_MAX = 16 * 1024 * 1024;
/** Progress is reported each time this many bytes of rows have been processed. */
const PROGRESS_INTERVAL_BYTES = 1024 * 1024;
/** The age at which the data of an unfinished backup is deleted. */
const ORPHAN_DATA_AGE_MS = 24 * 60 * 60 * 1000;

/**
 * Reads and writes the backups of one cluster in one blob store. Each backup has a data blob and a manifest
 * blob. The manifest is written last, so a backup is either complete or doesn't exist.
 */
export class BackupRepository {
  /** The encryption key. The key may be replaced while no method of the repository is running. */
  key: BackupKey | undefined;
  readonly #segmentDirectories: SegmentDirectories;
  /**
   * The last continuous-backup segment whose write failed. The repository remembers the segment's path,
   * because `remove` needs the path and the caller doesn't know it.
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
   * @param getFinalFields Called after the last chunk. Returns the manifest fields that are known only then.
   * @throws The errors of `chunks`, `getFinalFields` and the store.
   * @throws {BackupCorruptError} The data that was read back differs.
   */
  async write(
    { awaitsMerge, ...initialFields }: BackupHead & StorageOptions,
    chunks: AsyncIterable<Uint8Array>,
    getFinalFields: () => Promise<BackupEnd> | BackupEnd,
    onProgress: (progress: RepositoryProgress) => void = () => undefined,
  ): Promise<Manifest> {
    const { id } = initialFields;
    if (!BACKUP_ID_PREFIXES.includes(id[0]!))
      throw new BackupCorruptError(id, "the clock is past the year 2999");
    if (!(awaitsMerge ?? initialFields.isUrgent))
      return await this.#write({ ...initialFields, path: undefined }, chunks, getFinalFields, onProgress);
    return await this.#segmentDirectories.add(initialFields, (path) =>
      this.#write({ ...initialFields, path }, chunks, getFinalFields, onProgress).catch((error: unknown) => {
        this.#lastFailedWrite = { id, path };
        throw error;
      }),
    );
  }

  async #write(
    { isUrgent = false, encryption, ...initialFields }: BackupHead & StorageOptions & BackupRef,
    chunks: AsyncIterable<Uint8Array>,
    getFinalFields: () => Promise<BackupEnd> | BackupEnd,
    onProgress: (progress: RepositoryProgress) => void,
  ): Promise<Manifest> {
    const { store } = this.dependencies;
    const { id, path } = initialFields;
    const key = keyOfBackup({ id, encryption }, this.key);
    const reportWritten = (): void => onProgress({ phase: "write", bytes: hashingStream.bytes });
    // With a low rate limit, minutes can pass until the first frames are stored. Progress is therefore also
    // reported as rows are consumed, so that watchdogs don't see a stall.
    const hashingStream: HashingStream = new HashingStream(
      encodeData({ id, key }, withProgress(chunks, reportWritten)),
      reportWritten,
    );
    await store.write(this.#blobName(initialFields, "data"), hashingStream, { isUrgent });
    const manifest: Manifest = {
      ...initialFields,
      ...(await getFinalFields()),
      formatVersion: BACKUP_FORMAT,
      path,
      data: { bytes: hashingStream.bytes, sha256: hashingStream.sha256 },
      encryption: key && { algorithm: "aes-256-gcm", keyId: key.id },
    };
    // The manifest is decoded once as a check, as `list` would decode it, so that an invalid manifest is
    // never written.
    const encodedManifest = encodeManifest(manifest, key);
    if (encodedManifest.length > MANIFEST_BYTES_MAX)
      throw new BackupCorruptError(id, "its manifest is too large");
    decodeManifest(id, encodedManifest, key);
    if (!isUrgent || hashingStream.bytes > URGENT_BYTES_MAX)
      await this.verify(manifest, (bytes) => onProgress({ phase: "verify", bytes }));
    await store.write(this.#blobName(initialFields, "manifest"), toAsyncIterable([encodedManifest]), {
      isUrgent,
    });
    return manifest;
  }

  /** The sizes of the blobs that `write` has stored for a backup. */
  getBlobSizes(manifest: Manifest): PartSizes {
    return {
      data: manifest.data.bytes,
      manifest: encodeManifest(manifest, keyOfBackup(manifest, this.key)).length,
    };
  }

  /**
   * Lists all backups, grouped by the cluster history that they belong to. The result's field `covered` has
   * the continuous-backup segments that were merged and wait for removal. The other fields leave these
   * segments out.
   *
   * @param wantsTimestamps Chooses the manifests that keep all their timestamps in memory. The timestamps of
   *   a month of continuous backup take hundreds of MiB. By default all are kept.
   * @throws {BlobStoreError}
   */
  async list(wantsTimestamps: WantsTimestamps = () => true): Promise<
    RepositoryContents & {
      readonly histories: readonly History<Manifest>[];
      readonly covered: readonly Manifest[];
    }
  > {
    const contents = await this.loadAll(wantsTimestamps);
    const mergedSegments = findCoveredBackups(contents.manifests, unusableBackupIds(contents));
    const histories = groupIntoHistories(
      contents.manifests.filter((manifest) => !mergedSegments.has(manifest)),
    );
    const problems = contents.problems.filter(
      ({ manifest }) => manifest === undefined || !mergedSegments.has(manifest),
    );
    return {
      manifests: histories.flatMap(({ ownBackups }) => ownBackups),
      problems,
      histories,
      covered: [...mergedSegments],
      unfinished: contents.unfinished,
      emptyDirectories: contents.emptyDirectories,
    };
  }

  /**
   * Lists the store, and reads the manifests of the backups that the caller doesn't know yet. If a backup
   * vanishes after the listing, a merged backup that the listing lacks may have replaced it. The store is
   * then listed again, because otherwise the chain of incremental backups would seem to have a gap.
   *
   * @returns The loaded contents. Their field `listing` has all backups, including the known backups.
   * @throws {BlobStoreError}
   */
  async loadAll(
    wantsTimestamps: WantsTimestamps,
    isKnown: (id: string, listedBackup: ListedBackup) => boolean = () => false,
  ): Promise<RepositoryContents & { readonly listing: ReadonlyMap<string, ListedBackup> }> {
    const loadResults = new Array<LoadResult>();
    const attemptedIds = new Set<string>();
    for (;;) {
      const { backups: listing, directories } = await this.#segmentDirectories.list();
      const emptyDirectories = directories.flatMap(({ name, floor: lowestSequenceNumber, backups }) =>
        lowestSequenceNumber + backups.length === 0 ? name : [],
      );
      const unfinishedIds = [...listing].flatMap(([id, { manifest, listingError }]) =>
        manifest || listingError ? [] : id,
      );
      for (const id of unfinishedIds) listing.delete(id);
      const backupsToLoad = [...listing].filter(
        ([id, listedBackup]) => !attemptedIds.has(id) && !isKnown(id, listedBackup),
      );
      for (const [id] of backupsToLoad) attemptedIds.add(id);
      let failureCount = 0;
      const results = await inParallel(backupsToLoad, ([id, listedBackup]) =>
        this.#load(listedBackup, wantsTimestamps).catch((error: unknown): LoadResult => {
          // A server may fail for only one object. So a failure is recorded as a problem of this backup,
          // unless many requests fail. The store is then listed again, which shows whether the rest of it
          // works.
          if (!(error instanceof BlobStoreError) || (failureCount += 1) >= CONCURRENT_REQUESTS_MAX)
            throw error;
          return { problem: { id, error: new BackupUnreadableError(id, error.message, error) } };
        }),
      );
      pushAll(loadResults, results);
      if (failureCount > 0 || results.some(({ manifest, problem }) => !manifest && !problem)) continue;
      const manifests = loadResults
        .flatMap(({ manifest }) => manifest ?? [])
        .filter(({ id }) => listing.has(id));
      const problems = loadResults
        .flatMap(({ problem }) => problem ?? [])
        .filter(({ id }) => listing.has(id));
      return { listing, manifests, problems, unfinished: unfinishedIds, emptyDirectories };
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
   * @param backup The backup's id and path, or only its id. With only the id, the store must be listed first.
   * @throws {NoSuchBackupError} Also throws the errors of a corrupt or unreadable manifest.
   */
  async find(backup: BackupRef | string): Promise<Manifest> {
    const id = typeof backup === "string" ? backup : backup.id;
    if (!isBackupId(id)) throw new NoSuchBackupError(`"${id}" is not the name of a backup`);
    try {
      const backupLocation =
        typeof backup === "string" ? (await this.#segmentDirectories.list()).backups.get(id) : backup;
      return await this.#readManifest(backupLocation ?? { id });
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      const { cluster } = this.options;
      throw new NoSuchBackupError(
        `There is no backup ${id} of the cluster "${cluster}" in ${this.dependencies.store.location}`,
      );
    }
  }

  /**
   * Yields the data chunks of a backup, in order. Each chunk is checked, but the backup is known to be
   * complete only when the iteration ends without an error. Don't use the data before that.
   *
   * @param prefetchedData The result of {@link fetch}. By default the data are downloaded while they are
   *   read.
   * @throws {BackupCorruptError}
   * @throws {BackupKeyError}
   * @throws {BackupRemovedError}
   * @throws {BackupUnreadableError}
   */
  async *read(
    manifest: BackupRecord,
    onProgress: (bytes: number) => void = () => undefined,
    prefetchedData?: Promise<readonly Uint8Array[]>,
  ): AsyncGenerator<Uint8Array> {
    const { id, data, encryption } = manifest;
    const key = keyOfBackup(manifest, this.key);
    if (encryption === undefined && key !== undefined) throw notEncryptedError(id);
    if (encryption !== undefined && key === undefined)
      throw new BackupKeyError(id, "it is encrypted: give its key as --encryption-key-file");
    const hashingStream = new HashingStream(
      prefetchedData ? toAsyncIterable(await prefetchedData) : this.#readData(manifest),
      onProgress,
      data.bytes,
      id,
    );
    yield* decodeData({ id, key }, hashingStream);
    if (hashingStream.bytes !== data.bytes || hashingStream.sha256 !== data.sha256)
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
  async verify(manifest: BackupRecord, onProgress?: (bytes: number) => void): Promise<void> {
    for await (const _chunk of this.read(manifest, onProgress));
  }

  /** Removes a backup. The manifest is deleted first, so that the backup stops existing at once. */
  async remove(backup: BackupRef & Partial<Pick<Manifest, "formatVersion">>): Promise<void> {
    const { store } = this.dependencies;
    const backupLocation = backup.id === this.#lastFailedWrite?.id ? this.#lastFailedWrite : backup;
    await store.delete(this.#blobName(backupLocation, "manifest"));
    await store.delete(this.#blobName(backupLocation, "data"));
    if ((backup.formatVersion ?? BACKUP_FORMAT) <= 2)
      await store.delete(this.#blobName(backupLocation, "lineage"));
    if (backupLocation.path !== undefined) this.#segmentDirectories.recordRemoval(backupLocation.path);
  }

  /**
   * Updates the floor markers, which record the lowest sequence number in use in each segment directory.
   * Later listings then skip the range of the removed backups.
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
    const existingBlobs = ({ data, lineage, manifest }: ListedBackup) =>
      [data ?? [], lineage ?? [], manifest ?? []].flat();
    // The store's clock and this process's clock may differ. Data counts as old only if it is old by both
    // clocks.
    const nowByEarlierClock = Math.min(
      now,
      maxOf([0, ...listing.flatMap(existingBlobs).map(({ modifiedAt }) => modifiedAt)]),
    );
    let deletedCount = await store.sweep(
      ORPHAN_DATA_AGE_MS,
      cluster,
      (name) => parseBackupName(name)?.cluster === cluster,
    );
    for (const { name, modifiedAt } of listing.filter(({ manifest }) => !manifest).flatMap(existingBlobs)) {
      if (nowByEarlierClock - modifiedAt < ORPHAN_DATA_AGE_MS) continue;
      await store.delete(name);
      deletedCount += 1;
    }
    await this.#segmentDirectories.updateMarkers(nowByEarlierClock);
    return deletedCount;
  }

  async #load(listedBackup: ListedBackup, wantsTimestamps: WantsTimestamps): Promise<LoadResult> {
    const { id, path, listingError } = listedBackup;
    if (listingError)
      return { problem: { id, error: new BackupUnreadableError(id, listingError.why, listingError) } };
    let manifest: Manifest | undefined;
    try {
      manifest = await this.#readManifest(listedBackup, wantsTimestamps);
      // A listing is not atomic. It may show the manifest, but miss the data blob that was written just
      // before. So if the listing lacks a data blob of the expected size, the backup's directory is listed
      // again.
      const [confirmedListing] =
        listedBackup.data?.bytes === manifest.data.bytes
          ? [listedBackup]
          : await listBackups(this.dependencies.store, `${this.options.cluster}/${path}`);
      if (confirmedListing?.manifest === undefined) return {};
      const lineage = await this.#readLineageBlob(manifest, confirmedListing);
      manifest = { ...manifest, ...lineage.found };
      await this.#checkData(manifest, confirmedListing);
      return { manifest, problem: lineage.problem };
    } catch (error) {
      if (error instanceof BlobMissingError || error instanceof BackupRemovedError) return {};
      if (!isBackupProblem(error)) throw error;
      if (error instanceof BackupKeyError && this.key !== undefined) {
        const repositoryWithoutKey = new BackupRepository(
          { ...this.options, key: undefined },
          this.dependencies,
        );
        return {
          problem: {
            id,
            error,
            unverified: (await repositoryWithoutKey.#load(listedBackup, () => false)).manifest,
          },
        };
      }
      return { ...(manifest && { manifest }), problem: { id, error, manifest } };
    }
  }

  /**
   * Reads the `lineage` blob, which has the identities of the cluster and of the clusters that it replaced.
   * Only backups of format 2 have this blob, and they can be restored without it.
   */
  async #readLineageBlob(
    manifest: Manifest,
    listedBackup: ListedBackup,
  ): Promise<{ readonly found?: BackupLineage; readonly problem?: RepositoryProblem }> {
    const { id } = manifest;
    try {
      return listedBackup.lineage && manifest.formatVersion <= 2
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
   * Checks that the listing shows the data blob with the right size. If the listing flags the blob as
   * possibly unreadable, also checks that it can be opened.
   *
   * @throws The same errors as {@link read}.
   */
  async #checkData(manifest: Manifest, { data }: ListedBackup): Promise<void> {
    const { id, data: expectedData } = manifest;
    if (data === undefined) throw new BackupCorruptError(id, "its data are missing");
    if (data.bytes !== expectedData.bytes)
      throw new BackupCorruptError(id, `its data have ${data.bytes} bytes instead of ${expectedData.bytes}`);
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
  /** The number of bytes that have passed through so far. */
  bytes = 0;

  constructor(
    private readonly content: AsyncIterable<Uint8Array>,
    /** Called after each chunk with the number of bytes so far. */
    private readonly progress: (bytes: number) => void,
    private readonly bytesMax = Infinity,
    /** The id of the backup, for error messages. */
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
