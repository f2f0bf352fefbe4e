/**
 * Decides whether the cluster counts as backed up, and computes the backup lag: the age of the oldest write
 * that no restorable backup has.
 *
 * The absence of errors is not enough. It takes a recent view of the cluster with a leader and all
 * acknowledged writes, and a recent listing that shows a complete chain of this cluster's history. Writes
 * carry no time, but an unsaved write came after the last such view whose revision that chain has.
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
  readonly wall: WallClock;
  /** Why no recent listing of the target is known; `undefined` if one is. */
  readonly listingFault: () => string | undefined;
  /** Why the last backup couldn't be written. */
  readonly targetFault: () => string | undefined;
}

type BackupPosition = Pick<BackupRecord, "revision" | "appliedIndex">;

/**
 * An agent that has seen no leader for so many milliseconds must assume that the cluster takes writes without
 * it.
 */
const LEADER_UNSEEN_MS = 10_000;
/** Five hours of views, at one a second. Beyond that they are thinned out. */
const OBSERVATIONS_MAX = 18_000;

/** Tracks the evidence that the cluster is backed up. All times are monotonic. */
export class BackupEvidence {
  #begunAt: number;
  #lastResponseAt = -Infinity;
  #leaderSeenAt = -Infinity;
  /** The revisions seen in up-to-date views, oldest first. At most one of them is already in a backup. */
  #observations: { readonly at: number; readonly revision: number }[] = [];
  /** The history to which the observations belong, and the furthest point to which it was ever restorable. */
  #history: { readonly id: string | undefined; reached: BackupPosition | undefined } | undefined;
  #matchesHistory = false;
  #knowsLeader = false;

  constructor(private readonly dependencies: BackupEvidenceDependencies) {
    this.#begunAt = dependencies.clock.now();
  }

  /** Forgets the cluster, while another agent backs it up. */
  reset(): void {
    this.#begunAt = this.dependencies.clock.now();
    this.#lastResponseAt = -Infinity;
    this.#leaderSeenAt = -Infinity;
    this.#observations = [];
    this.#history = undefined;
    this.#matchesHistory = false;
  }

  /** True if the last view with a leader may be of another history than the one that the catalog follows. */
  get isHistoryMismatch(): boolean {
    return this.#leaderSeenAt > -Infinity && !this.#matchesHistory;
  }

  /**
   * True if a broken chain means that backups were lost: the history was once restorable, or has backups that
   * aren't.
   */
  get hadBackups(): boolean {
    return (
      this.#syncHistory().reached !== undefined ||
      (this.dependencies.catalog.ownHistory?.ownBackups.length ?? 0) > 0
    );
  }

  /**
   * Records a view of the cluster.
   *
   * @param last The newest backup of the cluster's history before the view was taken.
   */
  observe(view: ClusterView, last: BackupRecord | undefined): void {
    const { catalog, clock, listingFault } = this.dependencies;
    const { running, newestRestorable } = catalog;
    const at = clock.now();
    this.#lastResponseAt = at;
    this.#knowsLeader = view.hasLeader;
    if (!view.hasLeader || !view.isCurrent) return;
    this.#leaderSeenAt = at;
    const history = this.#syncHistory();
    if (newestRestorable && !isBefore(newestRestorable, history.reached)) history.reached = newestRestorable;
    this.#matchesHistory =
      running !== undefined && isSameCluster(running.lineage, view.lineage) && !isBefore(view, last);
    if (!this.#matchesHistory || listingFault() !== undefined) return;
    this.#observations.push({ at, revision: view.revision });
    this.#observations.splice(0, Math.max(0, this.#lastSavedIndex()));
    if (this.#observations.length > OBSERVATIONS_MAX)
      this.#observations = this.#observations.filter((_, index) => index % 2 === 0);
  }

  /** Why the cluster doesn't count as backed up, or `undefined` if it does. */
  get unconfirmedReason(): UnconfirmedReason | undefined {
    const { clock, listingFault, targetFault } = this.dependencies;
    const since = clock.now() - LEADER_UNSEEN_MS;
    if (this.#lastResponseAt <= since) return { reason: "no-member", text: "no member answers" };
    if (this.#leaderSeenAt <= since) {
      const text = this.#knowsLeader
        ? "the members that answer lag, or are no quorum"
        : "no member that answers has a leader";
      return { reason: "no-leader", text };
    }
    const fault = listingFault() ?? (this.#isSaved ? undefined : targetFault());
    if (fault !== undefined) return { reason: "target", text: fault };
    const unbounded = this.isLagUnknown
      ? "the last backup is from a member that was cut off, and lacks writes"
      : undefined;
    const text = this.#matchesHistory
      ? (this.chainFault ?? unbounded)
      : "the cluster is not yet known to continue its backups";
    return text === undefined ? undefined : { reason: "chain", text };
  }

  /**
   * True if writes are unsaved that may be of any age, because the date of the last backup says nothing about
   * its state.
   */
  get isLagUnknown(): boolean {
    const { newestRestorable } = this.dependencies.catalog;
    return (
      newestRestorable?.isLeaderless === true && this.#lastSavedIndex() < 0 && this.#observations.length > 0
    );
  }

  /** Says why the own history can't be restored as far as it was backed up; `undefined` if it can. */
  get chainFault(): string | undefined {
    const { ownHistory: own, newestRestorable, problems } = this.dependencies.catalog;
    const ends = [own?.ownBackups.at(-1), this.#syncHistory().reached];
    if (newestRestorable && !ends.some((end) => isBefore(newestRestorable, end))) return undefined;
    const problem = problems.findLast(
      ({ manifest }) => manifest !== undefined && own?.ownBackups.includes(manifest),
    );
    if (problem !== undefined) return problem.error.message;
    return newestRestorable === undefined && this.#syncHistory().reached === undefined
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
    if (this.#leaderSeenAt === -Infinity && now - this.#begunAt < LEADER_UNSEEN_MS) return undefined;
    if (this.unconfirmedReason === undefined && this.#isSaved) return 0;
    const ageMs = wall.wallNow() - (catalog.newestRestorable?.createdAt ?? Infinity);
    const savedAt = this.#observations[this.#lastSavedIndex()]?.at;
    const firstAt = this.#observations[0]?.at ?? this.#begunAt;
    return Math.max(1, Math.round(savedAt === undefined ? Math.max(ageMs, now - firstAt) : now - savedAt));
  }

  get #isSaved(): boolean {
    const last = this.#lastSavedIndex();
    return last >= 0 && last === this.#observations.length - 1;
  }

  /** Returns the index of the last observation whose revision a restore would have, or -1. */
  #lastSavedIndex(): number {
    const saved = this.dependencies.catalog.newestRestorable?.revision ?? 0;
    this.#syncHistory();
    return this.#observations.findLastIndex(({ revision }) => revision <= saved);
  }

  /**
   * Returns the state for the catalog's current history. It starts afresh when the history changes, because
   * revisions of another history say nothing about this one.
   */
  #syncHistory(): { reached: BackupPosition | undefined } {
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
