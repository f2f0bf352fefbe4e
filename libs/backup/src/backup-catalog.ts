import { isComplete, listingFingerprint, type ListedBackup, type PartSizes } from "./backup-listing";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { chainLinksById } from "./chain";
import { branchesOf, groupIntoHistories, type History, type RunningCluster } from "./histories";
import type { BackupRecord, Manifest } from "./manifest";
import { unusableBackupIds } from "./removal-plan";
import { findCoveredBackups } from "./stream";

type Problem = RepositoryProblem<BackupRecord>;

interface CatalogEntry {
  /** `undefined` if the manifest can't be read. */
  readonly record: BackupRecord | undefined;
  readonly problem?: Problem | undefined;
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
  historiesOfAllKeys?: readonly History<BackupRecord>[];
  readonly ownHistory: History<BackupRecord> | undefined;
  readonly backups: readonly BackupRecord[];
  readonly newestRestorable: BackupRecord | undefined;
  readonly covered: ReadonlySet<BackupRecord>;
  readonly problems: readonly Problem[];
}

/**
 * A backup agent's in-memory index of the backups in its target. A manifest is read once, and again only if a
 * listing shows that the backup's blobs changed. So a new backup costs the same number of requests however
 * many others exist.
 */
export class BackupCatalog {
  readonly #entries = new Map<string, CatalogEntry>();
  #running: RunningCluster | undefined;
  #isLoaded = false;
  #cachedViews: CatalogViews | undefined;
  #refreshing: Promise<unknown> = Promise.resolve();

  constructor(private readonly dependencies: { readonly repository: BackupRepository }) {}

  /** True once the store was read. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  get running(): RunningCluster | undefined {
    return this.#running;
  }

  get histories(): readonly History<BackupRecord>[] {
    return this.#views.histories;
  }

  /**
   * Like `histories`, but including backups that are encrypted with other keys. Those can reveal an unrelated
   * cluster in the target, or a rollback from before a key rotation.
   */
  get historiesOfAllKeys(): readonly History<BackupRecord>[] {
    const views = this.#views;
    const others = views.problems.flatMap(({ unverified }) => unverified ?? []);
    if (others.length === 0) return views.histories;
    return (views.historiesOfAllKeys ??= groupIntoHistories(
      [...views.histories.flatMap(({ ownBackups: made }) => made), ...others],
      this.#running,
    ));
  }

  /**
   * The history of the running cluster. Until `setRunningCluster` is called, the history that a restore would
   * choose.
   */
  get ownHistory(): History<BackupRecord> | undefined {
    return this.#views.ownHistory;
  }

  /** The usable backups of `ownHistory`, without inherited ones, oldest first. */
  get backups(): readonly BackupRecord[] {
    return this.#views.backups;
  }

  /** The newest of `backups` that has a complete chain. */
  get newestRestorable(): BackupRecord | undefined {
    return this.#views.newestRestorable;
  }

  /** Segments of `ownHistory` that a merged backup has replaced. `backups` and `histories` leave them out. */
  get covered(): ReadonlySet<BackupRecord> {
    return this.#views.covered;
  }

  /** The backups that can't be used, by id. */
  get problems(): readonly Problem[] {
    return this.#views.problems;
  }

  /**
   * Lists the target, to find backups that other processes have added, changed or removed.
   *
   * @param retriesUnreadable Also rereads the backups that the store refused before. A listing may not show
   *   that the cause is gone.
   * @returns The problems that are new.
   * @throws {BlobStoreError}
   */
  refresh(retriesUnreadable = false): Promise<readonly Problem[]> {
    // One at a time, or an older listing could undo a newer one.
    const refreshed = this.#refreshing.then(() => this.#refresh(retriesUnreadable));
    this.#refreshing = refreshed.catch(() => undefined);
    return refreshed;
  }

  /**
   * Sets the cluster that is being backed up.
   *
   * @param running `undefined` if it is no longer known, because another agent backs it up.
   */
  setRunningCluster(running: RunningCluster | undefined): void {
    this.#running = running;
    this.#cachedViews = undefined;
  }

