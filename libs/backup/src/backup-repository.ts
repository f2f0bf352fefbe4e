import { createHash } from "node:crypto";
import { pushAll, textOf, utf8 } from "@quorate/base";
import type { Lineage } from "@quorate/lifecycle";
import type { BlobStore } from "./blobs/blob-store";
import { BlobMissingError } from "./blobs/errors";
import type { BackupKey } from "./backup-key";
import { inOrder, newestOfEachCluster } from "./backup-order";
import { decodeData, encodeData } from "./data-file";
import {
  BackupDamagedError,
  BackupFormatError,
  BackupKeyError,
  BackupRemovedError,
  NoSuchBackupError,
} from "./errors";
import { decodeLineage, encodeLineage } from "./lineage";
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
import { withoutCovered } from "./stream";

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
}

/** A backup that can't be used. Only its name is known. */
export interface RepositoryProblem {
  readonly id: string;
  readonly error: BackupDamagedError | BackupFormatError | BackupKeyError;
}

export interface RepositoryContents {
  /** `list` sorts them with {@link inOrder}. */
  readonly manifests: readonly Manifest[];
  readonly problems: readonly RepositoryProblem[];
}

const PARTS = ["data", "lineage", "manifest"] as const;
type Part = (typeof PARTS)[number];

interface StoredPart {
  readonly id: string;
  readonly name: string;
  readonly modifiedAt: number;
}

