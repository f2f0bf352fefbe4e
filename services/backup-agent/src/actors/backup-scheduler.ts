import type {
  BackupCatalog,
  BackupKind,
  BackupRecord,
  BackupRepository,
  RepositoryProgress,
  BackupKey,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import type { Logger, Span, TraceContext, Tracer } from "@quorate/telemetry";
import type { AgentMetrics } from "../agent-metrics";
import { summarizeBackup, type BackupNotice } from "../agent-status";
import type { WallClock } from "../wall-clock";
import type { BackupEvidence } from "./backup-evidence";
import type { BackupHealth, BackupHealthDependencies } from "./backup-health";
import { toBackupNotice, type BackupRun } from "./backup-run";
import type { ContinuousBackup } from "./continuous-backup";
import type { DueRun, DueRuns } from "./due-runs";
import type { BackupRetention } from "./backup-retention";
import type { MadeBackup } from "../backup-events";
import type { SegmentMerger } from "./segment-merger";
import type { RevisionTimestamps } from "./revision-timestamps";
import type { TargetGuard } from "./target-guard";
import type { TargetMonitor } from "./target-monitor";
import type { Verification } from "./verification";

export interface BackupSchedulerOptions {
  /** Time between attempts to list the backups in the store, in milliseconds. */
  readonly retryMs: number;
}

export interface BackupSchedulerDependencies {
  /** Makes one backup. */
  readonly run: BackupRun;
  readonly verification: Verification;
  /** The continuous backup, or `undefined` if it is disabled. */
  readonly continuous: ContinuousBackup | undefined;
  /** Merges the small incremental backups of a continuous backup into larger ones. */
  readonly merger: SegmentMerger;
  /** Lists the backup target periodically. */
  readonly monitor: TargetMonitor;
  /** Refuses a backup target whose earlier backups have vanished. */
  readonly guard: TargetGuard;
  readonly retention: BackupRetention;
  /** Decides whether the cluster counts as backed up. */
  readonly evidence: BackupEvidence;
  readonly health: BackupHealth;
  readonly repository: BackupRepository;
  /** Lists the backups of `repository`. */
  readonly catalog: BackupCatalog;
  /** Tells which scheduled backup or verification is due. */
  readonly dueRuns: DueRuns;
  readonly timestamps: RevisionTimestamps;
  readonly clock: Clock;
  /** The wall clock (system time), which may jump. */
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly metrics: () => AgentMetrics;
  /** Aborted by `stop`. */
  readonly abort: AbortController;
  readonly publish: BackupHealthDependencies["publish"];
  /** Reports a new backup to the cluster's timeline. */
  readonly onBackupMade: (backup: MadeBackup) => void;
}

/** A backup that a client requested. */
export interface BackupRequest {
  readonly kind: BackupKind;
  /** Sends progress updates, and finally the result, to the client. */
  readonly notify: (notice: BackupNotice) => void;
  /** The client's trace context. The client's sampling decision is respected. */
  readonly trace?: TraceContext | undefined;
  /** The rate limit for reading from the member. Default: the rate of scheduled backups. */
  readonly bytesPerSecond?: number | undefined;
  /** If true, the backup is made even if the target has lost earlier backups. */
  readonly acceptsLoss?: boolean;
}

/**
 * The maximum number of backup requests that may wait for the running backup. Further requests are refused.
 */
const QUEUED_REQUESTS_MAX = 8;
const WAITING_NOTICE: BackupNotice = { kind: "progress", phase: "wait", bytes: 0 };
/**
 * How long a stopping agent waits for the current run to end, in milliseconds. A hanging backup store must
 * not block the shutdown.
 */
const STOP_TIMEOUT_MS = 3000;
/** Time between two notices to clients that wait, in milliseconds. */
const WAITING_NOTICE_INTERVAL_MS = 30_000;
/**
 * The minimum interval between two unscheduled runs of the same kind, in milliseconds. Such a run either
 * repairs a broken backup chain, or removes old backups to free space in a failing target.
 */
const UNSCHEDULED_RUN_INTERVAL_MS = 60_000;

/**
 * What the scheduler can run. "opening" is the first listing of the backup target, and "remove" removes
 * expired backups.
 */
type RunKind = DueRun | "opening" | "remove";

/**
 * Runs the active agent's backups one at a time, both scheduled and requested backups. After each backup, the
 * scheduler removes expired backups.
 */
export class BackupScheduler {
  /**
   * The encryption key that takes effect before the next run. The key can't change during a run, because a
   * run must write and verify with the same key.
   */
  nextKey: BackupKey | undefined;
  readonly #queuedRequests: BackupRequest[] = [];
  #currentRunKind: RunKind | undefined;
  #currentRunPromise: Promise<void> = Promise.resolve();
  #isTargetListed = false;
  #nextListingAttemptAt = -Infinity;
  #lastUnscheduledRunAt = { repair: -Infinity, remove: -Infinity };
  #lastProgressAt = 0;
  #lastWaitingNoticeAt = 0;

  constructor(
    private readonly options: BackupSchedulerOptions,
    private readonly dependencies: BackupSchedulerDependencies,
  ) {}

  /**
   * True if the continuous backup may write segments: the backups in the store have been listed, none is
   * known to be lost, and no change of the encryption key is due.
   */
  get isOpen(): boolean {
    return (
      this.#isTargetListed &&
      this.dependencies.guard.loss === undefined &&
      !(this.#hasNewKey && this.#currentRunKind === undefined)
    );
  }

  /** The kind of the run in progress, if any. */
  get running(): string | undefined {
    return this.#currentRunKind;
  }

  /** Time since the last progress of the current run, in milliseconds. */
  get msSinceProgress(): number {
    return this.#currentRunKind === undefined ? 0 : this.dependencies.clock.now() - this.#lastProgressAt;
  }

  /** The newest backup that can be restored. */
  get last(): BackupRecord | undefined {
    return this.dependencies.catalog.newestRestorable;
  }

  /** The number of the running cluster's backups in the target. */
  get count(): number {
    return this.dependencies.catalog.ownHistory?.backups.length ?? 0;
  }

  /** Called regularly while this agent is active. Starts the next run that is due. */
  tick(): void {
    const { health, monitor, guard, evidence, retention, abort, clock } = this.dependencies;
    if (guard.loss !== undefined) this.#isTargetListed = false;
    health.reportLateness();
    if (this.isOpen) monitor.tick(evidence.isHistoryMismatch);
    if (this.#currentRunKind !== undefined) return this.#notifyWaiting();
    if (abort.signal.aborted || !this.#changeKey()) return;
    if (!this.#isTargetListed) {
      if (clock.now() < this.#nextListingAttemptAt) return;
      return this.#startRun("opening", () => this.#loadExistingBackups());
    }
    const request = this.#queuedRequests.shift();
    if (request !== undefined) return this.#startRun(request.kind, () => this.#backUp(request, true));
    // A target that is out of space accepts no backup, but expired backups are normally removed only after a
    // new backup. To break this deadlock, they are removed here.
    if (
      health.targetFault !== undefined &&
      this.#tryReserveUnscheduledRun("remove") &&
      retention.expired.length > 0
    )
      return this.#startRun("remove", () => this.#removeExpiredBackups());
    const dueRun = this.#nextRun();
    if (dueRun === "verify") this.#startRun(dueRun, () => this.#verify());
    else if (dueRun !== undefined)
      this.#startRun(dueRun, () => this.#backUp({ kind: dueRun, notify: () => undefined }));
  }

  /** Called instead of `tick` while another agent is active. The current run still finishes. */
  tickStandby(): void {
    this.#isTargetListed = false;
    this.dependencies.health.standBy();
    this.dependencies.monitor.standBy();
    this.dependencies.timestamps.clear();
    for (const { notify } of this.#queuedRequests.splice(0))
      notify({ kind: "failed", reason: "another agent took over" });
  }

  /**
   * Called instead of `tick` while it is unknown which agent is active. Another agent may be making backups
   * meanwhile.
   */
  tickUndecided(): void {
    this.dependencies.health.reportLateness();
  }

  request(request: BackupRequest): void {
    if (this.#queuedRequests.length >= QUEUED_REQUESTS_MAX)
      return request.notify({ kind: "failed", reason: "too many wait for a backup already" });
    /** While this permit is held, backups are allowed even though the target has lost earlier backups. */
    const lossPermit = request.acceptsLoss === true ? this.dependencies.guard.permitLoss() : undefined;
    const notify = (notice: BackupNotice): void => {
      if (notice.kind !== "progress") lossPermit?.[Symbol.dispose]();
      request.notify(notice);
    };
    this.#queuedRequests.push({ ...request, notify });
    this.#nextListingAttemptAt = -Infinity;
    request.notify(WAITING_NOTICE);
    this.tick();
  }

  /** Aborts the current run, and waits up to three seconds for it to end. No further run starts. */
  async stop(): Promise<void> {
    const { abort, continuous, merger } = this.dependencies;
    abort.abort();
    for (const { notify } of this.#queuedRequests.splice(0))
      notify({ kind: "failed", reason: "the agent stops" });
    await new Promise<void>((resolve) => {
      const timer = this.dependencies.clock.setTimer(STOP_TIMEOUT_MS, resolve);
      void Promise.all([this.#currentRunPromise, continuous?.work, merger.work]).finally(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  #nextRun(): DueRun | undefined {
    const { continuous, monitor, dueRuns, wall, logger } = this.dependencies;
    const allowsUnscheduledRun = continuous !== undefined || dueRuns.allowsExtra(wall.wallNow());
    const fullBackupReason =
      allowsUnscheduledRun && monitor.takeNewerForeignCluster()
        ? "another cluster has begun backups in the target"
        : continuous?.takeFullBackupReason();
    if (fullBackupReason !== undefined) {
      logger.info(`making a full backup${continuous ? " for the continuous one" : ""}`, {
        because: fullBackupReason,
      });
      return "full";
    }
    const dueRun = dueRuns.due(wall.wallNow());
    if (continuous === undefined)
      return dueRun === "full" || !allowsUnscheduledRun ? dueRun : (this.#repairRun() ?? dueRun);
    if (dueRun !== "full" || !continuous.endsWithFull) return dueRun;
    dueRuns.recordSuccess(dueRun, wall.wallNow());
    return undefined;
  }

  /**
   * Returns an unscheduled run if the newest backups can't be restored. The run is requested as incremental,
   * and falls back to a full backup if there is no intact backup to build on.
   */
  #repairRun(): DueRun | undefined {
    const { catalog, evidence, health, metrics } = this.dependencies;
    const chainFault = catalog.runningCluster && evidence.chainFault;
    if ((chainFault === undefined && !evidence.isLagUnknown) || !this.#tryReserveUnscheduledRun("repair"))
      return undefined;
    if (chainFault !== undefined && evidence.hadBackups) {
      metrics().runs.failed.value += 1;
      health.fail("the newest backups can't be restored", new Error(chainFault));
    }
    return "incremental";
  }

  #tryReserveUnscheduledRun(kind: "repair" | "remove"): boolean {
    const now = this.dependencies.clock.now();
    if (now - this.#lastUnscheduledRunAt[kind] < UNSCHEDULED_RUN_INTERVAL_MS) return false;
    this.#lastUnscheduledRunAt[kind] = now;
    return true;
  }

  get #hasNewKey(): boolean {
    return (
      this.nextKey !== undefined && this.nextKey.ids.join() !== this.dependencies.repository.key?.ids.join()
    );
  }

  /**
   * Switches to the new encryption key, if there is one. The backup store is then listed again, as if the
   * agent had started with the new key file. A backup with a former key is never the parent of an incremental
   * backup. Retention removes such a backup only if the key file still contains that key.
   *
   * @returns False while a continuous-backup segment or a merge of segments still uses the old key.
   */
  #changeKey(): boolean {
    const { repository, catalog, continuous, merger, monitor, logger } = this.dependencies;
    if (this.nextKey === undefined || !this.#hasNewKey) return true;
    if ((continuous?.work ?? merger.work ?? monitor.work) !== undefined) return false;
    const lostKeyIds = repository.key?.ids.filter((id) => this.nextKey?.findById(id) === undefined) ?? [];
    const logFields = { oldKeyId: repository.key?.id, keyId: this.nextKey.id };
    if (lostKeyIds.length === 0) logger.info("the key file has changed", logFields);
    else
      logger.warn(
        "the encryption key was replaced, and the key file lacks a former key. Add it as a further line: earlier backups need it",
        { ...logFields, lost: lostKeyIds },
      );
    repository.key = this.nextKey;
    catalog.invalidateAll();
    this.dependencies.evidence.reset();
    this.#isTargetListed = false;
    return true;
  }

  /**
   * Tells waiting clients that their backup request is still queued. A client gives up if it gets no message
   * for a while, and the current run may take hours.
   */
  #notifyWaiting(): void {
    const now = this.dependencies.clock.now();
    if (now - this.#lastWaitingNoticeAt < WAITING_NOTICE_INTERVAL_MS) return;
    this.#lastWaitingNoticeAt = now;
    for (const { notify } of this.#queuedRequests) notify(WAITING_NOTICE);
  }

  #startRun(runKind: RunKind, work: () => Promise<void>): void {
    this.#currentRunKind = runKind;
    this.#lastProgressAt = this.dependencies.clock.now();
    this.#currentRunPromise = work().finally(() => (this.#currentRunKind = undefined));
  }

  /** Lists the backups in the store, and derives from their dates which scheduled runs were missed. */
  async #loadExistingBackups(): Promise<void> {
    const { catalog, continuous, monitor, retention, health, clock, wall, logger, dueRuns } =
      this.dependencies;
    try {
      await monitor.listAndTrack();
      await retention.sweep();
      await continuous?.continueLastStream();
      const now = wall.wallNow();
      const { last: lastBackup } = this;
      if (lastBackup !== undefined) {
        if (lastBackup.createdAt > now)
          logger.warn("the last backup is dated in the future: the clock was ahead, or is behind now", {
            id: lastBackup.id,
          });
        health.recordExistingBackup(lastBackup.createdAt);
      }
      dueRuns.setLastRunTimes(
        catalog.backups.findLast(({ kind }) => kind === "full")?.createdAt ?? 0,
        lastBackup?.createdAt ?? 0,
        now,
      );
      this.#isTargetListed = true;
      health.targetFault = undefined;
      logger.info("makes the backups now", { backups: this.count, newest: lastBackup?.id });
    } catch (error) {
      this.#nextListingAttemptAt = clock.now() + this.options.retryMs;
      const reason = health.fail("the backups cannot be listed", error);
      for (const { notify } of this.#queuedRequests.splice(0)) notify({ kind: "failed", reason });
    }
  }

  async #backUp({ kind, notify, trace, bytesPerSecond }: BackupRequest, isRequested = false): Promise<void> {
    const {
      run: backupRun,
      monitor,
      dueRuns,
      timestamps,
      health,
      abort,
      clock,
      wall,
      logger,
      metrics,
      publish,
    } = this.dependencies;
    const startedAt = clock.now();
    const wallStartedAt = wall.wallNow();
    publish("started", { kind });
    const span = this.#startTrace("backup", trace);
    span?.setAttribute("backup.kind", kind);
    try {
      const reportProgress = (progress: RepositoryProgress): void => {
        this.#lastProgressAt = clock.now();
        notify({ kind: "progress", ...progress });
      };
      // A client that has requested a backup relies on the result at once. So the target is listed again
      // instead of trusting the last listing.
      if (isRequested) await monitor.list();
      const outcome = await backupRun.run(kind, {
        signal: abort.signal,
        progress: reportProgress,
        trace: span?.context,
        bytesPerSecond,
      });
      span?.setAttribute("backup.outcome", outcome.kind);
      if (outcome.isCurrent) health.recordSuccess(clock.now() - startedAt);
      health.targetFault = undefined;
      dueRuns.recordSuccess(outcome.kind === "made" ? outcome.manifest.kind : kind, wallStartedAt);
      if (outcome.kind === "nothing-new") {
        metrics().runs["nothing-new"].value += 1;
        logger.debug("nothing to back up", { since: outcome.since.id });
        publish("finished", { kind, made: false, since: outcome.since.id, revision: outcome.since.revision });
        return notify(toBackupNotice(outcome));
      }
      const { manifest } = outcome;
      span?.setAttribute("backup.kind", manifest.kind);
      span?.setAttribute("backup.id", manifest.id);
      span?.setAttribute("backup.bytes", manifest.data.bytes);
      const tookMs = Math.round(clock.now() - startedAt);
      timestamps.removeUpTo(manifest.revision);
      metrics().count(manifest, tookMs);
      const summary = summarizeBackup(manifest);
      logger.info("backed up", { ...summary, tookMs, traceparent: span?.context });
      publish("finished", { ...summary, made: true, tookMs });
      this.dependencies.onBackupMade({ ...manifest, bytes: manifest.data.bytes });
      notify(toBackupNotice(outcome));
    } catch (error) {
      span?.fail(error);
      dueRuns.recordFailure(kind, wallStartedAt);
      metrics().runs.failed.value += 1;
      notify({ kind: "failed", reason: health.reportMissedBackup(`the ${kind} backup failed`, error, span) });
      return;
    } finally {
      span?.end();
    }
    await this.#removeExpiredBackups(trace);
  }

  #removeExpiredBackups(trace?: TraceContext): Promise<void> {
    const { retention, clock } = this.dependencies;
    return retention.remove(() => (this.#lastProgressAt = clock.now()), trace);
  }

  async #verify(): Promise<void> {
    const { verification, health, dueRuns, clock, wall, logger, metrics, publish } = this.dependencies;
    const now = wall.wallNow();
    const recordProgress = (): void => void (this.#lastProgressAt = clock.now());
    const span = this.#startTrace("verify");
    try {
      const newestBackup = this.last;
      if (newestBackup !== undefined) span?.setAttribute("backup.id", newestBackup.id);
      const { isComplete, ...result } = await verification.run(newestBackup, recordProgress);
      if (isComplete) dueRuns.recordSuccess("verify", now);
      if (newestBackup !== undefined) health.verification = { at: wall.wallNow(), hasPassed: true };
      metrics().verifications.passed.value += 1;
      logger.info("verified", { ...result, traceparent: span?.context });
      publish("verified", { ...result });
    } catch (error) {
      span?.fail(error);
      dueRuns.recordFailure("verify", now);
      health.verification = { at: wall.wallNow(), hasPassed: false };
      metrics().verifications.failed.value += 1;
      health.fail("the verification failed", error, span);
    } finally {
      span?.end();
    }
  }

  #startTrace(name: "backup" | "verify", parent?: TraceContext): Span | undefined {
    const spanKind = name === "backup" && parent !== undefined ? "server" : "internal";
    return this.dependencies.tracer.startRequest(`backup-agent ${name}`, parent, undefined, {
      kind: spanKind,
    });
  }
}
