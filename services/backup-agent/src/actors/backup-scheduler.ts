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
  readonly run: BackupRun;
  readonly verification: Verification;
  /** `undefined` without continuous backup. */
  readonly continuous: ContinuousBackup | undefined;
  readonly merger: SegmentMerger;
  readonly monitor: TargetMonitor;
  readonly guard: TargetGuard;
  readonly retention: BackupRetention;
  readonly evidence: BackupEvidence;
  readonly health: BackupHealth;
  readonly repository: BackupRepository;
  /** Lists the backups of `repository`. */
  readonly catalog: BackupCatalog;
  readonly dueRuns: DueRuns;
  readonly timestamps: RevisionTimestamps;
  readonly clock: Clock;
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
  /** Sends the client the progress, and at last the result. */
  readonly notify: (notice: BackupNotice) => void;
  /** The trace context of the client, whose sampling decision holds. */
  readonly trace?: TraceContext | undefined;
  /** The read rate. The default is that of scheduled backups. */
  readonly bytesPerSecond?: number | undefined;
  /** The backup is made even if the target has lost the earlier ones. */
  readonly acceptsLoss?: boolean;
}

/** Largest number of requests that wait for the running backup. Further ones are refused. */
const REQUESTS_MAX = 8;
const WAITING: BackupNotice = { kind: "progress", phase: "wait", bytes: 0 };
/**
 * Time for the current run to end when the agent stops, in milliseconds. A store that hangs may not hold up
 * the end.
 */
const STOP_TIMEOUT_MS = 3000;
/** Time between two notices to clients that wait, in milliseconds. */
const WAITING_NOTICE_INTERVAL_MS = 30_000;
/**
 * The shortest time between two repairs of a chain, and between two attempts to make room in a failing
 * target, in milliseconds.
 */
const EXTRA_RUN_INTERVAL_MS = 60_000;

type RunKind = DueRun | "opening" | "remove";

/**
 * Makes the backups of the active agent, one at a time: scheduled and requested ones. After each it removes
 * old backups.
 */
export class BackupScheduler {
  /** Replaces the encryption key before the next run. One run must write and verify with one key. */
  nextKey: BackupKey | undefined;
  readonly #requests: BackupRequest[] = [];
  #running: RunKind | undefined;
  #work: Promise<void> = Promise.resolve();
  #isOpen = false;
  #openAt = -Infinity;
  #extraRunAt = { repair: -Infinity, remove: -Infinity };
  #progressAt = 0;
  #waitingNoticeAt = 0;

  constructor(
    private readonly options: BackupSchedulerOptions,
    private readonly dependencies: BackupSchedulerDependencies,
  ) {}

