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
  /** The host name of the agent's machine. */
  readonly host: string;
  readonly key: BackupKey | undefined;
  /** The address of the backup store, in the form that other programs can use to open the store. */
  readonly targetAddress: string;
  /** True if `--unencrypted` was given, so no target needs an encryption key. */
  readonly isUnencrypted?: boolean;
  /**
   * The key and credential files that are needed to open the backup store. The members remember these paths
   * for `quorate recover`.
   */
  readonly files?: Pick<AgentStatus, "encryptionKeyFile" | "s3Files">;
  /**
   * True if this process has backed up a different cluster before, and the current cluster wasn't restored or
   * recovered from that cluster.
   */
  readonly isUnrelated?: boolean;
  readonly isContinuous?: boolean;
  readonly schedules: Pick<DueRunsOptions, "full" | "incremental" | "verify">;
  readonly retention: RetentionPolicy;
  /** Backups count as late after this time without a successful run. */
  readonly lateAfterMs: number;
  /** The rate limit for reading a member's state. See {@link MemberSource}. */
  readonly bytesPerSecondMax: number | undefined;
  /** The directory into which a verification temporarily restores backups. */
  readonly scratchDirectory: string;
}

export interface AgentDependencies extends Pick<VerificationDependencies, "restore"> {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** The wall clock (system time), which may jump. */
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly registry: MetricRegistry;
  readonly store: BlobStore;
  /** Returns this many random bytes in hex. */
  readonly randomHex: (bytes: number) => string;
  readonly randomTransferId: () => number;
}

const ELECTION_ANNOUNCE_INTERVAL_MS = 1000;
const SCHEDULER_TICK_INTERVAL_MS = 250;
/**
 * How often the agent polls the cluster's revision and records it with a timestamp. This is the precision of
 * a point-in-time restore.
 */
const REVISION_POLL_INTERVAL_MS = 1000;
/**
 * A backup run without progress for this long counts as stuck. The limit is generous, because hashing a large
 * store alone takes minutes.
 */
const RUN_STUCK_MS = 60 * 60 * 1000;
const FAILED_RUN_RETRY_MS = 60_000;
const STORE_LISTING_RETRY_MS = 10_000;
/**
 * If writing a segment of a continuous backup makes no progress for this long, the backup store is considered
 * stuck. An unresponsive member can't be the cause, because that would have failed the write earlier.
 */
const SEGMENT_STUCK_MS = 20_000;

/**
 * A backup agent. Several agents elect one active agent, which backs up the cluster while the others stand
 * by.
 */
export class BackupAgent {
  readonly #election: AgentElection;
  readonly #scheduler: BackupScheduler;
  readonly #continuousBackup: ContinuousBackup | undefined;
  readonly #merger: SegmentMerger;
  readonly #health: BackupHealth;
  readonly #catalog: BackupCatalog;
  readonly #targetMonitor: TargetMonitor;
  readonly #targetGuard: TargetGuard;
  /** Decides whether the cluster counts as backed up. */
  readonly #evidence: BackupEvidence;
  readonly #metrics: AgentMetrics;
  readonly #dueRuns: DueRuns;
  readonly #server: AgentServer;
  readonly #memberSource: MemberSource;
  readonly #timestamps = new RevisionTimestamps();
  readonly #clockJumps: ClockJumpDetector;
  readonly #ownIdentity: AgentStatus["active"];
  readonly #startedAt: number;
  readonly #timers: Timer[] = [];
  /** Time at which the connection to the broker was lost. */
  #disconnectedAt: number | undefined;
  #isPolling = false;

