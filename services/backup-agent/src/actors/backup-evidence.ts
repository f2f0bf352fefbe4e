/**
 * Decides whether the cluster counts as backed up, and computes the backup lag: the age of the oldest write
 * that is in no restorable backup.
 *
 * The absence of errors is not enough. Two pieces of evidence are needed. The first is a recent view of the
 * cluster (a survey of the members' status) that shows a leader and all acknowledged writes. The second is a
 * recent listing of the backup target that shows a complete backup chain for this cluster. Writes carry no
 * timestamp. But any write that is not backed up came after the last view whose revision is in that chain.
 */
import type { BackupCatalog, BackupRecord } from "@quorate/backup";
import type { Clock } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import type { UnconfirmedReason } from "../agent-status";
import type { ClusterView } from "../source/backup-source";
import type { WallClock } from "../wall-clock";

export interface BackupEvidenceDependencies {
  readonly catalog: BackupCatalog;
  readonly clock: Clock;
  /** The wall clock (system time), which may jump. */
  readonly wall: WallClock;
  /**
   * Returns why there is no recent listing of the backup target, or `undefined` if there is such a listing.
   */
  readonly listingFault: () => string | undefined;
  /** Returns why the last backup couldn't be written to the target, or `undefined` if it was written. */
  readonly targetFault: () => string | undefined;
}

type BackupPosition = Pick<BackupRecord, "revision" | "appliedIndex">;

/**
 * If the backup agent has seen no leader for this long, it must assume that the cluster is accepting writes
 * that the agent can't see.
 */
const LEADER_UNSEEN_MS = 10_000;
/**
 * The maximum number of recorded observations of the cluster's revision. This is five hours at one
 * observation per second. Above the limit, the list is thinned out by half.
 */
const OBSERVATIONS_MAX = 18_000;

/** Tracks the evidence that the cluster is backed up. All times are monotonic. */
export class BackupEvidence {
  #trackingStartedAt: number;
  #lastMemberResponseAt = -Infinity;
  #leaderSeenAt = -Infinity;
  /**
   * The cluster's revision over time, oldest first. Only surveys (queries of all members' status) that were
   * up to date are recorded. Of the revisions that are already in a backup, only the newest is kept.
   */
  #observations: { readonly at: number; readonly revision: number }[] = [];
  /**
   * The backup history (the backups of one cluster in the target) to which the observations belong. `reached`
   * is the newest revision and log index that could ever be restored from that history.
   */
  #history: { readonly id: string | undefined; reached: BackupPosition | undefined } | undefined;
  #clusterMatchesBackupHistory = false;
  #lastViewHadLeader = false;

  constructor(private readonly dependencies: BackupEvidenceDependencies) {
    this.#trackingStartedAt = dependencies.clock.now();
  }

  /**
   * Discards all observations of the cluster, for example while another agent is responsible for the backups.
   */
  reset(): void {
    this.#trackingStartedAt = this.dependencies.clock.now();
    this.#lastMemberResponseAt = -Infinity;
    this.#leaderSeenAt = -Infinity;
    this.#observations = [];
    this.#history = undefined;
    this.#clusterMatchesBackupHistory = false;
  }

  /**
   * True if the running cluster may be a different cluster than the one whose backups the catalog lists as
   * its own. Judged by the last survey that saw a leader.
   */
  get isHistoryMismatch(): boolean {
    return this.#leaderSeenAt > -Infinity && !this.#clusterMatchesBackupHistory;
  }

  /**
   * True if this cluster has had backups: it was once restorable, or the target contains backups of it. A
   * broken backup chain then means that backups were lost.
   */
  get hadBackups(): boolean {
    return (
      this.#currentHistoryState().reached !== undefined ||
      (this.dependencies.catalog.ownHistory?.ownBackups.length ?? 0) > 0
    );
  }

