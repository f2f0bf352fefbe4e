import {
  BackupCorruptError,
  BackupUnreadableError,
  inParallel,
  mergeBackups,
  planMerge,
  type BackupCatalog,
  type BackupRecord,
  type BackupRepository,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import type { Logger, Tracer } from "@quorate/telemetry";
import type { AgentMetrics } from "../agent-metrics";
import type { BackupHealth } from "./backup-health";
import { unlessAborted } from "./backup-writer";
import { inSpan } from "./in-span";

export interface SegmentMergerDependencies {
  readonly repository: BackupRepository;
  readonly catalog: BackupCatalog;
  readonly health: BackupHealth;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly metrics: () => AgentMetrics;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  /** Returns 8 random hex digits. */
  readonly randomIdSuffix: () => string;
}

/**
 * How long a segment of a continuous backup stays in the store after it was merged into a larger backup, in
 * milliseconds. The delay is longer than a listing of the store takes, so that no listing misses both.
 */
const REMOVAL_DELAY_MS = 30_000;

/**
 * Merges the segments (small incremental backups) of a continuous backup into larger backups, and removes the
 * merged segments in the next round.
 *
 * The removal is delayed because a listing of the store is not atomic: a concurrent listing could otherwise
 * miss both the segments and the merged backup. A segment is removed only if another stored backup contains
 * its data, so the process may be killed at any step.
 */
export class SegmentMerger {
  #runningMergeRound: Promise<void> | undefined;
  /**
   * The ids of the backups that were already merged into larger backups when the last merge round ended, and
   * the time at which it ended. The next round removes these backups.
   */
  #redundantAtLastRound = { ids: new Set<string>(), at: -Infinity };

  constructor(private readonly dependencies: SegmentMergerDependencies) {}

  /** The merge round that is running, if any. */
  get work(): Promise<void> | undefined {
    return this.#runningMergeRound;
  }

  /**
   * Starts a round of merges and removals if a round is due. Call this method right after listing the store,
   * because the listing confirms that the merged backups still exist.
   */
  startRoundIfDue(): void {
    const { catalog, clock, signal } = this.dependencies;
    if (this.#runningMergeRound !== undefined || signal.aborted || catalog.runningCluster === undefined)
      return;
    if (clock.now() - this.#redundantAtLastRound.at < REMOVAL_DELAY_MS) return;
    if (catalog.mergedSegments.size === 0 && this.#planNextMerge().length === 0) return;
    this.#runningMergeRound = this.#runMergeRound().finally(() => (this.#runningMergeRound = undefined));
  }

  #planNextMerge(): ReturnType<typeof planMerge<BackupRecord>> {
    return planMerge(this.dependencies.catalog.backups);
  }

  async #runMergeRound(): Promise<void> {
    const { catalog, health, clock, metrics, signal } = this.dependencies;
    const runAndReportFailure = (failureText: string, work: () => Promise<void>): Promise<void> =>
      work().catch((error: unknown) => {
        if (signal.aborted) return;
        // The failure is reported as a failed backup run, because without merges and removals, small backups
        // pile up in the store and in the agent's memory.
        metrics().runs.failed.value += 1;
        health.fail(failureText, error);
      });
    await runAndReportFailure("merged pieces could not be removed", () => this.#removeRedundantBackups());
    await runAndReportFailure("pieces could not be merged", async () => {
      for (
        let backupsToMerge = this.#planNextMerge();
        backupsToMerge.length > 0;
        backupsToMerge = this.#planNextMerge()
      )
        await this.#merge(backupsToMerge);
    });
    this.#redundantAtLastRound = {
      ids: new Set([...catalog.mergedSegments].map(({ id }) => id)),
      at: clock.now(),
    };
  }

  async #removeRedundantBackups(): Promise<void> {
    const { repository, catalog, signal } = this.dependencies;
    const backupsToRemove = [...catalog.mergedSegments].filter(({ id }) =>
      this.#redundantAtLastRound.ids.has(id),
    );
    await inParallel(backupsToRemove, async (backup) =>
      signal.aborted ? undefined : await catalog.remove(backup),
    );
    if (!signal.aborted) await repository.updateMarkers();
  }

  async #merge(backupsToMerge: ReturnType<typeof planMerge<BackupRecord>>): Promise<void> {
    const { repository, catalog, tracer, logger, signal, randomIdSuffix } = this.dependencies;
    const span = tracer.startRequest("backup-agent merge", undefined, undefined, { kind: "internal" });
    try {
      const merged = await inSpan(span, () =>
        mergeBackups(repository, backupsToMerge, randomIdSuffix(), (chunks) => unlessAborted(chunks, signal)),
      );
      catalog.add(merged);
      logger.debug("merged pieces", { id: merged.id, pieces: merged.stream?.pieces });
    } catch (error) {
      const isAboutOneBackup = error instanceof BackupCorruptError || error instanceof BackupUnreadableError;
      const unusableBackup = isAboutOneBackup && backupsToMerge.find(({ id }) => id === error.backup);
      if (!unusableBackup) throw error;
      logger.error("backup cannot be used", { id: unusableBackup.id, reason: error.message });
      catalog.markUnusable(unusableBackup, error);
    }
  }
}
