import {
  BackupDamagedError,
  mergeBackups,
  planMerge,
  type BackupCatalog,
  type BackupRecord,
  type BackupRepository,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import type { Logger, Tracer } from "@quorate/service";
import type { AgentMetrics } from "../agent-metrics";
import type { BackupHealth } from "./backup-health";
import { unlessAborted } from "./backup-writer";
import { inSpan } from "./in-span";

export interface PieceMergerDependencies {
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
  readonly drawName: () => string;
  /** A piece is damaged, so no restore gets past it. */
  readonly foundDamage: (backup: BackupRecord) => void;
}

const ROUND_MS = 60_000;

/**
 * Merges the pieces of streams, and removes them a round later. A listing is no snapshot: if they were removed at once, it could miss both
 * the pieces and the merged backup. It only ever removes what another stored backup has too, so it may be killed at any step.
 */
export class PieceMerger {
  #work: Promise<void> | undefined;
  #roundAt: number;
  #hasListed = true;
  /** The ids of the backups that were covered at the end of the last round. */
  #covered: ReadonlySet<string> = new Set();
  readonly #damaged = new Set<string>();

  constructor(private readonly dependencies: PieceMergerDependencies) {
    this.#roundAt = dependencies.clock.now();
  }

  /** The round that is running. */
  get work(): Promise<void> | undefined {
    return this.#work;
  }

  tick(): void {
    const { catalog, clock, signal } = this.dependencies;
    const now = clock.now();
    if (this.#work !== undefined || signal.aborted || now - this.#roundAt < ROUND_MS) return;
    this.#roundAt = now;
    // A round lists the store. So it also finds out if another program has removed a backup that the stream needs.
    const isStreaming = catalog.backups.at(-1)?.stream !== undefined;
    if (!isStreaming && catalog.covered.size === 0 && this.#plan().length === 0) return;
    this.#work = this.#round().finally(() => {
      this.#roundAt = clock.now();
      this.#work = undefined;
    });
  }

  #plan(): ReturnType<typeof planMerge<BackupRecord>> {
    return planMerge(this.dependencies.catalog.backups.filter(({ id }) => !this.#damaged.has(id)));
  }

  async #round(): Promise<void> {
    const { catalog, health, metrics, signal } = this.dependencies;
    const attempt = (what: string, work: () => Promise<void>): Promise<void> =>
      work().catch((error: unknown) => {
        if (signal.aborted) return;
        // Without merges and removals, the target and the agent's memory fill with pieces.
        metrics().runs.failed.value += 1;
        health.fail(what, error);
      });
    await attempt("pieces could not be merged", async () => {
      const hadListed = this.#hasListed;
      this.#hasListed = false;
      await catalog.refresh();
      this.#hasListed = true;
      // A target that refuses only writes keeps its fault.
      if (!hadListed) health.targetFault = undefined;
      await attempt("merged pieces could not be removed", () => this.#removeCovered());
      for (let parts = this.#plan(); parts.length > 0; parts = this.#plan()) await this.#merge(parts);
    });
    this.#covered = new Set([...catalog.covered].map(({ id }) => id));
  }

  async #removeCovered(): Promise<void> {
    const { catalog, signal } = this.dependencies;
    for (const backup of catalog.covered)
      if (this.#covered.has(backup.id) && !signal.aborted) await catalog.remove(backup);
  }

  async #merge(parts: ReturnType<typeof planMerge<BackupRecord>>): Promise<void> {
    const { repository, catalog, health, tracer, logger, signal, drawName, foundDamage } = this.dependencies;
    const span = tracer.startRequest("backup-agent merge", undefined, undefined, { kind: "internal" });
    try {
      const merged = await inSpan(span, () =>
        mergeBackups(repository, parts, drawName(), (chunks) => unlessAborted(chunks, signal)),
      );
      catalog.addMerged(merged);
      logger.debug("merged pieces", { id: merged.id, pieces: merged.stream?.pieces });
    } catch (error) {
      const damaged = error instanceof BackupDamagedError && parts.find(({ id }) => id === error.backup);
      if (!damaged) throw error;
      this.#damaged.add(damaged.id);
      health.fail("a piece of the continuous backup is damaged", error, span);
      foundDamage(damaged);
    }
  }
}
