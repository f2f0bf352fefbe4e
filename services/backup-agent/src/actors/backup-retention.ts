import {
  planExpiry,
  type BackupCatalog,
  type BackupRecord,
  type BackupRepository,
  type RetentionPolicy,
} from "@quorate/backup";
import { messageOf, type Clock } from "@quorate/base";
import type { Logger, TraceContext, Tracer } from "@quorate/telemetry";
import type { AgentMetrics } from "../agent-metrics";
import type { WallClock } from "../wall-clock";
import { inSpan } from "./in-span";
import type { TargetMonitor } from "./target-monitor";

export interface BackupRetentionDependencies {
  readonly repository: BackupRepository;
  readonly catalog: BackupCatalog;
  readonly monitor: TargetMonitor;
  readonly clock: Clock;
  readonly wall: WallClock;
  /** The wall clock (system time), which may jump. */
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly metrics: () => AgentMetrics;
}

/** The minimum time between two cleanups of the data that unfinished backups have left behind. */
const SWEEP_INTERVAL_MS = 60 * 60 * 1000;

/**
 * Removes the backups that have expired under the retention policy, and the leftover data of unfinished
 * backups. If a removal fails, the only cost is storage space.
 */
export class BackupRetention {
  #lastLeftoverCleanupAt = -Infinity;

  constructor(
    private readonly policy: RetentionPolicy,
    private readonly dependencies: BackupRetentionDependencies,
  ) {}

  /**
   * The backups that have expired under the retention policy, oldest first. Empty while it is unknown which
   * backups belong to the running cluster.
   */
  get expired(): readonly BackupRecord[] {
    const { catalog, wall } = this.dependencies;
    const { runningCluster, ownHistory } = catalog;
    return runningCluster && ownHistory ? planExpiry(catalog, ownHistory, this.policy, wall.wallNow()) : [];
  }

  /** Removes the expired backups, and then the leftover data of unfinished backups. */
  async remove(onProgress: () => void, trace?: TraceContext): Promise<void> {
    const { catalog, monitor, logger, tracer, metrics } = this.dependencies;
    try {
      // The target is listed again before anything is removed. Another program may have made an incremental
      // backup on top of an expired backup, or a backup that the policy keeps may have been lost.
      if (this.expired.length > 0) await monitor.list();
      for (const backup of this.expired.toReversed()) {
        const span = tracer.startRequest("backup-agent remove", trace, undefined, { kind: "internal" });
        span?.setAttribute("backup.id", backup.id);
        await inSpan(span, () => catalog.remove(backup));
        onProgress();
        metrics().removed.value += 1;
        logger.info("removed a backup that the retention rules no longer keep", { id: backup.id });
      }
    } catch (error) {
      logger.warn("old backups could not be removed", { reason: messageOf(error) });
    }
    await this.sweep();
  }

  /**
   * Deletes the leftover data of unfinished backups, at most once an hour. A failure is only logged: many
   * bucket policies forbid this cleanup, and backups work without it.
   */
  async sweep(): Promise<void> {
    const { repository, clock, wall, logger } = this.dependencies;
    if (clock.now() - this.#lastLeftoverCleanupAt < SWEEP_INTERVAL_MS) return;
    this.#lastLeftoverCleanupAt = clock.now();
    try {
      const deletedLeftoverCount = await repository.sweep(wall.wallNow());
      if (deletedLeftoverCount > 0)
        logger.info("deleted data of unfinished backups", { count: deletedLeftoverCount });
    } catch (error) {
      logger.warn("data of unfinished backups could not be deleted", { reason: messageOf(error) });
    }
  }
}
