import { hasAllBlobs, listingFingerprint, type ListedBackup, type PartSizes } from "./backup-listing";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { chainLinksById } from "./chain";
import { branchesOf, groupIntoHistories, type History, type RunningCluster } from "./histories";
import type { BackupRecord, Manifest } from "./manifest";
import { unusableBackupIds } from "./removal-plan";
import { findCoveredBackups } from "./stream";

type BackupProblem = RepositoryProblem<BackupRecord>;

interface CatalogEntry {
  /** The backup's metadata, or `undefined` if its manifest can't be read. */
  readonly record: BackupRecord | undefined;
  /** Why the backup can't be used, if it has a problem. */
  readonly problem?: BackupProblem | undefined;
  /**
   * A fingerprint of the backup's blobs in the last listing. `undefined` for a backup that this process wrote
   * and has not listed yet.
   */
  fingerprint?: string | undefined;
  /** The sizes of the blobs, if this process wrote the backup. */
  readonly writtenSizes?: PartSizes;
}

/** The views that are computed from the catalog's entries, and cached until an entry changes. */
interface CatalogViews {
  readonly histories: readonly History<BackupRecord>[];
  /**
   * Like `histories`, but including the backups that are encrypted with other keys. Computed on first use.
   */
  historiesIncludingOtherKeys?: readonly History<BackupRecord>[];
  /** The backup history of the cluster that this agent backs up. */
  readonly ownHistory: History<BackupRecord> | undefined;
  readonly backups: readonly BackupRecord[];
  readonly newestRestorable: BackupRecord | undefined;
  /** The segments that a merged backup has replaced. */
  readonly mergedSegments: ReadonlySet<BackupRecord>;
  readonly problems: readonly BackupProblem[];
}

/**
 * A backup agent's in-memory index of the backups in its backup target. A manifest is read once, and is
 * reread only if a listing shows that the backup's blobs changed. So the number of requests for a new backup
 * doesn't grow with the number of existing backups.
 */
export class BackupCatalog {
  readonly #entries = new Map<string, CatalogEntry>();
  #runningCluster: RunningCluster | undefined;
  #isLoaded = false;
  #cachedViews: CatalogViews | undefined;
  /** Settles when the most recently queued refresh has ended. The next refresh waits for this promise. */
  #lastRefresh: Promise<unknown> = Promise.resolve();

  constructor(private readonly dependencies: { readonly repository: BackupRepository }) {}

  /** True once the backup target has been listed successfully. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  get runningCluster(): RunningCluster | undefined {
    return this.#runningCluster;
  }

  /** The backups, grouped into histories. A history is the series of backups of one cluster. */
  get histories(): readonly History<BackupRecord>[] {
    return this.#views.histories;
  }

  /**
   * Like `histories`, but includes the backups that are encrypted with other keys. Such backups can reveal
   * that an unrelated cluster uses the same target. They can also reveal a rollback of this cluster that
   * happened before the encryption key was rotated.
   */
  get historiesIncludingOtherKeys(): readonly History<BackupRecord>[] {
    const views = this.#views;
    const backupsWithOtherKeys = views.problems.flatMap(({ unverified }) => unverified ?? []);
    if (backupsWithOtherKeys.length === 0) return views.histories;
    return (views.historiesIncludingOtherKeys ??= groupIntoHistories(
      [...views.histories.flatMap(({ ownBackups }) => ownBackups), ...backupsWithOtherKeys],
      this.#runningCluster,
    ));
  }

  /**
   * The backup history of the running cluster. Before `setRunningCluster` is called, this is the history that
   * a restore would choose.
   */
  get ownHistory(): History<BackupRecord> | undefined {
    return this.#views.ownHistory;
  }

  /**
   * The usable backups of the running cluster, oldest first. Backups that it inherited from a cluster that it
   * replaced are left out.
   */
  get backups(): readonly BackupRecord[] {
    return this.#views.backups;
  }

  /**
   * The newest backup that can be restored, because its chain of incremental backups is complete back to a
   * full backup.
   */
  get newestRestorable(): BackupRecord | undefined {
    return this.#views.newestRestorable;
  }

  /**
   * The segments of the cluster's continuous backup that a merged backup has replaced. The getters `backups`
   * and `histories` leave these segments out.
   */
  get mergedSegments(): ReadonlySet<BackupRecord> {
    return this.#views.mergedSegments;
  }

  /** The problems of the backups that can't be used, sorted by backup id. */
  get problems(): readonly BackupProblem[] {
    return this.#views.problems;
  }

  /**
   * Lists the backup target, to find backups that other processes have added, changed or removed.
   *
   * @param retriesUnreadable Whether to read again the backups that the store refused to deliver. The cause
   *   of a refusal may be gone even though the listing looks the same.
   * @returns The problems that are new.
   * @throws {BlobStoreError}
   */
  refresh(retriesUnreadable = false): Promise<readonly BackupProblem[]> {
    // Refreshes run one at a time. Otherwise an older listing could overwrite the result of a newer listing.
    const newProblemsPromise = this.#lastRefresh.then(() => this.#refresh(retriesUnreadable));
    this.#lastRefresh = newProblemsPromise.catch(() => undefined);
    return newProblemsPromise;
  }

