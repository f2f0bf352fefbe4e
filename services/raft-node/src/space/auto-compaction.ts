import { parseDurationMs } from "@quorate/options";
import type { Revision } from "@quorate/mvcc";

export type AutoCompactionMode = "periodic" | "revision" | "space";

/**
 * How much history the leader keeps when it compacts automatically. See etcd's `--auto-compaction-*` flags.
 * The mode "space" compacts only when space runs short, and always keeps the history of the last `keptMs`.
 */
export type AutoCompaction = ScheduledCompaction | { readonly mode: "space"; readonly keptMs: number };

/** The two auto-compaction modes of etcd. Both run on a timer, regardless of the store's size. */
export type ScheduledCompaction =
  | { readonly mode: "periodic"; readonly periodMs: number }
  | { readonly mode: "revision"; readonly revisions: number; readonly everyMs: number };

const HOUR_MS = 3_600_000;
/**
 * The shortest allowed compaction period. A shorter period would compact more often than is useful, and would
 * need samples at intervals below the precision of timers.
 */
export const PERIOD_MS_MIN = 1000;
/**
 * The longest allowed compaction period, ten years. It bounds the list of revision samples, which grows by
 * one sample every 6 minutes.
 */
export const PERIOD_MS_MAX = 10 * 365 * 24 * HOUR_MS;
/**
 * How often the mode "revision" checks whether a compaction is due (etcd:
 * server/etcdserver/api/v3compactor/revision.go).
 */
const REVISION_MODE_INTERVAL_MS = 5 * 60_000;
/**
 * The default minimum retention in the compaction mode "space". Kubernetes also keeps 5 minutes of history.
 */
const SPACE_RETENTION_DEFAULT = "5m";
/**
 * How often the mode "periodic" records the current revision between two compactions (etcd:
 * v3compactor/periodic.go).
 */
const SAMPLES_PER_PERIOD = 10;

/**
 * Parses `--auto-compaction-mode` and `--auto-compaction-retention`, as etcd does. A retention without a unit
 * means hours, or revisions in the mode "revision".
 *
 * @returns `undefined` if auto-compaction is off (retention 0, except in the mode "space"). "invalid" if
 *   `retention` does not fit the mode.
 */
export function parseAutoCompaction(
  mode: AutoCompactionMode,
  retention = mode === "space" ? SPACE_RETENTION_DEFAULT : "0",
): AutoCompaction | "invalid" | undefined {
  const bareNumber = /^\d{1,15}$/.test(retention) ? Number(retention) : undefined;
  if (mode === "revision") {
    if (bareNumber === undefined) return "invalid";
    return bareNumber === 0 ? undefined : { mode, revisions: bareNumber, everyMs: REVISION_MODE_INTERVAL_MS };
  }
  const periodMs = bareNumber === undefined ? parseDurationMs(retention) : bareNumber * HOUR_MS;
  if (periodMs === 0) return mode === "space" ? { mode, keptMs: 0 } : undefined;
  const isPeriodValid = periodMs !== undefined && periodMs >= PERIOD_MS_MIN && periodMs <= PERIOD_MS_MAX;
  if (!isPeriodValid) return "invalid";
  return mode === "space" ? { mode, keptMs: Math.round(periodMs) } : { mode, periodMs };
}

/**
 * Decides up to which revision the store is compacted. Has no clock: callers pass the time in milliseconds.
 */
export interface CompactionSchedule {
  /** How often `sample` must be called. */
  readonly everyMs: number;
  /**
   * Records the current revision. Every member takes these samples, so that a new leader knows which revision
   * was current when.
   *
   * @returns The revision that the leader must compact to now, if any.
   */
  sample(revision: Revision, now: number): Revision | undefined;
  /**
   * Reports that the store was compacted to `revision`, by this leader or by a client. Until this call,
   * `sample` keeps returning a revision to compact to.
   */
  succeeded(revision: Revision, now: number): void;
}

export function createCompactionSchedule(
  setting: ScheduledCompaction,
  startedAt: number,
): CompactionSchedule {
  return setting.mode === "periodic"
    ? new PeriodicSchedule(setting.periodMs, startedAt)
    : new RevisionSchedule(setting.revisions, setting.everyMs);
}

interface RevisionSample {
  readonly at: number;
  readonly revision: Revision;
}

/** Keeps the changes of the last period. Compacts once per period, or per hour if that is shorter. */
class PeriodicSchedule implements CompactionSchedule {
  readonly everyMs: number;
  readonly #compactionIntervalMs: number;
  /**
   * The revision samples, oldest first. Of the samples that are at least one period old, only the newest is
   * kept.
   */
  #samples: RevisionSample[] = [];
  #compactedRevision = 0 as Revision;
  #nextCompactionAt: number;

  constructor(
    private readonly periodMs: number,
    startedAt: number,
  ) {
    this.#compactionIntervalMs = Math.min(periodMs, HOUR_MS);
    this.everyMs = this.#compactionIntervalMs / SAMPLES_PER_PERIOD;
    this.#nextCompactionAt = startedAt + periodMs;
  }

  sample(revision: Revision, now: number): Revision | undefined {
    this.#samples.push({ at: now, revision });
    let expiredCount = 0;
    while (
      expiredCount + 1 < this.#samples.length &&
      this.#samples[expiredCount + 1]!.at <= now - this.periodMs
    )
      expiredCount += 1;
    if (expiredCount > 0) this.#samples = this.#samples.slice(expiredCount);
    const [oldest] = this.#samples;
    if (now < this.#nextCompactionAt || oldest!.at > now - this.periodMs) return undefined;
    return oldest!.revision > this.#compactedRevision ? oldest!.revision : undefined;
  }

  succeeded(revision: Revision, now: number): void {
    this.#compactedRevision = revision;
    this.#nextCompactionAt = now + this.#compactionIntervalMs;
  }
}

/** Keeps the last `revisions` revisions. */
class RevisionSchedule implements CompactionSchedule {
  #compactedRevision = 0 as Revision;

  constructor(
    /** How many of the newest revisions are kept. */
    private readonly revisions: number,
    readonly everyMs: number,
  ) {}

  sample(revision: Revision): Revision | undefined {
    const targetRevision = (revision - this.revisions) as Revision;
    return targetRevision > 0 && targetRevision > this.#compactedRevision ? targetRevision : undefined;
  }

  succeeded(revision: Revision): void {
    this.#compactedRevision = revision;
  }
}
