import {
  BackupCatalog,
  type BackupKey,
  BackupRepository,
  type BlobStore,
  type RetentionPolicy,
} from "@quorate/backup";
import { utf8, type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import type { BackupRecency, StatusReports } from "@quorate/inspection";
import { describeProcess } from "@quorate/service";
import { guardTelemetry, type Logger, type MetricRegistry, type Tracer } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { encodeNodeQuery, type NodeMember, type Subjects } from "@quorate/wire";
import { AgentElection } from "./actors/agent-election";
import { BackupEvidence } from "./actors/backup-evidence";
import { BackupHealth, type BackupHealthDependencies } from "./actors/backup-health";
import { BackupScheduler } from "./actors/backup-scheduler";
import { BackupRun } from "./actors/backup-run";
import { BackupWriter } from "./actors/backup-writer";
import { ContinuousBackup } from "./actors/continuous-backup";
import { DueRuns, type DueRunsOptions } from "./actors/due-runs";
import { HistoryTracker } from "./actors/history-tracker";
import { BackupRetention } from "./actors/backup-retention";
import { SegmentMerger } from "./actors/segment-merger";
import { RevisionTimestamps } from "./actors/revision-timestamps";
import { TargetGuard } from "./actors/target-guard";
import { TargetMonitor } from "./actors/target-monitor";
import { Verification, type VerificationDependencies } from "./actors/verification";

import { AgentServer } from "./agent-server";
import { AgentMetrics, type AgentGauges } from "./agent-metrics";
import { summarizeBackup, type AgentStatus, type UnconfirmedReason } from "./agent-status";
import { BackupEvents } from "./backup-events";
import { MemberSource } from "./source/member-source";
import { SourceError } from "./source/backup-source";
import { ClockJumpDetector, type WallClock } from "./wall-clock";

export interface AgentOptions {
  readonly cluster: string;
  readonly name: string;
  /** The host name of its machine. */
  readonly host: string;
  readonly key: BackupKey | undefined;
  /** The address by which other programs find the store. */
  readonly targetAddress: string;
  /** A new target in S3 needs no key. */
  readonly isUnencrypted?: boolean;
  /** The files that open the store. The members remember them for `quorate recover`. */
  readonly files?: Pick<AgentStatus, "encryptionKeyFile" | "s3Files">;
  /** This process has backed up another cluster before, from which this one was not made. */
  readonly isUnrelated?: boolean;
  readonly isContinuous?: boolean;
  readonly schedules: Pick<DueRunsOptions, "full" | "incremental" | "verify">;
  readonly retention: RetentionPolicy;
  readonly lateAfterMs: number;
  /** See {@link MemberSource}. */
  readonly bytesPerSecondMax: number | undefined;
  /** Holds the temporary state of a verification. */
  readonly scratchDirectory: string;
}

export interface AgentDependencies extends Pick<VerificationDependencies, "restore"> {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly registry: MetricRegistry;
  readonly store: BlobStore;
  /** Returns this many random bytes in hex. */
  readonly randomHex: (bytes: number) => string;
  readonly randomTransferId: () => number;
}

const ANNOUNCE_MS = 1000;
const TICK_MS = 250;
/** Time between two revision timestamps. A restore to a time is this precise. */
const POLL_INTERVAL_MS = 1000;
/** A run without progress for this long counts as stuck. The hash of a large state alone takes minutes. */
const RUN_STUCK_MS = 60 * 60 * 1000;
const RETRY_MS = 60_000;
const STORE_RETRY_MS = 10_000;
/**
 * A segment without progress for this long is stuck in the store. An unresponsive member would have failed it
 * earlier.
 */
const SEGMENT_STUCK_MS = 20_000;

/** Backs up a cluster while it is the active agent. */
export class BackupAgent {
  readonly #election: AgentElection;
  readonly #scheduler: BackupScheduler;
  readonly #continuous: ContinuousBackup | undefined;
  readonly #merger: SegmentMerger;
  readonly #health: BackupHealth;
  readonly #catalog: BackupCatalog;
  readonly #monitor: TargetMonitor;
  readonly #guard: TargetGuard;
  readonly #evidence: BackupEvidence;
  readonly #metrics: AgentMetrics;
  readonly #due: DueRuns;
  readonly #server: AgentServer;
  readonly #source: MemberSource;
  readonly #timestamps = new RevisionTimestamps();
  readonly #clockJumps: ClockJumpDetector;
  readonly #self: AgentStatus["active"];
  readonly #startedAt: number;
  readonly #timers: Timer[] = [];
  /** Time at which the connection to the broker was lost. */
  #disconnectedAt: number | undefined;
  #isPolling = false;

  constructor(
    private readonly options: AgentOptions,
    private readonly dependencies: AgentDependencies,
  ) {
    const {
      transport,
      subjects,
      clock,
      wall,
      logger,
      tracer,
      registry,
      store,
      randomHex: drawHex,
    } = dependencies;
    const { cluster, key, schedules, retention, lateAfterMs, bytesPerSecondMax, scratchDirectory } = options;
    this.#startedAt = wall.wallNow();
    this.#clockJumps = new ClockJumpDetector(dependencies);
    const self = { id: drawHex(8), name: options.name, startedAt: this.#startedAt };
    this.#self = self;
    this.#election = new AgentElection({ self, intervalMs: ANNOUNCE_MS }, dependencies);
    this.#source = new MemberSource(bytesPerSecondMax, dependencies);
    const repository = new BackupRepository({ cluster, key }, { store });
    const catalog = new BackupCatalog({ repository });
    this.#catalog = catalog;
    this.#due = new DueRuns({ ...schedules, retryMs: RETRY_MS });
    this.#metrics = new AgentMetrics(registry, () => this.#gauges());
    const events = new BackupEvents(self.id, store.location, () => wall.wallNow());
    const abort = new AbortController();
    const publish: BackupHealthDependencies["publish"] = (event, details) =>
      transport.publish(
        subjects.backupEvent(event),
        utf8(JSON.stringify({ event, cluster, agent: options.name, time: wall.wallNow(), ...details })),
      );
    const basics = { repository, catalog, clock, wall, logger, tracer, publish, signal: abort.signal };
    const failed = (text: string): void => void this.#source.addToTimeline(events.failedEvent(text));
    this.#health = new BackupHealth(lateAfterMs, { ...basics, failed });
    const guard = new TargetGuard(
      { target: options.targetAddress, agent: options.name, host: options.host },
      { store, repository, catalog, source: this.#source },
    );
    this.#guard = guard;
    const shared = {
      ...basics,
      guard,
      source: this.#source,
      health: this.#health,
      timestamps: this.#timestamps,
      metrics: () => this.#metrics,
      randomIdSuffix: () => drawHex(4),
    };
    const tracker = new HistoryTracker(shared);
    const merger = new SegmentMerger(shared);
    this.#merger = merger;
    const watch = new TargetMonitor({ ...shared, tracker, merger });
    this.#monitor = watch;
    const evidence = new BackupEvidence({
      ...shared,
      listingFault: () => watch.fault,
      targetFault: () => this.targetFault,
    });
    this.#evidence = evidence;
    const writer = new BackupWriter(cluster, {
      ...shared,
      timestampsUpTo: (revision) => this.#timestamps.upTo(revision),
    });
    const continuous =
      options.isContinuous === true
        ? new ContinuousBackup({
            ...shared,
            writer,
            randomStreamId: () => drawHex(8),
            chainFault: () => evidence.chainFault,
          })
        : undefined;
    this.#continuous = continuous;
    this.#scheduler = new BackupScheduler(
      { retryMs: STORE_RETRY_MS },
      {
        ...shared,
        abort,
        continuous,
        merger,
        monitor: watch,
        evidence,
        dueRuns: this.#due,
        retention: new BackupRetention(retention, { ...shared, monitor: watch }),
        run: new BackupRun(options, {
          ...shared,
          writer,
          tracker,
          prepareStreamChoice: continuous?.prepareStreamChoice.bind(continuous),
        }),
        verification: new Verification(scratchDirectory, {
          ...shared,
          restore: dependencies.restore,
          isFullBackupUrgent: () => continuous?.lacksBase === true,
        }),
        onBackupMade: (backup) => void this.#source.addToTimeline(events.madeEvent(backup)),
      },
    );
    this.#server = new AgentServer({
      transport,
      cluster,
      subjects,
      status: () => this.#status(),
      request: (request) => this.#scheduler.request(request),
    });
  }

  /**
   * Says that backups are late, and why; `undefined` if they are not. A standby agent reports nothing: the
   * active one does.
   */
  get fault(): string | undefined {
    return this.#election.role === "standby" ? undefined : this.#health.lateness;
  }

  /** Says why the store can't be used; `undefined` if the last run could use it, and on a standby agent. */
  get targetFault(): string | undefined {
    return (this.#election.role === "standby" ? undefined : this.#guard.loss) ?? this.#health.targetProblem;
  }

  /** Says why this process should be restarted; `undefined` if it works. */
  get stallReason(): string | undefined {
    const { clock } = this.dependencies;
    const { lateAfterMs } = this.options;
    const disconnectedMs = clock.now() - (this.#disconnectedAt ?? clock.now());
    if (disconnectedMs > lateAfterMs)
      return `no connection to a broker for ${Math.floor(disconnectedMs / 1000)} s`;
    const { running } = this;
    const msSinceProgress = Math.max(this.#scheduler.msSinceProgress, this.#continuous?.msSinceProgress ?? 0);
    if (msSinceProgress <= Math.max(lateAfterMs, RUN_STUCK_MS)) return undefined;
    return `no progress for ${Math.floor(msSinceProgress / 1000)} s (${running})`;
  }

  /** The kind of the current run, or else of the work on a continuous backup. */
  get running(): string | undefined {
    return (
      this.#scheduler.running ??
      (this.#continuous?.work && "piece") ??
      (this.#merger.work && "merge") ??
      (this.#monitor.work && "check")
    );
  }

  /** How recent the backups of this agent are. */
  get recency(): BackupRecency {
    const { last } = this.#scheduler;
    return {
      last: last && { id: last.id, revision: last.revision, createdAt: last.createdAt },
      lastVerification: this.#health.verification,
    };
  }

  /** Encrypts with this key from the next run on. */
  useKey(key: BackupKey): void {
    this.#scheduler.nextKey = key;
  }

  start(): void {
    this.#election.start();
    const { clock } = this.dependencies;
    this.#timers.push(
      setAlignedInterval(clock, TICK_MS, () => this.#tick()),
      setAlignedInterval(clock, POLL_INTERVAL_MS, () => void this.#poll()),
    );
  }

  /** Aborts the current backup. Idempotent. */
  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#election.stop();
    await this.#server.close();
    await this.#scheduler.stop();
  }

  #tick(): void {
    const { logger, clock, transport } = this.dependencies;
    this.#disconnectedAt =
      transport.status === "connected" ? undefined : (this.#disconnectedAt ?? clock.now());
    const jumpedMs = this.#clockJumps.measure();
    if (jumpedMs !== 0)
      logger.warn("the system's clock jumped: the times of earlier and later backups may be out of order", {
        jumpedMs,
      });
    switch (this.#election.role) {
      case "active":
        this.#serve();
        this.#checkStall();
        return this.#scheduler.tick();
      case "standby":
        return this.#standBy();
      default:
        return this.#scheduler.tickUndecided();
    }
  }

  #checkStall(): void {
    const { location, retryReason } = this.dependencies.store;
    const msSinceProgress = this.#continuous?.msSinceProgress ?? 0;
    const why =
      retryReason ??
      (msSinceProgress > SEGMENT_STUCK_MS
        ? `no progress for ${Math.floor(msSinceProgress / 1000)} s`
        : undefined);
    if (this.#health.checkStall(why && `Cannot use ${location}: ${why}`))
      this.#metrics.runs.failed.value += 1;
  }

  #serve(): void {
    if (this.#server.isOpen) return;
    const { logger } = this.dependencies;
    this.#server.open().catch((error: unknown) => logger.warn("cannot serve requests", { error }));
  }

  #standBy(): void {
    this.#scheduler.tickStandby();
    this.#evidence.reset();
    if (!this.#server.isOpen) return;
    const { logger } = this.dependencies;
    const others = this.#election.others.map(({ name }) => name);
    logger.info("another agent makes the backups", { others });
    this.#server.close().catch((error: unknown) => logger.warn("cannot stop serving requests", { error }));
  }

  /**
   * Polls the cluster, and records its newest revision with the time, so that it can be restored to a time. A
   * continuous backup then stores the changes.
   */
  async #poll(): Promise<void> {
    if (this.#election.role !== "active" || this.#isPolling) return;
    this.#isPolling = true;
    try {
      const last = this.#catalog.ownHistory?.ownBackups.at(-1);
      const view = await this.#source.survey();
      const time = this.dependencies.wall.wallNow();
      // Without a leader and an up-to-date view the revision may be stale, and a restore to this time would
      // treat it as exact.
      const addTimestamp = (): void => {
        if (view.hasLeader && view.isCurrent) this.#timestamps.add(time, view);
      };
      // A timestamp with the revision of the last segment also asserts that users, roles and quotas were
      // unchanged. Only a comparison shows that, so `step` adds it.
      if (view.revision > (this.#continuous?.revision ?? 0)) addTimestamp();
      this.#evidence.observe(view, last);
      if (this.#scheduler.isOpen) this.#continuous?.step(view, addTimestamp);
      guardTelemetry("metrics", () => this.#report(view.members));
    } catch (error) {
      if (!(error instanceof SourceError)) throw error; // no member answered, so the revision is unknown
      this.#continuous?.recordFailure(error);
    } finally {
      this.#isPolling = false;
    }
  }

  /** Sends a status report on the backups to the members, where the web UI finds it. */
  #report(members: readonly Pick<NodeMember, "id">[]): void {
    const { transport, subjects } = this.dependencies;
    const status: StatusReports["backups"] = { ...this.#status(), process: describeProcess(transport) };
    const report = { sender: this.#self.id, kind: "backups", json: JSON.stringify(status) };
    const request = encodeNodeQuery({ kind: "leave-note", note: report });
    for (const { id } of members) transport.publish(subjects.node(id, "status"), request);
  }

  get #lagMs(): number | undefined {
    return this.#election.role === "standby" ? undefined : this.#evidence.lagMs;
  }

  get #unconfirmedReason(): UnconfirmedReason | undefined {
    return this.#election.role === "standby" ? undefined : this.#evidence.unconfirmedReason;
  }

  #gauges(): AgentGauges {
    const { last, count } = this.#scheduler;
    return {
      isActive: this.#election.role === "active",
      isLate: this.fault !== undefined,
      targetFault: this.targetFault,
      lastSuccessAt: this.#health.successAt,
      lastRevision: last?.revision,
      lastBytes: last?.data.bytes,
      backups: count,
      isContinuous: this.#continuous !== undefined,
      lagMs: this.#lagMs,
      unconfirmedReason: this.#unconfirmedReason,
    };
  }

  #status(): AgentStatus {
    const { last, running } = this.#scheduler;
    const { lateness, successAt, failure, verification } = this.#health;
    const { ownHistory: own, running: cluster, problems } = this.#catalog;
    // Backups with a former key are intact, and are meant to stay.
    const unusable = problems.filter(({ error }) => error.code !== "backup-key");
    return {
      active: this.#self,
      standby: this.#election.others,
      target: this.dependencies.store.location,
      targetAddress: this.options.targetAddress,
      ...this.options.files,
      bytesPerSecondMax: this.options.bytesPerSecondMax,
      running,
      late: lateness !== undefined,
      continuous: this.#continuous !== undefined,
      lagMs: this.#lagMs,
      lastSuccessAt: successAt,
      lastFailure: failure,
      unconfirmed: this.#unconfirmedReason?.text,
      loss: this.#guard.loss,
      lastVerification: verification,
      histories: cluster && own && { own: own.id, foreign: this.#monitor.foreign.map(({ id }) => id) },
      unusable: unusable.at(-1) && { count: unusable.length, newest: unusable.at(-1)!.id },
      last: last && summarizeBackup(last),
      next: this.#due.next(),
    };
  }
}
