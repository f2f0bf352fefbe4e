import type { BackupKind, BackupRecord } from "@quorate/backup";
import { Histogram } from "@quorate/base";
import type { Counter, MetricRegistry } from "@quorate/telemetry";
import { UNCONFIRMED_REASONS, type UnconfirmedReason } from "./agent-status";

const DURATION_BUCKETS_SECONDS = [0.1, 0.5, 1, 5, 15, 60, 300, 900, 3600];

/** Values that are read when the metrics are collected. */
export interface AgentGauges {
  readonly isActive: boolean;
  readonly isLate: boolean;
  readonly targetFault: string | undefined;
  /**
   * The time of the last successful backup run, in milliseconds since 1970. `undefined` if no backup is
   * known.
   */
  readonly lastSuccessAt: number | undefined;
  readonly lastRevision: number | undefined;
  readonly lastBytes: number | undefined;
  /** The number of backups in the target. */
  readonly backups: number;
  readonly isContinuous: boolean;
  /** The age of the oldest write that is not backed up, in milliseconds. `undefined` on a standby agent. */
  readonly lagMs: number | undefined;
  /** Why the cluster doesn't count as backed up, or `undefined` if it does. */
  readonly unconfirmedReason: UnconfirmedReason | undefined;
}

/** The metrics of an agent: `quorate_backup_*`. */
export class AgentMetrics {
  readonly runs: Readonly<Record<"made" | "nothing-new" | "failed", Counter>>;
  readonly verifications: Readonly<Record<"passed" | "failed", Counter>>;
  /** The total size of the stored backups. */
  readonly bytes: Counter;
  /** The number of backups that retention has removed. */
  readonly removed: Counter;
  readonly durations: Readonly<Record<BackupKind, Histogram>>;

  constructor(registry: MetricRegistry, readGauges: () => AgentGauges) {
    const createRunCounter = (outcome: string): Counter =>
      registry.counter("quorate_backup_runs_total", "Backup runs, by outcome.", { outcome });
    this.runs = {
      made: createRunCounter("made"),
      "nothing-new": createRunCounter("nothing-new"),
      failed: createRunCounter("failed"),
    };
    const createVerificationCounter = (outcome: string): Counter =>
      registry.counter("quorate_backup_verifications_total", "Scheduled verifications, by outcome.", {
        outcome,
      });
    this.verifications = {
      passed: createVerificationCounter("passed"),
      failed: createVerificationCounter("failed"),
    };
    this.bytes = registry.counter(
      "quorate_backup_stored_bytes_total",
      "Total size of the backups that were stored.",
    );
    this.removed = registry.counter(
      "quorate_backup_removed_total",
      "Backups that were removed because the retention options no longer keep them.",
    );
    const createDurationHistogram = (kind: BackupKind): Histogram =>
      registry.histogram(
        "quorate_backup_duration_seconds",
        "Time that a backup took, including reading it back.",
        DURATION_BUCKETS_SECONDS,
        { kind },
      );
    this.durations = {
      full: createDurationHistogram("full"),
      incremental: createDurationHistogram("incremental"),
    };
    const registerGauge = (
      name: string,
      help: string,
      value: (gauges: AgentGauges) => number | undefined,
    ): void => registry.observe("gauge", name, help, () => value(readGauges()));
    registerGauge(
      "quorate_backup_active",
      "1 on the active agent, which makes the backups; 0 on the others.",
      ({ isActive }) => Number(isActive),
    );
    registerGauge(
      "quorate_backup_late",
      "1 if no run has succeeded for --late-after seconds, else 0.",
      ({ isLate }) => Number(isLate),
    );
    registerGauge(
      "quorate_backup_target_failing",
      "1 from a failure of the target until the next run that succeeds, else 0.",
      ({ targetFault }) => Number(targetFault !== undefined),
    );
    registerGauge(
      "quorate_backup_last_success_timestamp_seconds",
      "Time of the last successful run, also one that found no changes, in seconds since 1970.",
      (gauges) => (gauges.lastSuccessAt === undefined ? undefined : gauges.lastSuccessAt / 1000),
    );
    registerGauge(
      "quorate_backup_last_revision",
      "Revision of the last backup.",
      (gauges) => gauges.lastRevision,
    );
    registerGauge(
      "quorate_backup_last_size_bytes",
      "Size of the last backup in the store.",
      (gauges) => gauges.lastBytes,
    );
    registerGauge("quorate_backup_kept", "Number of backups in the store.", ({ backups }) => backups);
    registerGauge("quorate_backup_continuous", "1 with --continuous, else 0.", ({ isContinuous }) =>
      Number(isContinuous),
    );
    registerGauge(
      "quorate_backup_lag_seconds",
      "The current RPO: age of the oldest write that no restorable backup has; 0 if there is none. Only on the active agent.",
      ({ lagMs }) => (lagMs === undefined ? undefined : lagMs / 1000),
    );
    registry.observe(
      "gauge",
      "quorate_backup_unconfirmed",
      "1 for the reason why the agent has no evidence that a restore gives the cluster's writes, else 0.",
      () => {
        const { unconfirmedReason } = readGauges();
        return UNCONFIRMED_REASONS.map((reason) => ({
          labels: { reason },
          value: Number(unconfirmedReason?.reason === reason),
        }));
      },
    );
  }

  /** Counts a backup that was made. */
  count({ kind, data }: BackupRecord, tookMs: number): void {
    this.runs.made.value += 1;
    this.durations[kind].observe(tookMs / 1000);
    this.bytes.value += data.bytes;
  }
}