  /**
   * Sets the cluster that is being backed up.
   *
   * @param runningCluster `undefined` if the cluster is no longer known, because another agent backs it up.
   */
  setRunningCluster(runningCluster: RunningCluster | undefined): void {
    this.#runningCluster = runningCluster;
    this.#cachedViews = undefined;
  }

  /** Adds a backup that was just made. */
  add(manifest: Manifest): void {
    const writtenSizes = this.dependencies.repository.getBlobSizes(manifest);
    this.#setOrDeleteEntry(manifest.id, { record: toRecord(manifest), writtenSizes });
  }

  /** Records corruption that was found by reading a backup, and that a listing can't show. */
  markUnusable(record: BackupRecord, error: BackupProblem["error"]): void {
    const entry = this.#entries.get(record.id);
    if (entry !== undefined)
      this.#setOrDeleteEntry(record.id, { ...entry, problem: { id: record.id, error, manifest: record } });
  }

  /** Makes the next `refresh` read the backup again. */
  invalidate({ id }: BackupRecord): void {
    this.#setOrDeleteEntry(id, undefined);
  }

  /** Makes the next `refresh` read all backups again. */
  invalidateAll(): void {
    this.#entries.clear();
    this.#cachedViews = undefined;
  }

  async remove(backup: BackupRecord): Promise<void> {
    await this.dependencies.repository.remove(backup);
    this.invalidate(backup);
  }

  async #refresh(retriesUnreadable: boolean): Promise<readonly BackupProblem[]> {
    // Remember which backups are known before the listing starts. Only these may be dropped if the listing
    // lacks them. A backup that this process adds during the listing may be missing from the listing, but
    // still exists.
    const idsBeforeListing = [...this.#entries.keys()];
    const isCachedAndUnchanged = (id: string, listedBackup: ListedBackup): boolean => {
      const entry = this.#entries.get(id);
      if (entry === undefined) return false;
      if (retriesUnreadable && entry.problem?.error.code === "backup-unreadable") return false;
      if (
        entry.fingerprint === undefined &&
        entry.writtenSizes !== undefined &&
        hasAllBlobs(entry.writtenSizes, listedBackup)
      )
        entry.fingerprint = listingFingerprint(listedBackup);
      return entry.fingerprint === listingFingerprint(listedBackup);
    };
    const { listing, manifests, problems } = await this.dependencies.repository.loadAll(
      () => false,
      isCachedAndUnchanged,
    );
    const newProblems = problems.filter(({ id }) => this.#entries.get(id)?.problem === undefined);
    for (const id of idsBeforeListing) if (!listing.has(id)) this.#setOrDeleteEntry(id, undefined);
    const loadedEntries = new Map<string, CatalogEntry>(
      manifests.map((manifest) => [manifest.id, { record: toRecord(manifest) }]),
    );
    for (const { id, error, manifest, unverified } of problems) {
      const record = loadedEntries.get(id)?.record;
      loadedEntries.set(id, {
        record,
        problem: { id, error, manifest: manifest && record, unverified: unverified && toRecord(unverified) },
      });
    }
    for (const [id, entry] of loadedEntries)
      this.#setOrDeleteEntry(id, { ...entry, fingerprint: listingFingerprint(listing.get(id)!) });
    this.#isLoaded = true;
    return newProblems;
  }

  #setOrDeleteEntry(id: string, entry: CatalogEntry | undefined): void {
    if (entry === undefined) this.#entries.delete(id);
    else this.#entries.set(id, entry);
    this.#cachedViews = undefined;
  }

  get #views(): CatalogViews {
    return (this.#cachedViews ??= computeViews([...this.#entries.values()], this.#runningCluster));
  }
}

function computeViews(
  entries: readonly CatalogEntry[],
  runningCluster: RunningCluster | undefined,
): CatalogViews {
  const records = entries.flatMap(({ record }) => record ?? []);
  const allProblems = entries.flatMap(({ problem }) => problem ?? []);
  const unusableIds = unusableBackupIds({ problems: allProblems });
  const segmentsReplacedByMerges = findCoveredBackups(records, unusableIds);
  const histories = groupIntoHistories(
    records.filter((record) => !segmentsReplacedByMerges.has(record)),
    runningCluster,
  );
  const ownHistory =
    runningCluster === undefined
      ? histories.at(-1)
      : branchesOf(histories, runningCluster.lineage).findLast(
          ({ branch }) => branch.rollbacks === runningCluster.branch.rollbacks,
        );
  const backups = (ownHistory?.ownBackups ?? []).filter(({ id }) => !unusableIds.has(id));
  const ownStreamIds = new Set(ownHistory?.backups.map(({ stream }) => stream?.id));
  return {
    histories,
    ownHistory,
    backups,
    newestRestorable: [...chainLinksById(backups).values()].at(-1)?.backup,
    mergedSegments: new Set(
      [...segmentsReplacedByMerges].filter(({ stream }) => ownStreamIds.has(stream?.id)),
    ),
    problems: allProblems
      .filter(({ manifest }) => manifest === undefined || !segmentsReplacedByMerges.has(manifest))
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
  };
}

function toRecord({ marks: _marks, members: _members, ...record }: Manifest): BackupRecord {
  return record;
}