  /** True if segments may be written: the backups in the store are known, and no key change is pending. */
  get isOpen(): boolean {
    return (
      this.#isOpen &&
      this.dependencies.guard.loss === undefined &&
      !(this.#hasNewKey && this.#running === undefined)
    );
  }

  get running(): string | undefined {
    return this.#running;
  }

  /** Time since the last progress of the current run, in milliseconds. */
  get msSinceProgress(): number {
    return this.#running === undefined ? 0 : this.dependencies.clock.now() - this.#progressAt;
  }

  get last(): BackupRecord | undefined {
    return this.dependencies.catalog.newestRestorable;
  }

  get count(): number {
    return this.dependencies.catalog.ownHistory?.backups.length ?? 0;
  }

  /** Called regularly while this agent is active. Starts the next run that is due. */
  tick(): void {
    const { health, monitor, guard, evidence, retention, abort, clock } = this.dependencies;
    if (guard.loss !== undefined) this.#isOpen = false;
    health.reportLateness();
    if (this.isOpen) monitor.tick(evidence.isHistoryMismatch);
    if (this.#running !== undefined) return this.#notifyWaiting();
    if (abort.signal.aborted || !this.#changeKey()) return;
    if (!this.#isOpen) {
      if (clock.now() < this.#openAt) return;
      return this.#begin("opening", () => this.#open());
    }
    const request = this.#requests.shift();
    if (request !== undefined) return this.#begin(request.kind, () => this.#backUp(request, true));
    // A full target accepts no backup, and old backups are normally removed only after a new one. So they are
    // removed here.
    if (
      health.targetFault !== undefined &&
      this.#tryReserveExtraRun("remove") &&
      retention.expired.length > 0
    )
      return this.#begin("remove", () => this.#removeOld());
    const run = this.#nextRun();
    if (run === "verify") this.#begin(run, () => this.#verify());
    else if (run !== undefined) this.#begin(run, () => this.#backUp({ kind: run, notify: () => undefined }));
  }

  /** Called instead of `tick` while another agent is active. The current run still finishes. */
  tickStandby(): void {
    this.#isOpen = false;
    this.dependencies.health.standBy();
    this.dependencies.monitor.standBy();
    this.dependencies.timestamps.clear();
    for (const { notify } of this.#requests.splice(0))
      notify({ kind: "failed", reason: "another agent took over" });
  }

  /**
   * Called instead of `tick` while it is unknown which agent is active. Another one may make backups
   * meanwhile.
   */
  tickUndecided(): void {
    this.dependencies.health.reportLateness();
  }

  request(request: BackupRequest): void {
    if (this.#requests.length >= REQUESTS_MAX)
      return request.notify({ kind: "failed", reason: "too many wait for a backup already" });
    const permit = request.acceptsLoss === true ? this.dependencies.guard.permitLoss() : undefined;
    const notify = (notice: BackupNotice): void => {
      if (notice.kind !== "progress") permit?.[Symbol.dispose]();
      request.notify(notice);
    };
    this.#requests.push({ ...request, notify });
    this.#openAt = -Infinity;
    request.notify(WAITING);
    this.tick();
  }

  /** Aborts the current run, and waits for its end for three seconds. No further one starts. */
  async stop(): Promise<void> {
    const { abort, continuous, merger } = this.dependencies;
    abort.abort();
    for (const { notify } of this.#requests.splice(0)) notify({ kind: "failed", reason: "the agent stops" });
    await new Promise<void>((resolve) => {
      const timer = this.dependencies.clock.setTimer(STOP_TIMEOUT_MS, resolve);
      void Promise.all([this.#work, continuous?.work, merger.work]).finally(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  #nextRun(): DueRun | undefined {
    const { continuous, monitor, dueRuns: due, wall, logger } = this.dependencies;
    const allowsExtraRun = continuous !== undefined || due.allowsExtra(wall.wallNow());
    const reason =
      allowsExtraRun && monitor.takeNewerForeignCluster()
        ? "another cluster has begun backups in the target"
        : continuous?.takeFullBackupReason();
    if (reason !== undefined) {
      logger.info(`making a full backup${continuous ? " for the continuous one" : ""}`, { because: reason });
      return "full";
    }
    const run = due.due(wall.wallNow());
    if (continuous === undefined) return run === "full" || !allowsExtraRun ? run : (this.#repairRun() ?? run);
    if (run !== "full" || !continuous.endsWithFull) return run;
    due.recordSuccess(run, wall.wallNow());
    return undefined;
  }

  /**
   * Returns an extra run if the newest backups can't be restored. An incremental backup becomes a full one if
   * it has nothing to continue.
   */
  #repairRun(): DueRun | undefined {
    const { catalog, evidence, health, metrics } = this.dependencies;
    const fault = catalog.running && evidence.chainFault;
    if ((fault === undefined && !evidence.isLagUnknown) || !this.#tryReserveExtraRun("repair"))
      return undefined;
    if (fault !== undefined && evidence.hadBackups) {
      metrics().runs.failed.value += 1;
      health.fail("the newest backups can't be restored", new Error(fault));
    }
    return "incremental";
  }

  #tryReserveExtraRun(kind: "repair" | "remove"): boolean {
    const now = this.dependencies.clock.now();
    if (now - this.#extraRunAt[kind] < EXTRA_RUN_INTERVAL_MS) return false;
    this.#extraRunAt[kind] = now;
    return true;
  }

  get #hasNewKey(): boolean {
    return (
      this.nextKey !== undefined && this.nextKey.ids.join() !== this.dependencies.repository.key?.ids.join()
    );
  }

  /**
   * Switches to a new encryption key, if there is one. The store is then listed again, as after a start with
   * this key file. Backups with a former key are not continued, and are removed only if the key file still
   * has that key.
   *
   * @returns False while a segment or a merge still uses the old key.
   */
  #changeKey(): boolean {
    const { repository, catalog, continuous, merger, monitor, logger } = this.dependencies;
    if (this.nextKey === undefined || !this.#hasNewKey) return true;
    if ((continuous?.work ?? merger.work ?? monitor.work) !== undefined) return false;
    const lost = repository.key?.ids.filter((id) => this.nextKey?.findById(id) === undefined) ?? [];
    const logFields = { oldKeyId: repository.key?.id, keyId: this.nextKey.id };
    if (lost.length === 0) logger.info("the key file has changed", logFields);
    else
      logger.warn(
        "the encryption key was replaced, and the key file lacks a former key. Add it as a further line: earlier backups need it",
        { ...logFields, lost },
      );
    repository.key = this.nextKey;
    catalog.forgetAll();
    this.dependencies.evidence.reset();
    this.#isOpen = false;
    return true;
  }

  /**
   * Tells waiting clients that their request is still queued. They give up if they hear nothing, and the
   * current run may take hours.
   */
  #notifyWaiting(): void {
    const now = this.dependencies.clock.now();
    if (now - this.#waitingNoticeAt < WAITING_NOTICE_INTERVAL_MS) return;
    this.#waitingNoticeAt = now;
    for (const { notify } of this.#requests) notify(WAITING);
  }

  #begin(run: RunKind, work: () => Promise<void>): void {
    this.#running = run;
    this.#progressAt = this.dependencies.clock.now();
    this.#work = work().finally(() => (this.#running = undefined));
  }

  /** Lists the backups in the store. They show which runs were missed. */
  async #open(): Promise<void> {
    const {
      catalog,
      continuous,
      monitor,
      retention,
      health,
      clock,
      wall,
      logger,
      dueRuns: due,
    } = this.dependencies;
    try {
      await monitor.listAndTrack();
      await retention.sweep();
      await continuous?.continueLastStream();
      const now = wall.wallNow();
      const { last } = this;
      if (last !== undefined) {
        if (last.createdAt > now)
          logger.warn("the last backup is dated in the future: the clock was ahead, or is behind now", {
            id: last.id,
          });
        health.recordExistingBackup(last.createdAt);
      }
      due.setLastRunTimes(
        catalog.backups.findLast(({ kind }) => kind === "full")?.createdAt ?? 0,
        last?.createdAt ?? 0,
        now,
      );
      this.#isOpen = true;
      health.targetFault = undefined;
      logger.info("makes the backups now", { backups: this.count, newest: last?.id });
    } catch (error) {
      this.#openAt = clock.now() + this.options.retryMs;
      const reason = health.fail("the backups cannot be listed", error);
      for (const { notify } of this.#requests.splice(0)) notify({ kind: "failed", reason });
    }
  }

  async #backUp({ kind, notify, trace, bytesPerSecond }: BackupRequest, isRequested = false): Promise<void> {
    const {
      run,
      monitor,
      dueRuns: due,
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
      const progress = (step: RepositoryProgress): void => {
        this.#progressAt = clock.now();
        notify({ kind: "progress", ...step });
      };
      // The client relies on the response at once, so the last listing is too old.
      if (isRequested) await monitor.list();
      const outcome = await run.run(kind, {
        signal: abort.signal,
        progress,
        trace: span?.context,
        bytesPerSecond,
      });
      span?.setAttribute("backup.outcome", outcome.kind);
      if (outcome.isCurrent) health.recordSuccess(clock.now() - startedAt);
      health.targetFault = undefined;
      due.recordSuccess(outcome.kind === "made" ? outcome.manifest.kind : kind, wallStartedAt);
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
      due.recordFailure(kind, wallStartedAt);
      metrics().runs.failed.value += 1;
      notify({ kind: "failed", reason: health.reportMissedBackup(`the ${kind} backup failed`, error, span) });
      return;
    } finally {
      span?.end();
    }
    await this.#removeOld(trace);
  }

  #removeOld(trace?: TraceContext): Promise<void> {
    const { retention, clock } = this.dependencies;
    return retention.remove(() => (this.#progressAt = clock.now()), trace);
  }

  async #verify(): Promise<void> {
    const { verification, health, dueRuns: due, clock, wall, logger, metrics, publish } = this.dependencies;
    const now = wall.wallNow();
    const progress = (): void => void (this.#progressAt = clock.now());
    const span = this.#startTrace("verify");
    try {
      const newest = this.last;
      if (newest !== undefined) span?.setAttribute("backup.id", newest.id);
      const { isComplete, ...result } = await verification.run(newest, progress);
      if (isComplete) due.recordSuccess("verify", now);
      if (newest !== undefined) health.verification = { at: wall.wallNow(), hasPassed: true };
      metrics().verifications.passed.value += 1;
      logger.info("verified", { ...result, traceparent: span?.context });
      publish("verified", { ...result });
    } catch (error) {
      span?.fail(error);
      due.recordFailure("verify", now);
      health.verification = { at: wall.wallNow(), hasPassed: false };
      metrics().verifications.failed.value += 1;
      health.fail("the verification failed", error, span);
    } finally {
      span?.end();
    }
  }

  #startTrace(name: "backup" | "verify", parent?: TraceContext): Span | undefined {
    const kind = name === "backup" && parent !== undefined ? "server" : "internal";
    return this.dependencies.tracer.startRequest(`backup-agent ${name}`, parent, undefined, { kind });
  }
}
