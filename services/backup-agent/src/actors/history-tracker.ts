/**
 * Finds out which backup history (sequence of backups) the running cluster continues, and begins a new branch
 * of that history if the cluster was rolled back. See `histories.ts` in libs/backup.
 *
 * A cluster that starts from an old copy of its data has the same identity, and reuses terms, log indexes and
 * revisions. While the cluster is behind its backups, the rollback is obvious. Once the cluster has passed
 * its backups, two things can reveal the rollback: the members' lists of their process starts (see
 * `continuity.ts` in libs/backup), and the cluster's events, because each backup has a hash of the events of
 * its last revision. If neither proves continuity, a new branch begins too, because otherwise retention could
 * remove the abandoned backups.
 */
import {
  branchesOf,
  FIRST_BRANCH,
  hasKeptEntries,
  type BackupCatalog,
  type BackupRecord,
  type Branch,
  type History,
  type ObservedState,
} from "@quorate/backup";
import { maxOf, pause, type Clock } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import type { Logger } from "@quorate/telemetry";
import type { ClusterView } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";
import type { RevisionTimestamps } from "./revision-timestamps";
import { hasLostWrites } from "./stream-rules";
import type { TargetGuard } from "./target-guard";

export interface HistoryTrackerDependencies {
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly guard: TargetGuard;
  readonly timestamps?: RevisionTimestamps;
}

type HistoryBranches = readonly History<BackupRecord>[];

/**
 * How long to wait before concluding that the cluster was rolled back. A partitioned leader also lacks recent
 * writes, but steps down within this many milliseconds.
 */
const LEADER_STEP_DOWN_MS = 10_000;
/**
 * The maximum number of fork points that a branch of the backup history records. A fork point is where the
 * branch diverged from an earlier branch. Backups that are shared with still older branches are kept until an
 * operator removes them.
 */
const FORK_POINTS_MAX = 16;

export class HistoryTracker {
  #pendingTrackCall: Promise<unknown> = Promise.resolve();
  /**
   * Identifies the last comparison that found a backup's events to match the cluster's. It consists of the
   * backup id, the cluster's revision and the effect hash. While these stay the same, the comparison isn't
   * repeated.
   */
  #lastComparisonKey = "";
  /**
   * The last backup that the cluster was proven to continue, with the members' latest process starts at the
   * time of that proof. Later rollback checks try these starts before those stored in the backup, because the
   * members that the backup lists may have been replaced since.
   */
  #lastProvenBackup: (ObservedState & Pick<BackupRecord, "id">) | undefined;

  constructor(private readonly dependencies: HistoryTrackerDependencies) {}

  /**
   * Queries the members' status, and tells the backup catalog which branch of the backup history the cluster
   * continues. The catalog must already be loaded.
   *
   * @throws {SourceError}
   * @throws {BlobStoreError}
   */
  track(): Promise<ClusterView> {
    const trackResult = this.#pendingTrackCall.then(() => this.#track());
    this.#pendingTrackCall = trackResult.catch(() => undefined);
    return trackResult;
  }

  async #track(): Promise<ClusterView> {
    const { catalog, clock } = this.dependencies;
    const firstSurvey = await this.#survey();
    const { runningCluster } = catalog;
    const isBranchOfRunningCluster = ({ lineage, branch }: History<BackupRecord>): boolean =>
      runningCluster?.branch.rollbacks === branch.rollbacks && isSameCluster(runningCluster.lineage, lineage);
    const currentHistory =
      firstSurvey.branches.findLast(isBranchOfRunningCluster) ?? firstSurvey.branches.at(-1);
    if ((await this.#clusterBelongsTo(currentHistory, firstSurvey.view)) === true)
      return this.#selectBranch(firstSurvey.view, currentHistory?.branch);

    if (firstSurvey.view.statuses.length < firstSurvey.view.members.length)
      await pause(LEADER_STEP_DOWN_MS, clock);
    // Reloads the catalog, because another agent may already have begun a new branch of the backup history.
    await catalog.refresh();
    const { view, branches } = await this.#survey();
    let continuesHistory: boolean | undefined;
    for (const history of new Set([
      branches.findLast(isBranchOfRunningCluster) ?? branches.at(-1),
      branches.at(-1),
    ])) {
      continuesHistory = await this.#clusterBelongsTo(history, view);
      if (continuesHistory === true) return this.#selectBranch(view, history?.branch);
    }
    const reason =
      continuesHistory === false
        ? "the cluster was rolled back to an earlier copy of its data"
        : "nothing proves that the cluster continues its last backup";
    return this.#selectBranch(view, await this.#createBranch(branches, view, reason));
  }

  /**
   * Queries the members' status, and returns it with the branches of the backup history as they were before
   * the query. A backup that is written during the query would make the cluster seem older than its backups.
   */
  async #survey(): Promise<{ readonly view: ClusterView; readonly branches: HistoryBranches }> {
    const { catalog, source, guard, timestamps } = this.dependencies;
    const histories = catalog.historiesIncludingOtherKeys;
    const view = await source.survey();
    guard.check(view);
    timestamps?.clearIfDiverged(view);
    return { view, branches: branchesOf(histories, view.lineage) };
  }

