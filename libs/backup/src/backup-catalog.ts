import type { Lineage } from "@quorate/lifecycle";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { inOrder } from "./backup-order";
import type { BackupRecord, Manifest } from "./manifest";

/**
 * The manifests of all backups in a repository. A backup never changes, so each manifest is read once. One more backup costs the
 * same with a thousand others as with none.
 */
export class BackupCatalog {
  readonly #records = new Map<string, BackupRecord>();
  #ordered: readonly BackupRecord[] = [];
  /** The last backup that this process made. It is the newest, whatever its time is, until another process makes one. */
  #last: BackupRecord | undefined;
  #running: Lineage | undefined;
  #lineages: readonly Lineage[] = [];
  #isLoaded = false;

  constructor(private readonly dependencies: { readonly repository: BackupRepository }) {}

  /** True once the store was read. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Oldest first. Without the backups of clusters that have replaced the running one: see {@link inOrder}. */
  get backups(): readonly BackupRecord[] {
    return this.#ordered;
  }

  /**
   * Finds backups that others have added or removed.
   *
   * @returns The backups that can't be used.
   * @throws {BlobStoreError}
   */
  async refresh(): Promise<readonly RepositoryProblem[]> {
    const { repository } = this.dependencies;
    const ids = new Set(await repository.ids());
    const { manifests, problems } = await repository.load([...ids].filter((id) => !this.#records.has(id)));
    const known = [...this.#records.values()].filter(({ id }) => ids.has(id));
    this.#lineages = await repository.lineagesOf([...known, ...manifests]);
    for (const id of this.#records.keys()) if (!ids.has(id)) this.#records.delete(id);
    for (const manifest of manifests) this.#records.set(manifest.id, recordOf(manifest));
    if (manifests.length > 0) this.#last = undefined;
    this.#isLoaded = true;
    this.#sort();
    return problems;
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

  /** Makes the next `refresh` read the backup again. */
  forget({ id }: BackupRecord): void {
    this.#records.delete(id);
    this.#ordered = this.#ordered.filter((backup) => backup.id !== id);
  }

  /** Makes the next `refresh` read all backups again, also those that `backups` leaves out. */
  forgetAll(): void {
    this.#records.clear();
    this.#ordered = [];
  }

  async remove(backup: BackupRecord): Promise<void> {
    await this.dependencies.repository.remove(backup);
    this.forget(backup);
  }

  #sort(): void {
    const last = this.#records.get(this.#last?.id ?? "");
    const others = [...this.#records.values()].filter((record) => record !== last);
    this.#ordered = [
      ...inOrder(others, this.#lineages, this.#running),
      ...(last === undefined ? [] : [last]),
    ];
  }
}

function recordOf({ marks: _marks, members: _members, ...record }: Manifest): BackupRecord {
  return record;
}