  constructor(
    private readonly options: AgentOptions,
    private readonly dependencies: AgentDependencies,
  ) {
    const { transport, subjects, clock, wall, logger, tracer, registry, store, randomHex } = dependencies;
    const { cluster, key, schedules, retention, lateAfterMs, bytesPerSecondMax, scratchDirectory } = options;
    this.#startedAt = wall.wallNow();
    this.#clockJumps = new ClockJumpDetector(dependencies);
    const ownIdentity = { id: randomHex(8), name: options.name, startedAt: this.#startedAt };
    this.#ownIdentity = ownIdentity;
    this.#election = new AgentElection(
      { self: ownIdentity, intervalMs: ELECTION_ANNOUNCE_INTERVAL_MS },
      dependencies,
    );
    this.#memberSource = new MemberSource(bytesPerSecondMax, dependencies);
    const repository = new BackupRepository({ cluster, key }, { store });
    const catalog = new BackupCatalog({ repository });
    this.#catalog = catalog;
    this.#dueRuns = new DueRuns({ ...schedules, retryMs: FAILED_RUN_RETRY_MS });
    this.#metrics = new AgentMetrics(registry, () => this.#readGauges());
    const timelineEvents = new BackupEvents(ownIdentity.id, store.location, () => wall.wallNow());
    const abortController = new AbortController();
    const publishBackupEvent: BackupHealthDependencies["publish"] = (event, details) =>
      transport.publish(
        subjects.backupEvent(event),
        utf8(JSON.stringify({ event, cluster, agent: options.name, time: wall.wallNow(), ...details })),
      );
    const baseDependencies = {
      repository,
      catalog,
      clock,
      wall,
      logger,
      tracer,
      publish: publishBackupEvent,
      signal: abortController.signal,
    };
    const addFailureToTimeline = (text: string): void =>
      void this.#memberSource.addToTimeline(timelineEvents.failedEvent(text));
    this.#health = new BackupHealth(lateAfterMs, { ...baseDependencies, failed: addFailureToTimeline });
    const targetGuard = new TargetGuard(
      { target: options.targetAddress, agent: options.name, host: options.host },
      { store, repository, catalog, source: this.#memberSource },
    );
    this.#targetGuard = targetGuard;
    const sharedDependencies = {
      ...baseDependencies,
      guard: targetGuard,
      source: this.#memberSource,
      health: this.#health,
      timestamps: this.#timestamps,
      metrics: () => this.#metrics,
      randomIdSuffix: () => randomHex(4),
    };
    const historyTracker = new HistoryTracker(sharedDependencies);
    const merger = new SegmentMerger(sharedDependencies);
    this.#merger = merger;
    const targetMonitor = new TargetMonitor({ ...sharedDependencies, tracker: historyTracker, merger });
    this.#targetMonitor = targetMonitor;
    const evidence = new BackupEvidence({
      ...sharedDependencies,
      listingFault: () => targetMonitor.fault,
      targetFault: () => this.targetFault,
    });
    this.#evidence = evidence;
    const writer = new BackupWriter(cluster, {
      ...sharedDependencies,
      timestampsUpTo: (revision) => this.#timestamps.upTo(revision),
    });
    const continuousBackup =
      options.isContinuous === true
        ? new ContinuousBackup({
            ...sharedDependencies,
            writer,
            randomStreamId: () => randomHex(8),
            chainFault: () => evidence.chainFault,
          })
        : undefined;
    this.#continuousBackup = continuousBackup;
    this.#scheduler = new BackupScheduler(
      { retryMs: STORE_LISTING_RETRY_MS },
      {
        ...sharedDependencies,
        abort: abortController,
        continuous: continuousBackup,
        merger,
        monitor: targetMonitor,
        evidence,
        dueRuns: this.#dueRuns,
        retention: new BackupRetention(retention, { ...sharedDependencies, monitor: targetMonitor }),
        run: new BackupRun(options, {
          ...sharedDependencies,
          writer,
          tracker: historyTracker,
          prepareStreamChoice: continuousBackup?.prepareStreamChoice.bind(continuousBackup),
        }),
        verification: new Verification(scratchDirectory, {
          ...sharedDependencies,
          restore: dependencies.restore,
          isFullBackupUrgent: () => continuousBackup?.lacksBase === true,
        }),
        onBackupMade: (backup) => void this.#memberSource.addToTimeline(timelineEvents.madeEvent(backup)),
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
   * A message that says why backups are late, or `undefined` if they are on time. Always `undefined` on a
   * standby agent, because only the active agent reports lateness.
   */
  get fault(): string | undefined {
    return this.#election.role === "standby" ? undefined : this.#health.lateness;
  }

  /**
   * Why the backup store can't be used. `undefined` if the last run could use the store, and on a standby
   * agent.
   */
  get targetFault(): string | undefined {
    return (
      (this.#election.role === "standby" ? undefined : this.#targetGuard.loss) ?? this.#health.targetProblem
    );
  }

  /** Why this process is stalled and should be restarted, or `undefined` if the process works. */
  get stallReason(): string | undefined {
    const { clock } = this.dependencies;
    const { lateAfterMs } = this.options;
    const disconnectedMs = clock.now() - (this.#disconnectedAt ?? clock.now());
    if (disconnectedMs > lateAfterMs)
      return `no connection to a broker for ${Math.floor(disconnectedMs / 1000)} s`;
    const { running: currentActivity } = this;
    const msSinceProgress = Math.max(
      this.#scheduler.msSinceProgress,
      this.#continuousBackup?.msSinceProgress ?? 0,
    );
    if (msSinceProgress <= Math.max(lateAfterMs, RUN_STUCK_MS)) return undefined;
    return `no progress for ${Math.floor(msSinceProgress / 1000)} s (${currentActivity})`;
  }

  /**
   * What the agent is doing now: the kind of the current scheduled run, or "piece" (writing a segment of a
   * continuous backup), "merge" or "check" (listing the target).
   */
  get running(): string | undefined {
    return (
      this.#scheduler.running ??
      (this.#continuousBackup?.work && "piece") ??
      (this.#merger.work && "merge") ??
      (this.#targetMonitor.work && "check")
    );
  }

  /** How recent the backups of this agent are. */
  get recency(): BackupRecency {
    const { last: lastBackup } = this.#scheduler;
    return {
      last: lastBackup && {
        id: lastBackup.id,
        revision: lastBackup.revision,
        createdAt: lastBackup.createdAt,
      },
      lastVerification: this.#health.verification,
    };
  }

  /** Sets the encryption key that is used from the next backup run on. */
  useKey(key: BackupKey): void {
    this.#scheduler.nextKey = key;
  }

  start(): void {
    this.#election.start();
    const { clock } = this.dependencies;
    this.#timers.push(
      setAlignedInterval(clock, SCHEDULER_TICK_INTERVAL_MS, () => this.#tick()),
      setAlignedInterval(clock, REVISION_POLL_INTERVAL_MS, () => void this.#poll()),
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
        this.#ensureServerIsOpen();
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
    const msSinceProgress = this.#continuousBackup?.msSinceProgress ?? 0;
    const stallCause =
      retryReason ??
      (msSinceProgress > SEGMENT_STUCK_MS
        ? `no progress for ${Math.floor(msSinceProgress / 1000)} s`
        : undefined);
    if (this.#health.checkStall(stallCause && `Cannot use ${location}: ${stallCause}`))
      this.#metrics.runs.failed.value += 1;
  }

  #ensureServerIsOpen(): void {
    if (this.#server.isOpen) return;
    const { logger } = this.dependencies;
    this.#server.open().catch((error: unknown) => logger.warn("cannot serve requests", { error }));
  }

  #standBy(): void {
    this.#scheduler.tickStandby();
    this.#evidence.reset();
    if (!this.#server.isOpen) return;
    const { logger } = this.dependencies;
    const otherAgentNames = this.#election.others.map(({ name }) => name);
    logger.info("another agent makes the backups", { others: otherAgentNames });
    this.#server.close().catch((error: unknown) => logger.warn("cannot stop serving requests", { error }));
  }

  /**
   * Polls the cluster, and records its newest revision with the current time, for point-in-time restores. If
   * continuous backup is on, the new changes are then stored.
   */
  async #poll(): Promise<void> {
    if (this.#election.role !== "active" || this.#isPolling) return;
    this.#isPolling = true;
    try {
      const lastBackup = this.#catalog.ownHistory?.ownBackups.at(-1);
      const view = await this.#memberSource.survey();
      const wallTimeMs = this.dependencies.wall.wallNow();
      // A timestamp is recorded only if there is a leader and the status is up to date. Otherwise the
      // revision may be stale, but a point-in-time restore would treat the revision as exact.
      const addTimestamp = (): void => {
        if (view.hasLeader && view.isCurrent) this.#timestamps.add(wallTimeMs, view);
      };
      // In a continuous backup, a timestamp for an unchanged revision claims that the last segment is still
      // current. That includes users, roles and quotas, which change without a new revision. So if the
      // revision is unchanged, the timestamp isn't added here. `step` below first compares that metadata, and
      // adds the timestamp only if it is unchanged too.
      if (view.revision > (this.#continuousBackup?.revision ?? 0)) addTimestamp();
      this.#evidence.observe(view, lastBackup);
      if (this.#scheduler.isOpen) this.#continuousBackup?.step(view, addTimestamp);
      guardTelemetry("metrics", () => this.#sendStatusReport(view.members));
    } catch (error) {
      if (!(error instanceof SourceError)) throw error; // no member answered, so the revision is unknown
      this.#continuousBackup?.recordFailure(error);
    } finally {
      this.#isPolling = false;
    }
  }

  /** Sends a status report on the backups to the members, where the web UI finds it. */
  #sendStatusReport(members: readonly Pick<NodeMember, "id">[]): void {
    const { transport, subjects } = this.dependencies;
    const status: StatusReports["backups"] = { ...this.#status(), process: describeProcess(transport) };
    const report = { sender: this.#ownIdentity.id, kind: "backups", json: JSON.stringify(status) };
    const request = encodeNodeQuery({ kind: "leave-note", note: report });
    for (const { id } of members) transport.publish(subjects.node(id, "status"), request);
  }

  get #lagMs(): number | undefined {
    return this.#election.role === "standby" ? undefined : this.#evidence.lagMs;
  }

  get #unconfirmedReason(): UnconfirmedReason | undefined {
    return this.#election.role === "standby" ? undefined : this.#evidence.unconfirmedReason;
  }

  #readGauges(): AgentGauges {
    const { last: lastBackup, count: backupCount } = this.#scheduler;
    return {
      isActive: this.#election.role === "active",
      isLate: this.fault !== undefined,
      targetFault: this.targetFault,
      lastSuccessAt: this.#health.successAt,
      lastRevision: lastBackup?.revision,
      lastBytes: lastBackup?.data.bytes,
      backups: backupCount,
      isContinuous: this.#continuousBackup !== undefined,
      lagMs: this.#lagMs,
      unconfirmedReason: this.#unconfirmedReason,
    };
  }

  #status(): AgentStatus {
    const { last: lastBackup, running: currentRunKind } = this.#scheduler;
    const { lateness, successAt, failure, verification } = this.#health;
    const { ownHistory, runningCluster, problems } = this.#catalog;
    // Backups that are encrypted with a former key don't count as unusable, because they are intact and are
    // meant to be kept.
    const unusableBackups = problems.filter(({ error }) => error.code !== "backup-key");
    return {
      active: this.#ownIdentity,
      standby: this.#election.others,
      target: this.dependencies.store.location,
      targetAddress: this.options.targetAddress,
      ...this.options.files,
      bytesPerSecondMax: this.options.bytesPerSecondMax,
      running: currentRunKind,
      late: lateness !== undefined,
      continuous: this.#continuousBackup !== undefined,
      lagMs: this.#lagMs,
      lastSuccessAt: successAt,
      lastFailure: failure,
      unconfirmed: this.#unconfirmedReason?.text,
      loss: this.#targetGuard.loss,
      lastVerification: verification,
      histories: runningCluster &&
        ownHistory && { own: ownHistory.id, foreign: this.#targetMonitor.foreign.map(({ id }) => id) },
      unusable: unusableBackups.at(-1) && {
        count: unusableBackups.length,
        newest: unusableBackups.at(-1)!.id,
      },
      last: lastBackup && summarizeBackup(lastBackup),
      next: this.#dueRuns.next(),
    };
  }
}
