import { createHash } from "node:crypto";
import { maxOf, pushAll, textOf, utf8 } from "@quorate/base";
import type { BlobStore } from "./blobs/blob-store";
import { BlobMissingError, BlobStoreError, BlobUnreadableError } from "./blobs/errors";
import type { BackupKey } from "./backup-key";
import { listBackups, partsOfName, type ListedBackup, type Part, type PartSizes } from "./backup-listing";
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
import { decodeLineage, encodeLineage, type BackupLineage } from "./lineage";
import {
  decodeManifest,
  encodeManifest,
  isBackupId,
  MANIFEST_BYTES_MAX,
  notEncrypted,
  type BackupEnd,
  type BackupHead,
  type BackupRecord,
  type Manifest,
} from "./manifest";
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
}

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

  constructor(
    private readonly options: BackupRepositoryOptions,
    private readonly dependencies: { readonly store: BlobStore },
  ) {
    this.key = options.key;
  }

  /**
   * Makes a backup. It exists only after its data was stored, read back and checked.
   *
   * @param chunks Encoded rows. They are stored unchanged.
   * @param end Called after the last chunk.
   * @param head With `isUrgent` a small backup is not read back, so it takes only two requests. The caller must read it later.
   * @throws The errors of `chunks`, `end` and the store.
   * @throws {BackupDamagedError} The data that was read back differs.
   */
  async write(
    { isUrgent = false, ...head }: BackupHead & { readonly isUrgent?: boolean },
    chunks: AsyncIterable<Uint8Array>,
    end: () => Promise<BackupEnd> | BackupEnd,
    progress: (progress: RepositoryProgress) => void = () => undefined,
  ): Promise<Manifest> {
    const { store } = this.dependencies;
    const { key } = this;
    const { id } = head;
    const wrote = (): void => progress({ phase: "write", bytes: counted.bytes });
    // At a low rate, minutes pass until the first frames are stored. Watchdogs must not take that for a standstill.
    const counted: CountedBytes = new CountedBytes(encodeData({ id, key }, noticed(chunks, wrote)), wrote);
    await store.write(this.#name(id, "data"), counted, { isUrgent });
    const facts = { ...head, ...(await end()) };
    const lineageBlob = encodeLineage(id, facts, key);
    const { lineage, branch, stream } = head;
    const manifest: Manifest = {
      ...facts,
      ...(lineage && branch && !stream && { label: { mark: lineage.mark, rollbacks: branch.rollbacks } }),
      ...(head.stream && { lineageText: lineageBlob && textOf(lineageBlob) }),
      data: { bytes: counted.bytes, sha256: counted.sha256 },
      encryption: key && { algorithm: "aes-256-gcm", keyId: key.id },
    };
    // Decodes the manifest like `list`, so that an invalid one is never written.
    const encoded = encodeManifest(manifest, key);
    if (encoded.length > MANIFEST_BYTES_MAX) throw new BackupDamagedError(id, "its manifest is too large");
    decodeManifest(id, encoded, key);
    if (!isUrgent || counted.bytes > URGENT_BYTES_MAX)
      await this.verify(manifest, (bytes) => progress({ phase: "verify", bytes }));
    if (lineageBlob && !head.stream) await store.write(this.#name(id, "lineage"), each([lineageBlob]));
    await store.write(this.#name(id, "manifest"), each([encoded]), { isUrgent });
    return manifest;
  }

  /** The sizes of the blobs that `write` has stored for a backup. */
  sizesOf(manifest: Manifest): PartSizes {
    const { id, data, stream } = manifest;
    const lineage = stream ? undefined : encodeLineage(id, manifest, this.key);
    return {
      data: data.bytes,
      lineage: lineage?.length,
      manifest: encodeManifest(manifest, this.key).length,
    };
  }

  /**
   * All backups in the order of their histories. `covered` has the pieces that were merged and wait for their removal, which the other
   * fields leave out.
   *
   * @throws {BlobStoreError}
   */
  async list(): Promise<
    RepositoryContents & {
      readonly histories: readonly History<Manifest>[];
      readonly covered: readonly Manifest[];
    }
  > {
    const all = await this.loadAll();
    const covered = coveredIn(all.manifests, spoiledIn(all));
    const histories = historiesOf(all.manifests.filter((manifest) => !covered.has(manifest)));
    const problems = all.problems.filter(({ manifest }) => manifest === undefined || !covered.has(manifest));
    return {
      manifests: histories.flatMap(({ made }) => made),
      problems,
      histories,
      covered: [...covered],
      unfinished: all.unfinished,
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
    isKnown: (id: string, listed: ListedBackup) => boolean = () => false,
  ): Promise<RepositoryContents & { readonly listing: ReadonlyMap<string, ListedBackup> }> {
    const [loaded, tried] = [new Array<Loaded>(), new Set<string>()];
    for (;;) {
      const listing = await this.#listed();
      const unfinished = [...listing].flatMap(([id, { manifest, refusal }]) =>
        manifest || refusal ? [] : id,
      );
      for (const id of unfinished) listing.delete(id);
      const wanted = [...listing].filter(([id, listed]) => !tried.has(id) && !isKnown(id, listed));
      for (const [id] of wanted) tried.add(id);
      let failures = 0;
      const round = await inParallel(wanted, ([id, listed]) =>
        this.#load(id, listed).catch((error: unknown): Loaded => {
          // A server may fail for a single object. The next listing shows whether it works otherwise.
          if (!(error instanceof BlobStoreError) || (failures += 1) >= REQUESTS_AT_ONCE) throw error;
          return { problem: { id, error: new BackupUnreadableError(id, error.message, error) } };
        }),
      );
      pushAll(loaded, round);
      if (failures > 0 || round.some(({ manifest, problem }) => !manifest && !problem)) continue;
      const manifests = loaded.flatMap(({ manifest }) => manifest ?? []).filter(({ id }) => listing.has(id));
      const problems = loaded.flatMap(({ problem }) => problem ?? []).filter(({ id }) => listing.has(id));
      return { listing, manifests, problems, unfinished };
    }
  }

  /** Whether a backup has a manifest that can be used. @throws {BlobStoreError} */
  async has(id: string): Promise<boolean> {
    try {
      await this.#manifest(id);
      return true;
    } catch (error) {
      if (error instanceof BlobMissingError || isAboutBackup(error)) return false;
      throw error;
    }
  }

  /** @throws {NoSuchBackupError} Also throws the errors of a damaged or unreadable manifest. */
  async find(id: string): Promise<Manifest> {
    if (!isBackupId(id)) throw new NoSuchBackupError(`"${id}" is not the name of a backup`);
    try {
      return await this.#manifest(id);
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
    const { key } = this;
    if (encryption === undefined && key !== undefined) throw notEncrypted(id);
    if (encryption !== undefined && key === undefined)
      throw new BackupKeyError(id, "it is encrypted: name the file that holds its key");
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
  async remove({ id, stream }: Pick<Manifest, "id" | "stream">): Promise<void> {
    const { store } = this.dependencies;
    await store.delete(this.#name(id, "manifest"));
    await store.delete(this.#name(id, "data"));
    if (stream !== undefined) return;
    // On a store with versions, each deletion would leave a marker, and not every backup has this blob.
    const blob = (await this.#listed(id)).get(id)?.lineage;
    if (blob !== undefined) await store.delete(blob.name);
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
    const listing = [...(await this.#listed()).values()];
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
    return swept;
  }

  /** @param id Lists only this backup. */
  #listed(id = ""): Promise<Map<string, ListedBackup>> {
    return listBackups(this.dependencies.store, `${this.options.cluster}/${id}`);
  }

  async #load(id: string, listed: ListedBackup): Promise<Loaded> {
    const { refusal } = listed;
    if (refusal) return { problem: { id, error: new BackupUnreadableError(id, refusal.why, refusal) } };
    let manifest: Manifest | undefined;
    try {
      manifest = await this.#manifest(id);
      // A listing is no snapshot, so it may have missed the blobs that were written just before the manifest.
      const sure = listed.data?.bytes === manifest.data.bytes ? listed : (await this.#listed(id)).get(id);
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
        return { problem: { id, error, unverified: (await keyless.#load(id, listed)).manifest } };
      }
      return { ...(manifest && { manifest }), problem: { id, error, manifest } };
    }
  }

  /** A backup can be restored without this blob. */
  async #lineageBeside(
    manifest: Manifest,
    listed: ListedBackup,
  ): Promise<{ readonly found?: BackupLineage; readonly problem?: RepositoryProblem }> {
    const { id } = manifest;
    try {
      return listed.lineage
        ? { found: decodeLineage(manifest, await this.#small(id, "lineage"), this.key) }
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

  #name(id: string, part: Part): string {
    return `${this.options.cluster}/${id}/${part}`;
  }

  async #small(id: string, part: Exclude<Part, "data">): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of this.#blob(id, part)) {
      bytes += piece.length;
      if (bytes > MANIFEST_BYTES_MAX) throw new BackupDamagedError(id, `its ${part} is too large`);
      pieces.push(piece);
    }
    return Buffer.concat(pieces);
  }

  async #manifest(id: string): Promise<Manifest> {
    const manifest = decodeManifest(id, await this.#small(id, "manifest"), this.key);
    if (manifest.cluster !== this.options.cluster)
      throw new BackupDamagedError(id, `it is of the cluster "${manifest.cluster}"`);
    const { lineageText } = manifest;
    return lineageText ? { ...manifest, ...decodeLineage(manifest, utf8(lineageText), this.key) } : manifest;
  }

  async *#stored({ id, stream }: BackupRecord): AsyncGenerator<Uint8Array> {
    try {
      yield* this.#blob(id, "data");
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      if (stream && !(await this.has(id))) throw new BackupRemovedError(id);
      throw new BackupDamagedError(id, "its data are missing", error);
    }
  }

  async *#blob(id: string, part: Part): AsyncGenerator<Uint8Array> {
    try {
      yield* this.dependencies.store.read(this.#name(id, part));
    } catch (error) {
      throw error instanceof BlobUnreadableError ? new BackupUnreadableError(id, error.why, error) : error;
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
