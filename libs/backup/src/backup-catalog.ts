import type { Lineage } from "@quorate/lifecycle";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { inOrder } from "./backup-order";
import { linksOf } from "./chain";
import type { BackupRecord, Manifest } from "./manifest";
import { coveredIn, isSameStream } from "./stream";

/**
 * The manifests of all backups in a repository. A backup never changes, so each manifest is read once. One more backup takes as many
 * requests with a thousand others as with none.
 */
export class BackupCatalog {
  readonly #records = new Map<string, BackupRecord>();
  /** The backups of other keys. There may be hundreds, and they stay until somebody deletes them. */
  readonly #foreign = new Map<string, RepositoryProblem>();
  #ordered: readonly BackupRecord[] = [];
  #covered: ReadonlySet<BackupRecord> = new Set();
  /** The last backup that this process made. It or its stream is the newest, whatever its time is, until another process makes one. */
  #last: BackupRecord | undefined;
  #running: Lineage | undefined;
  #lineages: readonly Lineage[] = [];
  #isLoaded = false;
  #restorable:
    { readonly backups: readonly BackupRecord[]; readonly newest: BackupRecord | undefined } | undefined;

  constructor(private readonly dependencies: { readonly repository: BackupRepository }) {}

  /** True once the store was read. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Oldest first. Without the backups of clusters that have replaced the running one: see {@link inOrder}. */
  get backups(): readonly BackupRecord[] {
    return this.#ordered;
  }

  /** The newest backup that has a complete chain. */
  get newestRestorable(): BackupRecord | undefined {
    const backups = this.#ordered;
    if (this.#restorable?.backups !== backups)
      this.#restorable = { backups, newest: [...linksOf(backups).values()].at(-1)?.backup };
    return this.#restorable.newest;
  }

  /** Pieces that a merged backup has replaced. `backups` leaves them out. */
  get covered(): ReadonlySet<BackupRecord> {
    return this.#covered;
  }

  /**
   * Finds backups that others have added or removed.
   *
   * @returns The backups that can't be used.
   * @throws {BlobStoreError}
   */
  async refresh(): Promise<readonly RepositoryProblem[]> {
    const { repository } = this.dependencies;
    // Backups that this process adds meanwhile may be missing from the listing.
    const before = [...this.#records.keys()];
    const { ids, manifests, problems } = await repository.loadAll(
      (id) => this.#records.has(id) || this.#foreign.has(id),
    );
    for (const id of this.#foreign.keys()) if (!ids.has(id)) this.#foreign.delete(id);
    const unusable = [...this.#foreign.values(), ...problems];
    for (const problem of problems)
      if (problem.error.code === "backup-key") this.#foreign.set(problem.id, problem);
    const known = [...this.#records.values()].filter(({ id }) => ids.has(id));
    this.#lineages = await repository.lineagesOf([...known, ...manifests]);
    for (const id of before) if (!ids.has(id)) this.#records.delete(id);
    if (manifests.some(({ id }) => !this.#records.has(id))) this.#last = undefined;
    for (const manifest of manifests) this.#records.set(manifest.id, recordOf(manifest));
    this.#isLoaded = true;
    this.#sort();
    return unusable;
  }

  /** Sets the running cluster. Its backups count as the newest, whatever the times of others are. */
  follow(running: Lineage): void {
    this.#running = running;
    this.#sort();
  }

  /** Adds a backup that was just made. */
  add(manifest: Manifest): void {
    this.#last = recordOf(manifest);
    this.#records.set(manifest.id, this.#last);
    this.#sort();
  }

  /** Adds a backup that replaces others, and so is not the newest. */
  addMerged(manifest: Manifest): void {
    this.#records.set(manifest.id, recordOf(manifest));
    this.#sort();
  }

  /** Makes the next `refresh` read the backup again. */
  forget({ id }: BackupRecord): void {
    this.#records.delete(id);
    this.#ordered = this.#ordered.filter((backup) => backup.id !== id);
    this.#covered = new Set([...this.#covered].filter((backup) => backup.id !== id));
  }

  /** Makes the next `refresh` read all backups again, also those that `backups` leaves out. */
  forgetAll(): void {
    this.#records.clear();
    this.#foreign.clear();
    this.#ordered = [];
    this.#covered = new Set();
  }

  async remove(backup: BackupRecord): Promise<void> {
    await this.dependencies.repository.remove(backup);
    this.forget(backup);
  }

  #sort(): void {
    const last = this.#last;
    const records = [...this.#records.values()];
    this.#covered = coveredIn(records);
    const isLast = (record: BackupRecord): boolean =>
      last !== undefined && (record.id === last.id || isSameStream(record, last));
    const listed = records.filter((record) => !this.#covered.has(record));
    this.#ordered = [
      ...inOrder(
        listed.filter((record) => !isLast(record)),
        this.#lineages,
        this.#running,
      ),
      ...inOrder(listed.filter(isLast)),
    ];
  }
}

function recordOf({ marks: _marks, members: _members, ...record }: Manifest): BackupRecord {
  return record;
}