  /** Adds a backup that was just made. */
  add(manifest: Manifest): void {
    const written = this.dependencies.repository.sizesOf(manifest);
    this.#set(manifest.id, { record: toRecord(manifest), writtenSizes: written });
  }

  /** Records corruption that was found by reading a backup, and that a listing can't show. */
  markUnusable(record: BackupRecord, error: Problem["error"]): void {
    const entry = this.#entries.get(record.id);
    if (entry !== undefined)
      this.#set(record.id, { ...entry, problem: { id: record.id, error, manifest: record } });
  }

  /** Makes the next `refresh` read the backup again. */
  forget({ id }: BackupRecord): void {
    this.#set(id, undefined);
  }

  /** Makes the next `refresh` read all backups again. */
  forgetAll(): void {
    this.#entries.clear();
    this.#cachedViews = undefined;
  }

  async remove(backup: BackupRecord): Promise<void> {
    await this.dependencies.repository.remove(backup);
    this.forget(backup);
  }

  async #refresh(retriesUnreadable: boolean): Promise<readonly Problem[]> {
    // Backups that this process adds meanwhile may be missing from the listing.
    const idsBefore = [...this.#entries.keys()];
    const isKnown = (id: string, listed: ListedBackup): boolean => {
      const entry = this.#entries.get(id);
      if (entry === undefined) return false;
      if (retriesUnreadable && entry.problem?.error.code === "backup-unreadable") return false;
      if (
        entry.fingerprint === undefined &&
        entry.writtenSizes !== undefined &&
        isComplete(entry.writtenSizes, listed)
      )
        entry.fingerprint = listingFingerprint(listed);
      return entry.fingerprint === listingFingerprint(listed);
    };
    const { listing, manifests, problems } = await this.dependencies.repository.loadAll(() => false, isKnown);
    const newProblems = problems.filter(({ id }) => this.#entries.get(id)?.problem === undefined);
    for (const id of idsBefore) if (!listing.has(id)) this.#set(id, undefined);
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
      this.#set(id, { ...entry, fingerprint: listingFingerprint(listing.get(id)!) });
    this.#isLoaded = true;
    return newProblems;
  }

  #set(id: string, entry: CatalogEntry | undefined): void {
    if (entry === undefined) this.#entries.delete(id);
    else this.#entries.set(id, entry);
    this.#cachedViews = undefined;
  }

  get #views(): CatalogViews {
    return (this.#cachedViews ??= computeViews([...this.#entries.values()], this.#running));
  }
}

function computeViews(entries: readonly CatalogEntry[], running: RunningCluster | undefined): CatalogViews {
  const records = entries.flatMap(({ record }) => record ?? []);
  const allProblems = entries.flatMap(({ problem }) => problem ?? []);
  const unusableIds = unusableBackupIds({ problems: allProblems });
  const covered = findCoveredBackups(records, unusableIds);
  const histories = groupIntoHistories(
    records.filter((record) => !covered.has(record)),
    running,
  );
  const own =
    running === undefined
      ? histories.at(-1)
      : branchesOf(histories, running.lineage).findLast(
          ({ branch }) => branch.rollbacks === running.branch.rollbacks,
        );
  const backups = (own?.ownBackups ?? []).filter(({ id }) => !unusableIds.has(id));
  const streams = new Set(own?.backups.map(({ stream }) => stream?.id));
  return {
    histories,
    ownHistory: own,
    backups,
    newestRestorable: [...chainLinksById(backups).values()].at(-1)?.backup,
    covered: new Set([...covered].filter(({ stream }) => streams.has(stream?.id))),
    problems: allProblems
      .filter(({ manifest }) => manifest === undefined || !covered.has(manifest))
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
  };
}

function toRecord({ marks: _marks, members: _members, ...record }: Manifest): BackupRecord {
  return record;
}
