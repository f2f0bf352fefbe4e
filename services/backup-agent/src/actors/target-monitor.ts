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
  readonly tracker: HistoryTracker;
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
 * The time between two listings, in milliseconds. The manual states how soon a loss is noticed, which follows
 * from this and `LISTING_STALE_MS`.
 */
const ROUND_MS = 60_000;
const LISTING_STALE_MS = 2 * ROUND_MS;
/** The time between rounds while the listing fails, or the cluster doesn't fit its backups. */
const URGENT_ROUND_MS = 5000;
/**
 * The interval for a standby agent that has seen backups. It checks again only for the sake of new members.
 */
const STANDBY_ROUND_MS = 60 * ROUND_MS;
const RETRY_UNREADABLE_MS = 60 * ROUND_MS;

/**
 * Lists the target each minute, and compares it with the cluster. Other programs, operators and accidents may
 * change either.
 */
export class TargetMonitor {
  #work: Promise<void> | undefined;
  #roundAt = -Infinity;
  #listedAt: number | undefined;
  #retriedAt: number;
  #standbyRoundAt = -Infinity;
  #failure: { readonly reason: string; readonly reportedAt: number } | undefined;
  /** The ids of the foreign histories that have been logged. */
  readonly #loggedForeignIds = new Set<string>();
  /** The ids of the foreign histories in reaction to which a backup was made. */
  readonly #handledForeignIds = new Set<string>();

  constructor(private readonly dependencies: TargetMonitorDependencies) {
    this.#retriedAt = dependencies.clock.now();
  }

  /** The round that is running. */
  get work(): Promise<void> | undefined {
    return this.#work;
  }

  /** Why no recent listing is known; `undefined` if one is. */
  get fault(): string | undefined {
    const reason = this.dependencies.guard.loss ?? this.#failure?.reason;
    if (reason !== undefined) return reason;
    if (this.#listedAt === undefined) return "the target was not listed yet";
    const ageMs = this.dependencies.clock.now() - this.#listedAt;
    return ageMs < LISTING_STALE_MS
      ? undefined
      : `the target was not listed for ${Math.floor(ageMs / 1000)} s`;
  }

  /** The histories of other clusters that may still run. */
  get foreign(): readonly History<BackupRecord>[] {
    const { historiesOfAllKeys: all, running } = this.dependencies.catalog;
    if (running === undefined) return [];
    const own = branchesOf(all, running.lineage).findLast(
      ({ branch }) => branch.rollbacks === running.branch.rollbacks,
    );
    return all.filter((history) => history !== own && !history.isReplaced);
  }

  /**
   * Returns true once for each foreign cluster that began after this cluster's last backup. An idle cluster
   * must then make another backup. Otherwise it looks dead, and a restore would mistake the foreign cluster
   * for its successor.
   */
  takeNewerForeignCluster(): boolean {
    const { ownHistory: own } = this.dependencies.catalog;
    const later = this.foreign.filter(
      ({ id, branch }) => !this.#handledForeignIds.has(id) && branch.since >= lastBackupTime(own!),
    );
    for (const { id } of later) this.#handledForeignIds.add(id);
    return later.length > 0;
  }

  tick(isUrgent: boolean): void {
    const { clock, signal } = this.dependencies;
    const waitMs = isUrgent || this.#failure !== undefined ? URGENT_ROUND_MS : ROUND_MS;
    if (this.#work !== undefined || signal.aborted || clock.now() - this.#roundAt < waitMs) return;
    this.#work = this.#round().finally(() => (this.#work = undefined));
  }

  /**
   * Called while another agent is responsible for the backups. What this one knows goes stale, so it is
   * dropped.
   */
  standBy(): void {
    const { catalog, clock } = this.dependencies;
    this.#listedAt = this.#failure = undefined;
    if (catalog.running !== undefined) catalog.setRunningCluster(undefined);
    if (clock.now() >= this.#standbyRoundAt) void this.#standbyRound();
  }

  async #standbyRound(): Promise<void> {
    const { guard, clock } = this.dependencies;
    this.#standbyRoundAt = Infinity;
    // Errors are ignored: the active agent reports problems of the target and of the members.
    const isDone = await guard.registerStandbyTarget().catch(() => false);
    this.#standbyRoundAt = clock.now() + (isDone ? STANDBY_ROUND_MS : URGENT_ROUND_MS);
  }

  /**
   * Lists the target, and finds the cluster's history if a member answers.
   *
   * @throws {BlobStoreError}
   */
  async listAndTrack(): Promise<void> {
    const { tracker, clock, logger } = this.dependencies;
    this.#roundAt = clock.now();
    await this.list();
    await tracker.track().catch((error: unknown) => {
      if (!(error instanceof SourceError)) throw error;
      logger.debug("the cluster could not be compared with its backups", { reason: error.message });
    });
    const foreign = this.foreign.map(({ id }) => id);
    if (foreign.some((id) => !this.#loggedForeignIds.has(id)))
      logger.warn(
        "the target has backups of another cluster of this name, which this agent leaves alone. If a member has started on an emptied disk, they may be the ones to restore: see `quorate backup list`",
        { own: this.dependencies.catalog.ownHistory?.id, foreign },
      );
    for (const id of foreign) this.#loggedForeignIds.add(id);
  }

  /** @throws {BlobStoreError} */
  async list(): Promise<void> {
    const { catalog, guard, health, clock, logger } = this.dependencies;
    const now = clock.now();
    const retries = now - this.#retriedAt >= RETRY_UNREADABLE_MS;
    if (retries) this.#retriedAt = now;
    const problems = await catalog.refresh(retries).catch((error: unknown) => {
      this.#failure = { reason: messageOf(error), reportedAt: this.#failure?.reportedAt ?? -Infinity };
      throw error;
    });
    guard.check();
    for (const { id, error } of problems)
      logger.error("backup cannot be used", { id, reason: error.message });
    // A target that refuses only writes keeps its fault.
    if (this.#failure !== undefined) health.targetFault = undefined;
    this.#listedAt = clock.now();
    this.#failure = undefined;
  }

  async #round(): Promise<void> {
    const { health, merger, clock, metrics, signal } = this.dependencies;
    try {
      await this.listAndTrack();
      merger.startRoundIfDue();
    } catch (error) {
      if (signal.aborted || clock.now() - (this.#failure?.reportedAt ?? -Infinity) < ROUND_MS) return;
      this.#failure = { reason: messageOf(error), reportedAt: clock.now() };
      metrics().runs.failed.value += 1;
      health.fail("the backups cannot be listed", error);
    }
  }
}
