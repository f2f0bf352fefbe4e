import { parseDurationMs } from "@quorate/options";
import type { Revision } from "@quorate/mvcc";

export type AutoCompactionMode = "periodic" | "revision" | "space";

/** How much history the leader keeps when it compacts by itself. See etcd's `--auto-compaction-*`. */
export type AutoCompaction = ScheduledCompaction | { readonly mode: "space"; readonly keptMs: number };

/** etcd's modes, which compact by the clock. */
export type ScheduledCompaction =
  | { readonly mode: "periodic"; readonly periodMs: number }
  | { readonly mode: "revision"; readonly revisions: number; readonly everyMs: number };

const HOUR_MS = 3_600_000;
/**
 * A shorter period would compact more often than is useful, and would need samples faster than timers are
 * exact.
 */
export const PERIOD_MS_MIN = 1000;
/** Keeps the list of samples bounded. With this period a sample is taken every 6 minutes. */
export const PERIOD_MS_MAX = 10 * 365 * 24 * HOUR_MS;
/** How often the mode "revision" checks (etcd: server/etcdserver/api/v3compactor/revision.go). */
const REVISION_MODE_EVERY_MS = 5 * 60_000;
/** The default retention of the mode "space". Kubernetes keeps as much. */
const SPACE_RETENTION_DEFAULT = "5m";
/** Samples per period (etcd: v3compactor/periodic.go). */
const SAMPLES_PER_PERIOD = 10;

/**
 * Parses etcd's two flags. A bare number means hours, or revisions in the mode "revision".
 *
 * @returns `undefined` if auto-compaction is off (retention 0, except in the mode "space"). "invalid" if
 *   `retention` does not fit the mode.
 */
export function parseAutoCompaction(
  mode: AutoCompactionMode,
  retention = mode === "space" ? SPACE_RETENTION_DEFAULT : "0",
): AutoCompaction | "invalid" | undefined {
  const number = /^\d{1,15}$/.test(retention) ? Number(retention) : undefined;
  if (mode === "revision") {
    if (number === undefined) return "invalid";
    return number === 0 ? undefined : { mode, revisions: number, everyMs: REVISION_MODE_EVERY_MS };
  }
  const periodMs = number === undefined ? parseDurationMs(retention) : number * HOUR_MS;
  if (periodMs === 0) return mode === "space" ? { mode, keptMs: 0 } : undefined;
  const fits = periodMs !== undefined && periodMs >= PERIOD_MS_MIN && periodMs <= PERIOD_MS_MAX;
  if (!fits) return "invalid";
  return mode === "space" ? { mode, keptMs: Math.round(periodMs) } : { mode, periodMs };
}

/**
 * Decides up to which revision the store is compacted. Has no clock: callers pass the time in milliseconds.
 */
export interface CompactionSchedule {
  /** How often `sample` must be called. */
  readonly everyMs: number;
  /**
   * Records the current revision. Every member does so, so that a new leader knows the past.
   *
   * @returns The revision that the leader must compact to now, if any.
   */
  sample(revision: Revision, now: number): Revision | undefined;
  /**
   * The store was compacted to `revision`, by this leader or by a client. Until this call `sample` returns
   * the same revision again.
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

interface Sample {
  readonly at: number;
  readonly revision: Revision;
}

/** Keeps the changes of the last period. Compacts once per period, or per hour if that is shorter. */
class PeriodicSchedule implements CompactionSchedule {
  readonly everyMs: number;
  readonly #intervalMs: number;
  /** Oldest first. The first sample is the newest one that is at least a period old, once there is one. */
  #samples: Sample[] = [];
  #compacted = 0 as Revision;
  #nextAt: number;

  constructor(
    private readonly periodMs: number,
    startedAt: number,
  ) {
    this.#intervalMs = Math.min(periodMs, HOUR_MS);
    this.everyMs = this.#intervalMs / SAMPLES_PER_PERIOD;
    this.#nextAt = startedAt + periodMs;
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
    if (now < this.#nextAt || oldest!.at > now - this.periodMs) return undefined;
    return oldest!.revision > this.#compacted ? oldest!.revision : undefined;
  }

  succeeded(revision: Revision, now: number): void {
    this.#compacted = revision;
    this.#nextAt = now + this.#intervalMs;
  }
}

/** Keeps the last `revisions` revisions. */
class RevisionSchedule implements CompactionSchedule {
  #compacted = 0 as Revision;

  constructor(
    private readonly revisions: number,
    readonly everyMs: number,
  ) {}

  sample(revision: Revision): Revision | undefined {
    const target = (revision - this.revisions) as Revision;
    return target > 0 && target > this.#compacted ? target : undefined;
  }

  succeeded(revision: Revision): void {
    this.#compacted = revision;
  }
}
