import { messageOf } from "@quorate/base";
import {
  planRetention,
  type BackupCatalog,
  type BackupKind,
  type BackupRecord,
  type BackupRepository,
  type RetentionPolicy,
  type RepositoryProgress,
  type BackupKey,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import type { Logger, Span, TraceContext, Tracer } from "@quorate/service";
import type { AgentMetrics } from "../agent-metrics";
import { summaryOf, type BackupNotice } from "../agent-status";
import type { WallClock } from "../wall-clock";
import type { BackupHealth, BackupHealthDependencies } from "./backup-health";
import type { BackupRun } from "./backup-run";
import type { ContinuousBackup } from "./continuous-backup";
import type { DueRun, DueRuns } from "./due-runs";
import { inSpan } from "./in-span";
import type { MadeBackup } from "../backup-events";
import type { PieceMerger } from "./piece-merger";
import type { RevisionMarks } from "./revision-marks";
import type { Verification } from "./verification";

export interface BackupSchedulerOptions {
  readonly retention: RetentionPolicy;
  /** Time between attempts to list the backups in the store, in milliseconds. */
  readonly retryMs: number;
}

export interface BackupSchedulerDependencies {
  readonly run: BackupRun;
  readonly verification: Verification;
  /** `undefined` without continuous backup. */
  readonly continuous: ContinuousBackup | undefined;
  readonly merger: PieceMerger;
  readonly health: BackupHealth;
  readonly repository: BackupRepository;
  /** Lists the backups of `repository`. */
  readonly catalog: BackupCatalog;
  readonly due: DueRuns;
  readonly marks: RevisionMarks;
  readonly clock: Clock;
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly metrics: () => AgentMetrics;
  /** Aborted by `stop`. */
  readonly abort: AbortController;
  readonly publish: BackupHealthDependencies["publish"];
  /** For the cluster's timeline. */
  readonly made: (backup: MadeBackup) => void;
}

/** A backup that a client requested. */
export interface BackupRequest {
  readonly kind: BackupKind;
  /** Sends the client the progress, and at last the result. */
  readonly notify: (notice: BackupNotice) => void;
  /** The trace context of the client, whose sampling decision holds. */
  readonly trace?: TraceContext | undefined;
}

/** Largest number of requests that wait for the running backup. Further ones are refused. */
const REQUESTS_MAX = 8;
const WAITING: BackupNotice = { kind: "progress", phase: "wait", bytes: 0 };
/** Time for the current run to end when the agent stops, in milliseconds. A store that hangs may not hold up the end. */
const STOP_MS = 3000;
/** Time between two notices to clients that wait, in milliseconds. */
const WAITING_MS = 30_000;
/** The store is listed again after this time, in milliseconds, because other programs may add or remove backups. */
const REFRESH_MS = 60 * 60 * 1000;

/** Makes the backups of the active agent, one at a time: scheduled and requested ones. After each it removes old backups. */
export class BackupScheduler {
  /** Replaces the encryption key before the next run. One run must write and verify with one key. */
  nextKey: BackupKey | undefined;
  readonly #requests: BackupRequest[] = [];
  #running: DueRun | "opening" | undefined;
  #work: Promise<void> = Promise.resolve();
  #isOpen = false;
  #openAt = -Infinity;
  #refreshedAt = -Infinity;
  #progressAt = 0;
  #waitingNoticeAt = 0;

  constructor(
    private readonly options: BackupSchedulerOptions,
    private readonly dependencies: BackupSchedulerDependencies,
  ) {}

  /** True if pieces may be written: the backups in the store are known, and no new key waits. */
  get isOpen(): boolean {
    return this.#isOpen && !(this.#hasNewKey && this.#running === undefined);
  }

  get running(): string | undefined {
    return this.#running;
  }

  /** Time since the last progress of the current run, in milliseconds. */
  get stillMs(): number {
    return this.#running === undefined ? 0 : this.dependencies.clock.now() - this.#progressAt;
  }

  get last(): BackupRecord | undefined {
    const { catalog } = this.dependencies;
    const last = catalog.backups.at(-1);
    // The first pieces of a stream are written before its full backup is complete.
    return last?.stream === undefined ? last : catalog.newestRestorable;
  }

  get count(): number {
    return this.dependencies.catalog.backups.length;
  }

  /** Called regularly while this agent is active. Starts the next run that is due. */
  tick(): void {
    const { health, merger, abort, clock } = this.dependencies;
    health.reportLateness();
    if (this.isOpen) merger.tick();
    if (this.#running !== undefined) return this.#notifyWaiting();
    if (abort.signal.aborted || !this.#changeKey()) return;
    if (!this.#isOpen) {
      if (clock.now() < this.#openAt) return;
      return this.#begin("opening", () => this.#open());
    }
    const request = this.#requests.shift();
    if (request !== undefined) return this.#begin(request.kind, () => this.#backUp(request));
    const run = this.#nextRun();
    if (run === "verify") this.#begin(run, () => this.#verify());
    else if (run !== undefined) this.#begin(run, () => this.#backUp({ kind: run, notify: () => undefined }));
  }

  /** Called instead of `tick` while another agent is active. The current run still finishes. */
  tickStandby(): void {
    this.#isOpen = false;
    this.dependencies.health.standBy();
    this.dependencies.marks.clear();
    for (const { notify } of this.#requests.splice(0))
      notify({ kind: "failed", reason: "another agent took over" });
  }

  /** Called instead of `tick` while it is unknown which agent is active. Another one may make backups meanwhile. */
  tickUndecided(): void {
    this.#refreshedAt = -Infinity;
    this.dependencies.health.reportLateness();
  }

  request(request: BackupRequest): void {
    if (this.#requests.length >= REQUESTS_MAX)
      return request.notify({ kind: "failed", reason: "too many wait for a backup already" });
    this.#requests.push(request);
    request.notify(WAITING);
    this.tick();
  }

  /** Aborts the current run, and waits for its end for three seconds. No further one starts. */
  async stop(): Promise<void> {
    const { abort, continuous, merger } = this.dependencies;
    abort.abort();
    for (const { notify } of this.#requests.splice(0)) notify({ kind: "failed", reason: "the agent stops" });
    await new Promise<void>((resolve) => {
      const timer = this.dependencies.clock.setTimer(STOP_MS, resolve);
      void Promise.all([this.#work, continuous?.work, merger.work]).finally(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  #nextRun(): DueRun | undefined {
    const { continuous, due, wall, logger } = this.dependencies;
    const because = continuous?.takeFullBackup();
    if (because !== undefined) logger.info("making a full backup for the continuous one", { because });
    const run = because === undefined ? due.due(wall.wallNow()) : "full";
    if (run !== "full" || continuous?.endsWithFull !== true) return run;
    due.done(run, wall.wallNow());
    return undefined;
  }

  get #hasNewKey(): boolean {
    return this.nextKey !== undefined && this.nextKey.id !== this.dependencies.repository.key?.id;
  }

  /**
   * Lists the store anew, as a start with this key would. So the backups of the old key are neither continued nor removed.
   *
   * @returns False while a piece or a merge still uses the old key.
   */
  #changeKey(): boolean {
    const { repository, catalog, continuous, merger, logger } = this.dependencies;
    if (this.nextKey === undefined || !this.#hasNewKey) return true;
    if (continuous?.work !== undefined || merger.work !== undefined) return false;
    logger.warn("the encryption key was replaced: keep the old key, because earlier backups need it", {
      oldKeyId: repository.key?.id,
      keyId: this.nextKey.id,
    });
    repository.key = this.nextKey;
    catalog.forgetAll();
    this.#isOpen = false;
    return true;
  }

  /** Clients give up after a silence, and the current run may take hours. */
  #notifyWaiting(): void {
    const now = this.dependencies.clock.now();
    if (now - this.#waitingNoticeAt < WAITING_MS) return;
    this.#waitingNoticeAt = now;
    for (const { notify } of this.#requests) notify(WAITING);
  }

  #begin(run: DueRun | "opening", work: () => Promise<void>): void {
    this.#running = run;
    this.#progressAt = this.dependencies.clock.now();
    this.#work = work().finally(() => (this.#running = undefined));
  }

  /** Lists the backups in the store. They show which runs were missed. */
  async #open(): Promise<void> {
    const { catalog, continuous, health, clock, wall, logger, due } = this.dependencies;
    try {
      await this.#refresh();
      await continuous?.resume();
      const now = wall.wallNow();
      const { last } = this;
      if (last !== undefined) {
        if (last.createdAt > now)
          logger.warn("the last backup is dated in the future: the clock was ahead, or is behind now", {
            id: last.id,
          });
        health.found(last.createdAt);
      }
      due.takeOver(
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

  /** Finds backups that other programs added or removed, and deletes the data of unfinished ones. */
  async #refresh(): Promise<void> {
    const { catalog, clock, logger } = this.dependencies;
    for (const { id, error } of await catalog.refresh())
      logger.error("backup cannot be used", { id, reason: error.message });
    this.#refreshedAt = clock.now();
    await this.#sweep();
  }

  async #backUp({ kind, notify, trace }: BackupRequest): Promise<void> {
    const { run, due, marks, health, abort, clock, wall, logger, metrics, publish } = this.dependencies;
    const startedAt = clock.now();
    const wallStartedAt = wall.wallNow();
    publish("started", { kind });
    const span = this.#startTrace("backup", trace);
    span?.setAttribute("backup.kind", kind);
    try {
      const progress = ({ phase, bytes }: RepositoryProgress): void => {
        this.#progressAt = clock.now();
        notify({ kind: "progress", phase, bytes });
      };
      const outcome = await run.run(kind, { signal: abort.signal, progress, trace: span?.context });
      span?.setAttribute("backup.outcome", outcome.kind);
      health.succeeded(clock.now() - startedAt);
      health.targetFault = undefined;
      due.done(outcome.kind === "made" ? outcome.manifest.kind : kind, wallStartedAt);
      if (outcome.kind === "nothing-new") {
        metrics().runs["nothing-new"].value += 1;
        logger.debug("nothing to back up", { since: outcome.since.id });
        publish("finished", { kind, made: false, since: outcome.since.id, revision: outcome.since.revision });
        return notify({ kind: "nothing-new", since: summaryOf(outcome.since) });
      }
      const { manifest } = outcome;
      span?.setAttribute("backup.kind", manifest.kind);
      span?.setAttribute("backup.id", manifest.id);
      span?.setAttribute("backup.bytes", manifest.data.bytes);
      const tookMs = Math.round(clock.now() - startedAt);
      marks.forget(manifest.revision);
      metrics().count(manifest, tookMs);
      const summary = summaryOf(manifest);
      logger.info("backed up", { ...summary, tookMs, traceparent: span?.context });
      publish("finished", { ...summary, made: true, tookMs });
      this.dependencies.made({ ...manifest, bytes: manifest.data.bytes });
      notify({ kind: "made", backup: summary });
    } catch (error) {
      span?.fail(error);
      due.failed(kind, wallStartedAt);
      metrics().runs.failed.value += 1;
      notify({ kind: "failed", reason: health.missed(`the ${kind} backup failed`, error, span) });
      return;
    } finally {
      span?.end();
    }
    await this.#removeOld(trace);
  }

  /** Removes the backups that the retention policy drops. A failure costs only space. */
  async #removeOld(trace: TraceContext | undefined): Promise<void> {
    const { catalog, clock, wall, logger, metrics } = this.dependencies;
    const planned = (): readonly BackupRecord[] =>
      planRetention(catalog.backups, this.options.retention, wall.wallNow()).drop;
    try {
      // Another program may have made an incremental backup on one that is about to be removed.
      if (planned().length > 0 || clock.now() - this.#refreshedAt >= REFRESH_MS) await this.#refresh();
      for (const backup of planned().toReversed()) {
        const span = this.#startTrace("remove", trace);
        span?.setAttribute("backup.id", backup.id);
        await inSpan(span, () => catalog.remove(backup));
        this.#progressAt = clock.now();
        metrics().removed.value += 1;
        logger.info("removed a backup that the retention rules no longer keep", { id: backup.id });
      }
    } catch (error) {
      logger.warn("old backups could not be removed", { reason: messageOf(error) });
    }
  }

  /** Deletes data of unfinished backups. Many bucket policies don't allow this, and backups work without it. */
  async #sweep(): Promise<void> {
    const { repository, wall, logger } = this.dependencies;
    try {
      const swept = await repository.sweep(wall.wallNow());
      if (swept > 0) logger.info("deleted data of unfinished backups", { count: swept });
    } catch (error) {
      logger.warn("data of unfinished backups could not be deleted", { reason: messageOf(error) });
    }
  }

  async #verify(): Promise<void> {
    const { verification, health, due, clock, wall, logger, metrics, publish } = this.dependencies;
    const now = wall.wallNow();
    const progress = (): void => void (this.#progressAt = clock.now());
    const span = this.#startTrace("verify");
    try {
      const newest = this.last;
      if (newest !== undefined) span?.setAttribute("backup.id", newest.id);
      const { isComplete, ...facts } = await verification.run(newest, progress);
      if (isComplete) due.done("verify", now);
      metrics().verifications.passed.value += 1;
      logger.info("verified", { ...facts, traceparent: span?.context });
      publish("verified", { ...facts });
    } catch (error) {
      span?.fail(error);
      due.failed("verify", now);
      metrics().verifications.failed.value += 1;
      health.fail("the verification failed", error, span);
    } finally {
      span?.end();
    }
  }

  #startTrace(name: "backup" | "verify" | "remove", parent?: TraceContext): Span | undefined {
    const kind = name === "backup" && parent !== undefined ? "server" : "internal";
    return this.dependencies.tracer.startRequest(`backup-agent ${name}`, parent, undefined, { kind });
  }
}
