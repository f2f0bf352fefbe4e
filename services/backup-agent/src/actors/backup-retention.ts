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
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly metrics: () => AgentMetrics;
}

const SWEEP_MS = 60 * 60 * 1000;

/**
 * Removes the backups that the retention policy drops, and the data of unfinished ones. A failure costs only
 * space.
 */
export class BackupRetention {
  #sweptAt = -Infinity;

  constructor(
    private readonly policy: RetentionPolicy,
    private readonly dependencies: BackupRetentionDependencies,
  ) {}

  /** The backups that the policy drops, oldest first. Empty while the cluster's history is unknown. */
  get expired(): readonly BackupRecord[] {
    const { catalog, wall } = this.dependencies;
    const { running, ownHistory: own } = catalog;
    return running && own ? planExpiry(catalog, own, this.policy, wall.wallNow()) : [];
  }

  async remove(progress: () => void, trace?: TraceContext): Promise<void> {
    const { catalog, monitor, logger, tracer, metrics } = this.dependencies;
    try {
      // Another program may have made an incremental backup on one that is about to be removed, or a kept one
      // may be lost.
      if (this.expired.length > 0) await monitor.list();
      for (const backup of this.expired.toReversed()) {
        const span = tracer.startRequest("backup-agent remove", trace, undefined, { kind: "internal" });
        span?.setAttribute("backup.id", backup.id);
        await inSpan(span, () => catalog.remove(backup));
        progress();
        metrics().removed.value += 1;
        logger.info("removed a backup that the retention rules no longer keep", { id: backup.id });
      }
    } catch (error) {
      logger.warn("old backups could not be removed", { reason: messageOf(error) });
    }
    await this.sweep();
  }

  /**
   * Deletes the data of unfinished backups, at most once an hour. Many bucket policies don't allow this, and
   * backups work without it.
   */
  async sweep(): Promise<void> {
    const { repository, clock, wall, logger } = this.dependencies;
    if (clock.now() - this.#sweptAt < SWEEP_MS) return;
    this.#sweptAt = clock.now();
    try {
      const swept = await repository.sweep(wall.wallNow());
      if (swept > 0) logger.info("deleted data of unfinished backups", { count: swept });
    } catch (error) {
      logger.warn("data of unfinished backups could not be deleted", { reason: messageOf(error) });
    }
  }
}
