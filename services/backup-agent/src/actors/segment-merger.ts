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

/** Merged segments stay for at least this many milliseconds, which is longer than a listing takes. */
const REMOVAL_DELAY_MS = 30_000;

/**
 * Merges the segments of streams, and removes them a round later. A listing is not a snapshot: if they were
 * removed at once, it could miss both the segments and the merged backup. It only ever removes what another
 * stored backup also has, so it may be killed at any step.
 */
export class SegmentMerger {
  #work: Promise<void> | undefined;
  /** The ids of the backups that were covered at the end of the last round, and its time. */
  #covered = { ids: new Set<string>(), at: -Infinity };

  constructor(private readonly dependencies: SegmentMergerDependencies) {}

  /** The round that is running. */
  get work(): Promise<void> | undefined {
    return this.#work;
  }

  /**
   * Starts a round if one is due. Call it right after a listing, which shows that the merged backups are
   * still there.
   */
  startRoundIfDue(): void {
    const { catalog, clock, signal } = this.dependencies;
    if (this.#work !== undefined || signal.aborted || catalog.running === undefined) return;
    if (clock.now() - this.#covered.at < REMOVAL_DELAY_MS) return;
    if (catalog.covered.size === 0 && this.#plan().length === 0) return;
    this.#work = this.#round().finally(() => (this.#work = undefined));
  }

  #plan(): ReturnType<typeof planMerge<BackupRecord>> {
    return planMerge(this.dependencies.catalog.backups);
  }

  async #round(): Promise<void> {
    const { catalog, health, clock, metrics, signal } = this.dependencies;
    const attempt = (what: string, work: () => Promise<void>): Promise<void> =>
      work().catch((error: unknown) => {
        if (signal.aborted) return;
        // Without merges and removals, the target and the agent's memory fill with segments.
        metrics().runs.failed.value += 1;
        health.fail(what, error);
      });
    await attempt("merged pieces could not be removed", () => this.#removeCovered());
    await attempt("pieces could not be merged", async () => {
      for (let parts = this.#plan(); parts.length > 0; parts = this.#plan()) await this.#merge(parts);
    });
    this.#covered = { ids: new Set([...catalog.covered].map(({ id }) => id)), at: clock.now() };
  }

  async #removeCovered(): Promise<void> {
    const { repository, catalog, signal } = this.dependencies;
    const due = [...catalog.covered].filter(({ id }) => this.#covered.ids.has(id));
    await inParallel(due, async (backup) => (signal.aborted ? undefined : await catalog.remove(backup)));
    if (!signal.aborted) await repository.updateMarkers();
  }

  async #merge(parts: ReturnType<typeof planMerge<BackupRecord>>): Promise<void> {
    const { repository, catalog, tracer, logger, signal, randomIdSuffix: drawName } = this.dependencies;
    const span = tracer.startRequest("backup-agent merge", undefined, undefined, { kind: "internal" });
    try {
      const merged = await inSpan(span, () =>
        mergeBackups(repository, parts, drawName(), (chunks) => unlessAborted(chunks, signal)),
      );
      catalog.add(merged);
      logger.debug("merged pieces", { id: merged.id, pieces: merged.stream?.pieces });
    } catch (error) {
      const isAboutOneBackup = error instanceof BackupCorruptError || error instanceof BackupUnreadableError;
      const unusable = isAboutOneBackup && parts.find(({ id }) => id === error.backup);
      if (!unusable) throw error;
      logger.error("backup cannot be used", { id: unusable.id, reason: error.message });
      catalog.markUnusable(unusable, error);
    }
  }
}
