/**
 * Refuses to use a backup target whose backups have vanished, until the backups are back or an operator
 * passes `--begin-anew`.
 *
 * The mount point of an unmounted network share is an empty directory. An agent that started over there would
 * report that everything is backed up, although the backups are on the local disk whose loss they should
 * cover. To detect this, the members remember which full backups each target has had: see `known-targets.ts`
 * in libs/backup.
 */
import { isDeepStrictEqual } from "node:util";
import {
  BlobStoreError,
  fullBackupIdsToRemember,
  hasLostBackups,
  isRemoteTarget,
  isSameTarget,
  type BackupCatalog,
  type BackupRepository,
  type BlobStore,
  type TargetAccess,
} from "@quorate/backup";
import type { ClusterView } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";

export interface TargetGuardDependencies {
  readonly store: Pick<BlobStore, "location">;
  readonly repository: BackupRepository;
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
}

const LOST_BACKUPS_MESSAGE =
  "the backups that it has had are gone. If it is on a share, mount that. If they are lost for good, run `quorate backup now` with `--begin-anew`";

export class TargetGuard {
  /** The error message if the target's backups have vanished, or `undefined` if no such loss is known. */
  loss: string | undefined;
  /**
   * The ids of the full backups that this process last saw in the target. Set only after the listing was
   * checked against the backups that the members remember.
   */
  #knownFullIds: readonly string[] | undefined;
  /**
   * The number of permits from `permitLoss` that are still held. While it is above 0, lost backups are
   * tolerated.
   */
  #lossPermitCount = 0;

  constructor(
    private readonly access: TargetAccess,
    private readonly dependencies: TargetGuardDependencies,
  ) {}

  /** Tolerates the loss of the target's backups until the returned object is disposed of. */
  permitLoss(): Disposable {
    this.#lossPermitCount += 1;
    return { [Symbol.dispose]: () => void (this.#lossPermitCount -= 1) };
  }

  /**
   * Checks that the target still has the full backups that it is known to have had.
   *
   * @param view The cluster's status, with the backups that the members remember. Without `view`, only the
   *   backups that this process has seen are checked.
   * @throws {BlobStoreError} The target has lost its backups.
   */
  check(view?: ClusterView): void {
    if (view === undefined && this.#knownFullIds === undefined) return;
    const { catalog, store } = this.dependencies;
    const listedBackupIds = this.#listBackupIds();
    const areBackupsLost = this.#areBackupsLost(listedBackupIds, view);
    if (areBackupsLost && this.#lossPermitCount === 0) {
      const error = new BlobStoreError(store.location, LOST_BACKUPS_MESSAGE);
      this.loss = error.message;
      catalog.setRunningCluster(undefined);
      throw error;
    }
    this.loss = undefined;
    if (!areBackupsLost) void this.#rememberFullBackups(listedBackupIds, view);
  }

  /**
   * Checks that a target directory still has its last full backup. Call this before a write that doesn't
   * follow a listing: a network share may have been unmounted since the last listing, and the write would
   * recreate the directory locally. An S3 bucket is not checked, because the extra request isn't worth its
   * cost.
   *
   * @throws {BlobStoreError}
   */
  async checkMounted(): Promise<void> {
    const { catalog, repository } = this.dependencies;
    if (isRemoteTarget(this.access.target)) return;
    const lastFullBackup = catalog.backups.findLast(({ kind }) => kind === "full");
    if (lastFullBackup === undefined || (await repository.has(lastFullBackup))) return;
    await catalog.refresh();
    this.check();
  }

  /**
   * Makes the members remember the target's full backups, so that a later loss of these backups is detected.
   * Called after a backup is stored and before it is reported.
   */
  rememberAfterBackup(view: ClusterView): Promise<void> {
    return this.#rememberFullBackups(this.#listBackupIds(), view);
  }

  /**
   * Makes the members remember the backup target of a standby agent, so that a later loss of its backups is
   * detected. A standby agent loads no catalog, so the directory is listed here. The directory is registered
   * only if it contains backups, which shows that it is a network share. An empty directory may be local to
   * this machine, and may rightly still be empty when the agent becomes active.
   *
   * @returns False if the directory has no full backups yet, so the caller should try again soon.
   * @throws {BlobStoreError}
   * @throws {SourceError}
   */
  async registerStandbyTarget(): Promise<boolean> {
    const { repository, source } = this.dependencies;
    if (isRemoteTarget(this.access.target)) return true;
    const wantsTimestamps = (): boolean => false;
    // Treats every backup as already loaded, so that no manifest is read.
    const isAlreadyLoaded = (): boolean => true;
    const { listing } = await repository.loadAll(wantsTimestamps, isAlreadyLoaded);
    const ids = [...listing.keys()];
    if (fullBackupIdsToRemember(ids).length === 0) return false;
    const view = await source.survey();
    if (!this.#areBackupsLost(ids, view)) await this.#rememberFullBackups(ids, view);
    return true;
  }

  #areBackupsLost(listedBackupIds: readonly string[], view: ClusterView | undefined): boolean {
    if (this.#knownFullIds !== undefined) return hasLostBackups(this.#knownFullIds, listedBackupIds);
    return [...(view?.knownTargets.values() ?? [])]
      .flat()
      .some(
        (knownTarget) =>
          isSameTarget(knownTarget, this.access) && hasLostBackups(knownTarget.fulls, listedBackupIds),
      );
  }

  async #rememberFullBackups(
    listedBackupIds: readonly string[],
    view: ClusterView | undefined,
  ): Promise<void> {
    const fullBackupIds = fullBackupIdsToRemember(listedBackupIds);
    if (fullBackupIds.length === 0) return;
    this.#knownFullIds = fullBackupIds;
    const { agent, host, target } = this.access;
    const isUpToDate = (remembered: { readonly fulls: readonly string[] } & TargetAccess): boolean =>
      isDeepStrictEqual(
        [remembered.agent, remembered.host, remembered.target, remembered.fulls],
        [agent, host, target, fullBackupIds],
      );
    const membersWithOutdatedRecord = [...(view?.knownTargets ?? [])].filter(
      ([, knownTargets]) => !knownTargets.some(isUpToDate),
    );
    await this.dependencies.source.remember(
      membersWithOutdatedRecord.map(([member]) => member),
      { ...this.access, fulls: fullBackupIds },
    );
  }

  /**
   * Returns the ids of all backups in the target. Unreadable backups and backups with another encryption key
   * are included, because they also prove that this is the known target.
   */
  #listBackupIds(): string[] {
    const { histories, problems } = this.dependencies.catalog;
    return [
      ...new Set([...histories.flatMap(({ ownBackups }) => ownBackups), ...problems].map(({ id }) => id)),
    ];
  }
}
