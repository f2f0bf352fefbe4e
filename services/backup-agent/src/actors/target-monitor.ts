import {
  branchesOf,
  lastBackupTime,
  type BackupCatalog,
  type BackupRecord,
  type History,
} from "@quorate/backup";
import { messageOf, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { AgentMetrics } from "../agent-metrics";
import { SourceError } from "../source/backup-source";
import type { BackupHealth } from "./backup-health";
import type { HistoryTracker } from "./history-tracker";
import type { SegmentMerger } from "./segment-merger";
import type { TargetGuard } from "./target-guard";

export interface TargetMonitorDependencies {
  readonly catalog: BackupCatalog;
  /** Finds out which of the target's backups the running cluster continues. */
  readonly tracker: HistoryTracker;
  /** Refuses a backup target whose earlier backups have vanished. */
  readonly guard: TargetGuard;
  readonly merger: SegmentMerger;
  readonly health: BackupHealth;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: () => AgentMetrics;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
}

/**
 * The time between two listings of the backup target, in milliseconds. The manual promises how soon lost
 * backups are noticed, and that promise depends on this value and on `LISTING_STALE_MS`.
 */
const LISTING_INTERVAL_MS = 60_000;
/** A listing that is older than this no longer counts as evidence that the backups exist. */
const LISTING_STALE_MS = 2 * LISTING_INTERVAL_MS;
/**
 * The shorter time between listings that applies while the listing fails, or while the cluster doesn't match
 * its backups.
 */
const URGENT_LISTING_INTERVAL_MS = 5000;
/**
 * The time between listings on a standby agent that has already seen backups in its target. The agent repeats
 * the listing only so that new members learn about the target.
 */
const STANDBY_LISTING_INTERVAL_MS = 60 * LISTING_INTERVAL_MS;
/** How often backups that couldn't be read are tried again. */
const RETRY_UNREADABLE_MS = 60 * LISTING_INTERVAL_MS;

/**
 * Lists the backup target each minute, and compares the backups with the cluster. Other programs, operators
 * and accidents may change the backups or the cluster at any time.
 */
export class TargetMonitor {
  #runningCheck: Promise<void> | undefined;
  #lastCheckStartedAt = -Infinity;
  #lastListedAt: number | undefined;
  #unreadableRetriedAt: number;
  #nextStandbyCheckAt = -Infinity;
  #listingFailure: { readonly reason: string; readonly reportedAt: number } | undefined;
  /** The ids of other clusters' backup histories about which a warning has been logged. */
  readonly #loggedForeignIds = new Set<string>();
  /**
   * The ids of other clusters' backup histories that have already caused this cluster to make an extra
   * backup. Each history causes only one: see `takeNewerForeignCluster`.
   */
  readonly #handledForeignIds = new Set<string>();

  constructor(private readonly dependencies: TargetMonitorDependencies) {
    this.#unreadableRetriedAt = dependencies.clock.now();
  }

  /** The check of the backup target that is running, if any. */
  get work(): Promise<void> | undefined {
    return this.#runningCheck;
  }

  /**
   * Why there is no recent successful listing of the backup target, or `undefined` if there is such a
   * listing.
   */
  get fault(): string | undefined {
    const reason = this.dependencies.guard.loss ?? this.#listingFailure?.reason;
    if (reason !== undefined) return reason;
    if (this.#lastListedAt === undefined) return "the target was not listed yet";
    const ageMs = this.dependencies.clock.now() - this.#lastListedAt;
    return ageMs < LISTING_STALE_MS
      ? undefined
      : `the target was not listed for ${Math.floor(ageMs / 1000)} s`;
  }

  /** The backup histories in the target that belong to other clusters, which may still be running. */
  get foreign(): readonly History<BackupRecord>[] {
    const { historiesIncludingOtherKeys: allHistories, runningCluster } = this.dependencies.catalog;
    if (runningCluster === undefined) return [];
    const ownHistory = branchesOf(allHistories, runningCluster.lineage).findLast(
      ({ branch }) => branch.rollbacks === runningCluster.branch.rollbacks,
    );
    return allHistories.filter((history) => history !== ownHistory && !history.isReplaced);
  }

  /**
   * Returns true once for each other cluster whose backups in the target began after this cluster's last
   * backup. This cluster must then make a new backup even if it is idle. Otherwise this cluster looks dead,
   * and a restore would assume that the other cluster has replaced it.
   */
  takeNewerForeignCluster(): boolean {
    const { ownHistory } = this.dependencies.catalog;
    const newerForeignHistories = this.foreign.filter(
      ({ id, branch }) => !this.#handledForeignIds.has(id) && branch.since >= lastBackupTime(ownHistory!),
    );
    for (const { id } of newerForeignHistories) this.#handledForeignIds.add(id);
    return newerForeignHistories.length > 0;
  }

  /**
   * Starts a check of the backup target if one is due. With `isUrgent`, the shorter interval between checks
   * applies.
   */
  tick(isUrgent: boolean): void {
    const { clock, signal } = this.dependencies;
    const waitMs =
      isUrgent || this.#listingFailure !== undefined ? URGENT_LISTING_INTERVAL_MS : LISTING_INTERVAL_MS;
    if (this.#runningCheck !== undefined || signal.aborted || clock.now() - this.#lastCheckStartedAt < waitMs)
      return;
    this.#runningCheck = this.#checkTarget().finally(() => (this.#runningCheck = undefined));
  }

  /**
   * Called while another agent is responsible for the backups. This agent's knowledge of the target would go
   * stale, so it is dropped.
   */
  standBy(): void {
    const { catalog, clock } = this.dependencies;
    this.#lastListedAt = this.#listingFailure = undefined;
    if (catalog.runningCluster !== undefined) catalog.setRunningCluster(undefined);
    if (clock.now() >= this.#nextStandbyCheckAt) void this.#checkTargetAsStandby();
  }

  async #checkTargetAsStandby(): Promise<void> {
    const { guard, clock } = this.dependencies;
    this.#nextStandbyCheckAt = Infinity;
    // Errors are ignored: the active agent reports problems of the target and of the members.
    const isTargetRegistered = await guard.registerStandbyTarget().catch(() => false);
    this.#nextStandbyCheckAt =
      clock.now() + (isTargetRegistered ? STANDBY_LISTING_INTERVAL_MS : URGENT_LISTING_INTERVAL_MS);
  }

  /**
   * Lists the backup target. If a member responds, also determines which backup history the cluster
   * continues.
   *
   * @throws {BlobStoreError}
   */
  async listAndTrack(): Promise<void> {
    const { tracker, clock, logger } = this.dependencies;
    this.#lastCheckStartedAt = clock.now();
    await this.list();
    await tracker.track().catch((error: unknown) => {
      if (!(error instanceof SourceError)) throw error;
      logger.debug("the cluster could not be compared with its backups", { reason: error.message });
    });
    const foreignHistoryIds = this.foreign.map(({ id }) => id);
    if (foreignHistoryIds.some((id) => !this.#loggedForeignIds.has(id)))
      logger.warn(
        "the target has backups of another cluster of this name, which this agent leaves alone. If a member has started on an emptied disk, they may be the ones to restore: see `quorate backup list`",
        { own: this.dependencies.catalog.ownHistory?.id, foreign: foreignHistoryIds },
      );
    for (const id of foreignHistoryIds) this.#loggedForeignIds.add(id);
  }

  /** @throws {BlobStoreError} */
  async list(): Promise<void> {
    const { catalog, guard, health, clock, logger } = this.dependencies;
    const now = clock.now();
    const shouldRetryUnreadable = now - this.#unreadableRetriedAt >= RETRY_UNREADABLE_MS;
    if (shouldRetryUnreadable) this.#unreadableRetriedAt = now;
    const problems = await catalog.refresh(shouldRetryUnreadable).catch((error: unknown) => {
      this.#listingFailure = {
        reason: messageOf(error),
        reportedAt: this.#listingFailure?.reportedAt ?? -Infinity,
      };
      throw error;
    });
    guard.check();
    for (const { id, error } of problems)
      logger.error("backup cannot be used", { id, reason: error.message });
    // A successful listing clears the target's fault only if the previous listing had failed. A fault from a
    // failed write stays, because the target may still refuse writes.
    if (this.#listingFailure !== undefined) health.targetFault = undefined;
    this.#lastListedAt = clock.now();
    this.#listingFailure = undefined;
  }

  async #checkTarget(): Promise<void> {
    const { health, merger, clock, metrics, signal } = this.dependencies;
    try {
      await this.listAndTrack();
      merger.startRoundIfDue();
    } catch (error) {
      if (
        signal.aborted ||
        clock.now() - (this.#listingFailure?.reportedAt ?? -Infinity) < LISTING_INTERVAL_MS
      )
        return;
      this.#listingFailure = { reason: messageOf(error), reportedAt: clock.now() };
      metrics().runs.failed.value += 1;
      health.fail("the backups cannot be listed", error);
    }
  }
}
