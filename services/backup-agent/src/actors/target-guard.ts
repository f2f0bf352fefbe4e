/**
 * Refuses a target that has lost its backups, until they are back or an operator gives `--begin-anew`.
 *
 * The mount point of a share that is not mounted is an empty directory. An agent that started over there
 * would report that all is backed up, on the very disk whose loss the backups are for. So the members
 * remember what each target has had: see `known-targets.ts` of libs/backup.
 */
import { isDeepStrictEqual } from "node:util";
import {
  BlobStoreError,
  fullsToRemember,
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
  /** Says that the target has lost its backups; `undefined` if that is not known. */
  loss: string | undefined;
  /**
   * The full backups that this process has last seen, after it has compared them with what the members
   * remember.
   */
  #knownFullIds: readonly string[] | undefined;
  #permits = 0;

  constructor(
    private readonly access: TargetAccess,
    private readonly dependencies: TargetGuardDependencies,
  ) {}

  /** A loss is no error until the result is disposed of. */
  permitLoss(): Disposable {
    this.#permits += 1;
    return { [Symbol.dispose]: () => void (this.#permits -= 1) };
  }

  /**
   * Compares the catalog with what is known of the target.
   *
   * @param view Without it, only what this process has seen counts.
   * @throws {BlobStoreError} The target has lost its backups.
   */
  check(view?: ClusterView): void {
    if (view === undefined && this.#knownFullIds === undefined) return;
    const { catalog, store } = this.dependencies;
    const ids = this.#listedIds();
    const isLost = this.#isLost(ids, view);
    if (isLost && this.#permits === 0) {
      const error = new BlobStoreError(store.location, LOST_BACKUPS_MESSAGE);
      this.loss = error.message;
      catalog.setRunningCluster(undefined);
      throw error;
    }
    this.loss = undefined;
    if (!isLost) void this.#remember(ids, view);
  }

  /**
   * Checks that the target is still there, before a write that no listing precedes. A share may have been
   * unmounted since the last listing, and the write would create the directory again. For a bucket, the
   * request would cost more than it saves.
   *
   * @throws {BlobStoreError}
   */
  async checkMounted(): Promise<void> {
    const { catalog, repository } = this.dependencies;
    if (isRemoteTarget(this.access.target)) return;
    const full = catalog.backups.findLast(({ kind }) => kind === "full");
    if (full === undefined || (await repository.has(full))) return;
    await catalog.refresh();
    this.check();
  }

  /** Called after a backup, before it is reported. From then on, its loss is noticed. */
  rememberAfterBackup(view: ClusterView): Promise<void> {
    return this.#remember(this.#listedIds(), view);
  }

  /**
   * Lets the members remember the target of a standby agent, which has no catalog. A directory is known to be
   * a share only if the agent has seen backups in it. Otherwise it may be local to the machine, and empty
   * when the agent becomes active.
   *
   * @returns True if there is nothing more to find out.
   * @throws {BlobStoreError}
   * @throws {SourceError}
   */
  async registerStandbyTarget(): Promise<boolean> {
    const { repository, source } = this.dependencies;
    if (isRemoteTarget(this.access.target)) return true;
    const wantsTimestamps = (): boolean => false;
    const isKnown = (): boolean => true; // so no manifest is read
    const { listing } = await repository.loadAll(wantsTimestamps, isKnown);
    const ids = [...listing.keys()];
    if (fullsToRemember(ids).length === 0) return false;
    const view = await source.survey();
    if (!this.#isLost(ids, view)) await this.#remember(ids, view);
    return true;
  }

  #isLost(ids: readonly string[], view: ClusterView | undefined): boolean {
    if (this.#knownFullIds !== undefined) return hasLostBackups(this.#knownFullIds, ids);
    return [...(view?.knownTargets.values() ?? [])]
      .flat()
      .some((known) => isSameTarget(known, this.access) && hasLostBackups(known.fulls, ids));
  }

  async #remember(ids: readonly string[], view: ClusterView | undefined): Promise<void> {
    const fulls = fullsToRemember(ids);
    if (fulls.length === 0) return;
    this.#knownFullIds = fulls;
    const { agent, host, target } = this.access;
    const isUpToDate = (remembered: { readonly fulls: readonly string[] } & TargetAccess): boolean =>
      isDeepStrictEqual(
        [remembered.agent, remembered.host, remembered.target, remembered.fulls],
        [agent, host, target, fulls],
      );
    const members = [...(view?.knownTargets ?? [])].filter(([, known]) => !known.some(isUpToDate));
    await this.dependencies.source.remember(
      members.map(([member]) => member),
      { ...this.access, fulls },
    );
  }

  /** Backups that can't be read, or have another key, show just as well that this is the known target. */
  #listedIds(): string[] {
    const { histories, problems } = this.dependencies.catalog;
    return [
      ...new Set([...histories.flatMap(({ ownBackups: made }) => made), ...problems].map(({ id }) => id)),
    ];
  }
}