/** Manifests that are read at the same time, because a remote store needs time for each. */
const READS_AT_ONCE = 16;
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
   * @throws The errors of `chunks`, `end` and the store.
   * @throws {BackupDamagedError} The data that was read back differs.
   */
  async write(
    { lineage, ...head }: BackupHead & { readonly lineage?: Lineage | undefined },
    chunks: AsyncIterable<Uint8Array>,
    end: () => Promise<BackupEnd> | BackupEnd,
    progress: (progress: RepositoryProgress) => void = () => undefined,
  ): Promise<Manifest> {
    const { store } = this.dependencies;
    const { key } = this;
    const { id } = head;
    const counted = new CountedBytes(encodeData({ id, key }, chunks), (bytes) =>
      progress({ phase: "write", bytes }),
    );
    await store.write(this.#name(id, "data"), counted);
    const saysMore =
      lineage && (lineage.mark !== undefined || lineage.ancestors.length > 0 || lineage.outlived?.length);
    const lineageBlob = saysMore ? encodeLineage(id, lineage, key) : undefined;
    const manifest: Manifest = {
      ...head,
      ...(await end()),
      ...(head.stream && { lineageText: lineageBlob && textOf(lineageBlob) }),
      data: { bytes: counted.bytes, sha256: counted.sha256 },
      encryption: key && { algorithm: "aes-256-gcm", keyId: key.id },
    };
    // Decodes the manifest like `list`, so that an invalid one is never written.
    const encoded = encodeManifest(manifest, key);
    if (encoded.length > MANIFEST_BYTES_MAX) throw new BackupDamagedError(id, "its manifest is too large");
    decodeManifest(id, encoded, key);
    await this.verify(manifest, (bytes) => progress({ phase: "verify", bytes }));
    if (lineageBlob && !head.stream) await store.write(this.#name(id, "lineage"), once(lineageBlob));
    await store.write(this.#name(id, "manifest"), once(encoded));
    return manifest;
  }

  /** All backups, without pieces that were merged and wait for their removal. @throws {BlobStoreError} */
  async list(): Promise<RepositoryContents & { readonly lineages: readonly Lineage[] }> {
    const { manifests, problems } = await this.loadAll();
    const lineages = await this.lineagesOf(manifests);
    return { manifests: inOrder(withoutCovered(manifests), lineages), problems, lineages };
  }

  /**
   * Lists the store, and reads the manifests that the caller doesn't know. If one has vanished meanwhile, a backup that the listing lacks may
   * have replaced it. So the store is then listed again. Otherwise a chain would seem to end there.
   *
   * @returns `ids` has all backups, the known ones too.
   * @throws {BlobStoreError}
   */
  async loadAll(
    isKnown: (id: string) => boolean = () => false,
  ): Promise<RepositoryContents & { readonly ids: ReadonlySet<string> }> {
    const [manifests, problems]: [Manifest[], RepositoryProblem[]] = [[], []];
    const tried = new Set<string>();
    for (;;) {
      const ids = new Set(await this.ids());
      const wanted = [...ids].filter((id) => !isKnown(id) && !tried.has(id));
      for (const id of wanted) tried.add(id);
      const loaded = await this.load(wanted);
      pushAll(manifests, loaded.manifests);
      pushAll(problems, loaded.problems);
      if (loaded.manifests.length + loaded.problems.length === wanted.length)
        return { ids, manifests: manifests.filter(({ id }) => ids.has(id)), problems };
    }
  }

  /** Reads the lineages that rank the clusters of these backups. A single cluster needs none. @throws {BlobStoreError} */
  async lineagesOf(backups: readonly BackupRecord[]): Promise<readonly Lineage[]> {
    const newest = newestOfEachCluster(backups);
    return newest.length > 1 ? await Promise.all(newest.map((backup) => this.lineageOf(backup))) : [];
  }

  /** The ids of all backups. @throws {BlobStoreError} */
  async ids(): Promise<readonly string[]> {
    return [...(await this.#survey()).manifests];
  }

  /**
   * Reads the manifests of some backups, in no particular order. Omits backups that were removed meanwhile.
   *
   * @throws {BlobStoreError}
   */
  async load(ids: readonly string[]): Promise<RepositoryContents> {
    const manifests: Manifest[] = [];
    const problems: RepositoryProblem[] = [];
    const waiting = ids.values();
    let hasFailed = false;
    const readSome = async (): Promise<void> => {
      for (const id of waiting) {
        if (hasFailed) return;
        try {
          manifests.push(await this.#manifest(id));
        } catch (error) {
          if (error instanceof BlobMissingError) continue;
          if (!isAboutBackup(error)) {
            hasFailed = true;
            throw error;
          }
          problems.push({ id, error });
        }
      }
    };
    await Promise.all(Array.from({ length: READS_AT_ONCE }, readSome));
    return { manifests, problems };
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
   * @throws {BackupDamagedError}
   * @throws {BackupKeyError}
   * @throws {BackupRemovedError}
   */
  async *read(
    manifest: BackupRecord,
    progress: (bytes: number) => void = () => undefined,
  ): AsyncGenerator<Uint8Array> {
    const { id, data, encryption } = manifest;
    const { key } = this;
    if (encryption === undefined && key !== undefined) throw notEncrypted(id);
    if (encryption !== undefined && key === undefined)
      throw new BackupKeyError(id, "it is encrypted: name the file that holds its key");
    const counted = new CountedBytes(this.#stored(manifest), progress, data.bytes, id);
    yield* decodeData({ id, key }, counted);
    if (counted.bytes !== data.bytes || counted.sha256 !== data.sha256)
      throw new BackupDamagedError(id, "its data doesn't match its manifest");
  }

  /** A backup of an earlier build tells only its cluster id. @throws {BlobStoreError} */
  async lineageOf(backup: BackupRecord): Promise<Lineage> {
    const unknown = { clusterId: backup.clusterId, ancestors: [] };
    try {
      const blob = backup.stream ? utf8(backup.lineageText ?? "") : await this.#small(backup.id, "lineage");
      return decodeLineage(backup, blob, this.key) ?? unknown;
    } catch (error) {
      if (error instanceof BlobMissingError || error instanceof BackupDamagedError) return unknown;
      throw error;
    }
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
    const name = this.#name(id, "lineage");
    for await (const blob of store.list(`${this.#folder}/${id}/`))
      if (blob.name === name) await store.delete(name);
  }

  /**
   * Deletes the data of unfinished and half-removed backups.
   *
   * @param now Milliseconds since 1970.
   * @returns The number of deleted blobs.
   */
  async sweep(now: number): Promise<number> {
    const { store } = this.dependencies;
    const { parts, manifests, newestAt } = await this.#survey();
    // The clocks of the store and this process may differ. Data is old only if both say so.
    const today = Math.min(now, newestAt);
    let swept = await store.sweep(ORPHAN_MS, this.#folder, (name) => this.#isOwn(name));
    for (const { id, name, modifiedAt } of parts) {
      if (manifests.has(id) || today - modifiedAt < ORPHAN_MS) continue;
      await store.delete(name);
      swept += 1;
    }
    return swept;
  }

  /** Finds all backups and unfinished data with one listing of the store. */
  async #survey(): Promise<{
    readonly manifests: ReadonlySet<string>;
    /** The other blobs, each with the time at which it was completed. */
    readonly parts: readonly StoredPart[];
    readonly newestAt: number;
  }> {
    const parts: StoredPart[] = [];
    const manifests = new Set<string>();
    let newestAt = 0;
    for await (const { name, modifiedAt } of this.dependencies.store.list(`${this.#folder}/`)) {
      const [id = "", part, ...rest] = name.slice(this.#folder.length + 1).split("/");
      if (rest.length > 0 || !isBackupId(id)) continue;
      newestAt = Math.max(newestAt, modifiedAt);
      if (part === "manifest") manifests.add(id);
      else if (part !== undefined && this.#isOwn(name)) parts.push({ id, name, modifiedAt });
    }
    return { manifests, parts, newestAt };
  }

  get #folder(): string {
    return this.options.cluster;
  }

  /** True for the blobs of a backup and their folder. */
  #isOwn(name: string): boolean {
    const [folder, id = "", part, ...rest] = name.split("/");
    const isPart = part === undefined || PARTS.includes(part as Part);
    return folder === this.#folder && isBackupId(id) && isPart && rest.length === 0;
  }

  #name(id: string, part: Part): string {
    return `${this.#folder}/${id}/${part}`;
  }

  async #small(id: string, part: Exclude<Part, "data">): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of this.dependencies.store.read(this.#name(id, part))) {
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
    return manifest;
  }

  async *#stored({ id, stream }: BackupRecord): AsyncGenerator<Uint8Array> {
    try {
      yield* this.dependencies.store.read(this.#name(id, "data"));
    } catch (error) {
      if (!(error instanceof BlobMissingError)) throw error;
      if (stream && (await this.load([id])).manifests.length === 0) throw new BackupRemovedError(id);
      throw new BackupDamagedError(id, "its data are missing", error);
    }
  }
}

/** Names the clusters that have backups in a store, in order. @throws {BlobStoreError} */
export async function clustersIn(store: BlobStore): Promise<readonly string[]> {
  const clusters = new Set<string>();
  for await (const { name } of store.list("")) {
    const [cluster = "", id = "", part, ...rest] = name.split("/");
    if (part === "manifest" && rest.length === 0 && isBackupId(id)) clusters.add(cluster);
  }
  return [...clusters].toSorted();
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
    error instanceof BackupKeyError
  );
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}