  #selectBranch(view: ClusterView, branch = FIRST_BRANCH): ClusterView {
    this.dependencies.catalog.setRunningCluster({ lineage: view.lineage, branch });
    return view;
  }

  /**
   * Returns whether the cluster's next backups belong to this backup history, or `undefined` if there is no
   * proof either way.
   */
  async #clusterBelongsTo(
    history: History<BackupRecord> | undefined,
    view: ClusterView,
  ): Promise<boolean | undefined> {
    const lastBackup = history?.backups.at(-1);
    if (lastBackup === undefined) return true;
    // If the last backup in this history comes from another cluster, then the running cluster was restored or
    // recovered from that cluster. The running cluster has no backups of its own yet, so no rollback can be
    // detected.
    if (
      !isSameCluster(
        { clusterId: lastBackup.clusterId, mark: (lastBackup.lineage ?? lastBackup.label)?.mark },
        view.lineage,
      )
    )
      return true;
    if (hasLostWrites(lastBackup, view)) return false;
    // If the members lag behind the last backup, nothing can be compared. That is safe, because no backup is
    // made from lagging members.
    if (view.appliedIndex < lastBackup.appliedIndex) return true;
    return await this.#clusterContinuesBackup(lastBackup, view);
  }

  async #clusterContinuesBackup(backup: BackupRecord, view: ClusterView): Promise<boolean | undefined> {
    const { id, appliedIndex } = backup;
    const hasBackedUpEntries = this.#clusterHasEntriesOf(backup, view);
    if (hasBackedUpEntries === false) return false;
    const comparisonKey = `${id} ${view.revision} ${view.effectHash}`;
    const hasBackedUpEvents =
      comparisonKey === this.#lastComparisonKey || (await this.dependencies.source.continues(view, backup));
    if (hasBackedUpEvents === true) this.#lastComparisonKey = comparisonKey;
    const doesContinueBackup = hasBackedUpEvents ?? hasBackedUpEntries;
    if (doesContinueBackup === true) this.#lastProvenBackup = { id, appliedIndex, starts: view.starts };
    return doesContinueBackup;
  }

  #clusterHasEntriesOf(backup: BackupRecord, { startLists }: ClusterView): boolean | undefined {
    const resultFromLastProof =
      this.#lastProvenBackup?.id === backup.id
        ? hasKeptEntries(this.#lastProvenBackup, startLists)
        : undefined;
    return resultFromLastProof ?? hasKeptEntries(backup, startLists);
  }

  async #createBranch(branches: HistoryBranches, view: ClusterView, reason: string): Promise<Branch> {
    let forkPoints: Branch["forks"] = [];
    for (const { ownBackups, branch } of branches) {
      const lastSharedBackup = await this.#findLastSharedBackup(ownBackups, view);
      if (lastSharedBackup === undefined || lastSharedBackup.appliedIndex < (forkPoints[0]?.index ?? 0))
        continue;
      const forkPoint = {
        rollbacks: branch.rollbacks,
        index: lastSharedBackup.appliedIndex,
        revision: lastSharedBackup.revision,
      };
      forkPoints = [forkPoint, ...branch.forks].slice(0, FORK_POINTS_MAX);
    }
    this.dependencies.logger.warn(
      `${reason}, so its backups begin a new history. The abandoned backups stay until \`quorate backup prune\` removes them`,
      {
        revision: view.revision,
        abandoned: branches.at(-1)!.id,
        sharedUpToRevision: forkPoints[0]?.revision,
      },
    );
    this.dependencies.timestamps?.clear();
    return { rollbacks: branches.at(-1)!.branch.rollbacks + 1, since: Infinity, forks: forkPoints };
  }

  /**
   * Finds the last backup whose writes the cluster still has. A binary search works, because a cluster that
   * has the writes of one backup also has the writes of all earlier backups.
   */
  async #findLastSharedBackup(
    backups: readonly BackupRecord[],
    view: ClusterView,
  ): Promise<BackupRecord | undefined> {
    const highestCompactRevision = maxOf(view.statuses.map(({ compactRevision }) => compactRevision));
    const candidates = backups.filter((backup) => {
      const { revision, appliedIndex, endDigest } = backup;
      if (revision > view.revision || appliedIndex > view.appliedIndex) return false;
      return (
        this.#clusterHasEntriesOf(backup, view) ??
        (endDigest !== undefined && highestCompactRevision <= revision)
      );
    });
    let lastSharedIndex = -1;
    let firstAbandonedIndex = candidates.length;
    while (firstAbandonedIndex - lastSharedIndex > 1) {
      const middle = Math.floor((lastSharedIndex + firstAbandonedIndex) / 2);
      if ((await this.#clusterContinuesBackup(candidates[middle]!, view)) === true) lastSharedIndex = middle;
      else firstAbandonedIndex = middle;
    }
    return candidates[lastSharedIndex];
  }
}