  /**
   * Records a view of the cluster, which is the result of a survey of its members.
   *
   * @param lastBackup The newest backup of this cluster from before the survey.
   */
  observe(view: ClusterView, lastBackup: BackupRecord | undefined): void {
    const { catalog, clock, listingFault } = this.dependencies;
    const { runningCluster, newestRestorable } = catalog;
    const observedAt = clock.now();
    this.#lastMemberResponseAt = observedAt;
    this.#lastViewHadLeader = view.hasLeader;
    if (!view.hasLeader || !view.isCurrent) return;
    this.#leaderSeenAt = observedAt;
    const history = this.#currentHistoryState();
    if (newestRestorable && !isBefore(newestRestorable, history.reached)) history.reached = newestRestorable;
    this.#clusterMatchesBackupHistory =
      runningCluster !== undefined &&
      isSameCluster(runningCluster.lineage, view.lineage) &&
      !isBefore(view, lastBackup);
    if (!this.#clusterMatchesBackupHistory || listingFault() !== undefined) return;
    this.#observations.push({ at: observedAt, revision: view.revision });
    this.#observations.splice(0, Math.max(0, this.#lastBackedUpObservationIndex()));
    if (this.#observations.length > OBSERVATIONS_MAX)
      this.#observations = this.#observations.filter((_, index) => index % 2 === 0);
  }

  /** Why the cluster doesn't count as backed up, or `undefined` if it does. */
  get unconfirmedReason(): UnconfirmedReason | undefined {
    const { clock, listingFault, targetFault } = this.dependencies;
    const oldestAcceptableTime = clock.now() - LEADER_UNSEEN_MS;
    if (this.#lastMemberResponseAt <= oldestAcceptableTime)
      return { reason: "no-member", text: "no member answers" };
    if (this.#leaderSeenAt <= oldestAcceptableTime) {
      const text = this.#lastViewHadLeader
        ? "the members that answer lag, or are no quorum"
        : "no member that answers has a leader";
      return { reason: "no-leader", text };
    }
    const fault = listingFault() ?? (this.#isLatestObservationBackedUp ? undefined : targetFault());
    if (fault !== undefined) return { reason: "target", text: fault };
    const unknownLagReason = this.isLagUnknown
      ? "the last backup is from a member that was cut off, and lacks writes"
      : undefined;
    const chainProblem = this.#clusterMatchesBackupHistory
      ? (this.chainFault ?? unknownLagReason)
      : "the cluster is not yet known to continue its backups";
    return chainProblem === undefined ? undefined : { reason: "chain", text: chainProblem };
  }

  /**
   * True if some writes are not backed up and their age is unknown. This happens if the last backup came from
   * a member without a leader, because the date of such a backup doesn't show how current its data are.
   */
  get isLagUnknown(): boolean {
    const { newestRestorable } = this.dependencies.catalog;
    return (
      newestRestorable?.isLeaderless === true &&
      this.#lastBackedUpObservationIndex() < 0 &&
      this.#observations.length > 0
    );
  }

  /**
   * Why this cluster's backups can't be restored up to the newest state that was backed up, or `undefined` if
   * they can.
   */
  get chainFault(): string | undefined {
    const { ownHistory, newestRestorable, problems } = this.dependencies.catalog;
    const backedUpPositions = [ownHistory?.ownBackups.at(-1), this.#currentHistoryState().reached];
    if (newestRestorable && !backedUpPositions.some((position) => isBefore(newestRestorable, position)))
      return undefined;
    const problem = problems.findLast(
      ({ manifest }) => manifest !== undefined && ownHistory?.ownBackups.includes(manifest),
    );
    if (problem !== undefined) return problem.error.message;
    return newestRestorable === undefined && this.#currentHistoryState().reached === undefined
      ? "there is no complete backup of this cluster yet"
      : "a backup that the newest state needs is missing from the target, or can't be read";
  }

  /**
   * The backup lag in milliseconds. `undefined` in the first seconds, before a member with a leader has
   * responded.
   */
  get lagMs(): number | undefined {
    const { catalog, clock, wall } = this.dependencies;
    const now = clock.now();
    if (this.#leaderSeenAt === -Infinity && now - this.#trackingStartedAt < LEADER_UNSEEN_MS)
      return undefined;
    if (this.unconfirmedReason === undefined && this.#isLatestObservationBackedUp) return 0;
    const lastBackupAgeMs = wall.wallNow() - (catalog.newestRestorable?.createdAt ?? Infinity);
    const lastBackedUpObservationAt = this.#observations[this.#lastBackedUpObservationIndex()]?.at;
    const firstObservationAt = this.#observations[0]?.at ?? this.#trackingStartedAt;
    return Math.max(
      1,
      Math.round(
        lastBackedUpObservationAt === undefined
          ? Math.max(lastBackupAgeMs, now - firstObservationAt)
          : now - lastBackedUpObservationAt,
      ),
    );
  }

  get #isLatestObservationBackedUp(): boolean {
    const backedUpObservationIndex = this.#lastBackedUpObservationIndex();
    return backedUpObservationIndex >= 0 && backedUpObservationIndex === this.#observations.length - 1;
  }

  /**
   * Returns the index of the last observation whose revision is contained in a restorable backup, or -1 if
   * there is none.
   */
  #lastBackedUpObservationIndex(): number {
    const restorableRevision = this.dependencies.catalog.newestRestorable?.revision ?? 0;
    this.#currentHistoryState();
    return this.#observations.findLastIndex(({ revision }) => revision <= restorableRevision);
  }

  /**
   * Returns the tracking state for the catalog's current backup history (the backups of one cluster). The
   * state is reset when the catalog switches to another history, because the revisions of different histories
   * are not comparable.
   */
  #currentHistoryState(): { reached: BackupPosition | undefined } {
    const id = this.dependencies.catalog.ownHistory?.id;
    if (this.#history !== undefined && this.#history.id === id) return this.#history;
    this.#observations = [];
    this.#history = { id, reached: undefined };
    return this.#history;
  }
}

function isBefore(position: BackupPosition, other: BackupPosition | undefined): boolean {
  return (
    other !== undefined && (position.revision < other.revision || position.appliedIndex < other.appliedIndex)
  );
}
