import { messageOf } from "@quorate/base";
import {
  BlobStoreError,
  chainOf,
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
import { scratchHash } from "@quorate/restore";
import type { Logger, Span, TraceContext, Tracer } from "@quorate/service";
import type { AgentMetrics } from "../agent-metrics";
import { summaryOf, type BackupNotice } from "../agent-status";
import type { WallClock } from "../wall-clock";
import { unlessAborted, type BackupRun } from "./backup-run";
import type { DueRun, DueRuns } from "./due-runs";
import { inSpan } from "./in-span";
import type { MadeBackup } from "../backup-events";
import type { RevisionMarks } from "./revision-marks";

export interface BackupSchedulerOptions {
  readonly retention: RetentionPolicy;
  /** Backups are late after this time without a new one, in milliseconds. */
  readonly lateAfterMs: number;
  readonly scratchDirectory: string;
  /** Time between attempts to list the backups in the store, in milliseconds. */
  readonly retryMs: number;
}

export interface BackupSchedulerDependencies {
  readonly run: BackupRun;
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
  readonly publish: (event: BackupEventName, facts: Readonly<Record<string, unknown>>) => void;
  /** For the cluster's timeline. */
  readonly made: (backup: MadeBackup) => void;
  readonly failed: (text: string) => void;
}

export type BackupEventName = "started" | "finished" | "failed" | "late" | "verified";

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
  readonly #abort = new AbortController();
  #running: DueRun | "opening" | undefined;
  #work: Promise<void> = Promise.resolve();
  #isOpen = false;
  #openAt = -Infinity;
  #refreshedAt = -Infinity;
  #progressAt = 0;
  #successAt: number | undefined;
  /** Monotonic time of the last backup, or of the moment at which this agent became active. */
  #lastGoodAt: number;
  /**
   * Monotonic time of the newest backup that was in the store at the start. After a failed run, lateness is measured from here. Before
   * that, the backup may be old only because the cluster has not changed.
   */
  #foundAt = Infinity;
  #failure: { readonly at: number; readonly reason: string } | undefined;
  #targetFault: string | undefined;
  #isLateReported = false;
  #waitingNoticeAt = 0;

  constructor(
    private readonly options: BackupSchedulerOptions,
    private readonly dependencies: BackupSchedulerDependencies,
  ) {
    this.#lastGoodAt = dependencies.clock.now();
  }

  get running(): string | undefined {
    return this.#running;
  }

  /** Time since the last progress of the current run, in milliseconds. */
  get stillMs(): number {
    return this.#running === undefined ? 0 : this.dependencies.clock.now() - this.#progressAt;
  }

  /** Says that backups are late, and why; `undefined` if they are not. */
  get lateness(): string | undefined {
    const lateMs = this.dependencies.clock.now() - this.#lastGoodAt;
    if (lateMs <= this.options.lateAfterMs) return undefined;
    const why = this.#failure === undefined ? "" : `; last failure: ${this.#failure.reason}`;
    return `no backup for ${Math.floor(lateMs / 1000)} s${why}`;
  }

  get last(): BackupRecord | undefined {
    return this.dependencies.catalog.backups.at(-1);
  }

  get count(): number {
    return this.dependencies.catalog.backups.length;
  }

  /** Time of the last backup, in milliseconds since 1970. */
  get successAt(): number | undefined {
    return this.#successAt;
  }

  get failure(): { readonly at: number; readonly reason: string } | undefined {
    return this.#failure;
  }

  get targetFault(): string | undefined {
    return this.#targetFault;
  }

  /** Called regularly while this agent is active. Starts the next run that is due. */
  tick(): void {
    this.#reportLateness();
    if (this.#running !== undefined) return this.#notifyWaiting();
    if (this.#abort.signal.aborted) return;
    this.#changeKey();
    if (!this.#isOpen) {
      if (this.dependencies.clock.now() < this.#openAt) return;
      return this.#begin("opening", () => this.#open());
    }
    const request = this.#requests.shift();
    if (request !== undefined) return this.#begin(request.kind, () => this.#backUp(request));
    const run = this.dependencies.due.due(this.dependencies.wall.wallNow());
    if (run === "verify") this.#begin(run, () => this.#verify());
    else if (run !== undefined) this.#begin(run, () => this.#backUp({ kind: run, notify: () => undefined }));
  }

  /** Called instead of `tick` while another agent is active. The current run still finishes. */
  tickStandby(): void {
    this.#isOpen = false;
    this.#targetFault = undefined;
    this.#isLateReported = false;
    this.#lastGoodAt = this.dependencies.clock.now();
    this.dependencies.marks.clear();
    for (const { notify } of this.#requests.splice(0))
      notify({ kind: "failed", reason: "another agent took over" });
  }

  /** Called instead of `tick` while it is unknown which agent is active. Another one may make backups meanwhile. */
  tickUndecided(): void {
    this.#refreshedAt = -Infinity;
    this.#reportLateness();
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
    this.#abort.abort();
    for (const { notify } of this.#requests.splice(0)) notify({ kind: "failed", reason: "the agent stops" });
    await new Promise<void>((resolve) => {
      const timer = this.dependencies.clock.setTimer(STOP_MS, resolve);
      void this.#work.finally(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /** Lists the store anew, as a start with this key would. So the backups of the old key are neither continued nor removed. */
  #changeKey(): void {
    const { repository, catalog, logger } = this.dependencies;
    if (this.nextKey === undefined || this.nextKey.id === repository.key?.id) return;
    logger.warn("the encryption key was replaced: keep the old key, because earlier backups need it", {
      oldKeyId: repository.key?.id,
      keyId: this.nextKey.id,
    });
    repository.key = this.nextKey;
    catalog.forgetAll();
    this.#isOpen = false;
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
    const { catalog, clock, wall, logger, due } = this.dependencies;
    try {
      await this.#refresh();
      const now = wall.wallNow();
      const { last } = this;
      if (last !== undefined) {
        if (last.createdAt > now)
          logger.warn("the last backup is dated in the future: the clock was ahead, or is behind now", {
            id: last.id,
          });
        this.#successAt = last.createdAt;
        this.#foundAt = clock.now() - Math.max(0, now - last.createdAt);
      }
      due.takeOver(
        catalog.backups.findLast(({ kind }) => kind === "full")?.createdAt ?? 0,
        last?.createdAt ?? 0,
        now,
      );
      this.#isOpen = true;
      this.#targetFault = undefined;
      logger.info("makes the backups now", { backups: this.count, newest: last?.id });
    } catch (error) {
      this.#openAt = clock.now() + this.options.retryMs;
      const reason = this.#fail("the backups cannot be listed", error);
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
    const { run, due, marks, clock, wall, logger, metrics, publish } = this.dependencies;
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
      const outcome = await run.run(kind, this.#abort.signal, progress, span?.context);
      span?.setAttribute("backup.outcome", outcome.kind);
      this.#successAt = wallStartedAt;
      this.#lastGoodAt = startedAt;
      this.#foundAt = Infinity;
      this.#targetFault = undefined;
      this.#isLateReported = false;
      metrics().runs[outcome.kind].value += 1;
      due.done(outcome.kind === "made" ? outcome.manifest.kind : kind, wallStartedAt);
      if (outcome.kind === "nothing-new") {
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
      metrics().durations[manifest.kind].observe(tookMs / 1000);
      metrics().bytes.value += manifest.data.bytes;
      const summary = summaryOf(manifest);
      logger.info("backed up", { ...summary, tookMs, traceparent: span?.context });
      publish("finished", { ...summary, made: true, tookMs });
      this.dependencies.made({ ...manifest, bytes: manifest.data.bytes });
      notify({ kind: "made", backup: summary });
    } catch (error) {
      span?.fail(error);
      due.failed(kind, wallStartedAt);
      this.#lastGoodAt = Math.min(this.#lastGoodAt, this.#foundAt);
      metrics().runs.failed.value += 1;
      notify({ kind: "failed", reason: this.#fail(`the ${kind} backup failed`, error, span) });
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

  /** Restores the newest backup with its whole chain, and compares its HashKV with the member's. */
  async #verify(): Promise<void> {
    const { repository, catalog, due, clock, wall, logger, metrics, publish } = this.dependencies;
    const now = wall.wallNow();
    const progress = (): void => void (this.#progressAt = clock.now());
    const span = this.#startTrace("verify");
    try {
      const newest = this.last;
      if (newest !== undefined) span?.setAttribute("backup.id", newest.id);
      const chain = newest === undefined ? [] : chainOf(catalog.backups, newest.id).chain;
      const last = chain.at(-1);
      if (last !== undefined)
        await scratchHash({
          scratchDirectory: this.options.scratchDirectory,
          backups: chain.map((manifest) => ({
            kind: manifest.kind,
            chunks: unlessAborted(repository.read(manifest, progress), this.#abort.signal),
          })),
          revision: last.revision,
          expected: last.hashKv,
        });
      due.done("verify", now);
      metrics().verifications.passed.value += 1;
      const facts = { backups: chain.map(({ id }) => id), isCompared: last?.hashKv !== undefined };
      logger.info("verified", { ...facts, traceparent: span?.context });
      publish("verified", facts);
    } catch (error) {
      span?.fail(error);
      due.failed("verify", now);
      metrics().verifications.failed.value += 1;
      this.#fail("the verification failed", error, span);
    } finally {
      span?.end();
    }
  }

  #startTrace(name: "backup" | "verify" | "remove", parent?: TraceContext): Span | undefined {
    const kind = name === "backup" && parent !== undefined ? "server" : "internal";
    return this.dependencies.tracer.startRequest(`backup-agent ${name}`, parent, undefined, { kind });
  }

  #fail(what: string, error: unknown, span?: Span): string {
    const { wall, logger, publish } = this.dependencies;
    const reason = messageOf(error);
    this.#failure = { at: wall.wallNow(), reason };
    if (error instanceof BlobStoreError) this.#targetFault = reason;
    if (this.#abort.signal.aborted) logger.info(what, { reason });
    else logger.error(what, { reason, traceparent: span?.context });
    publish("failed", { what, reason });
    if (!this.#abort.signal.aborted) this.dependencies.failed(`${what}: ${reason}`);
    return reason;
  }

  /** Reports once that backups are late, until there is a new one. */
  #reportLateness(): void {
    const { logger, publish } = this.dependencies;
    const { lateness } = this;
    if (this.#isLateReported || lateness === undefined) return;
    this.#isLateReported = true;
    logger.error("backup is late", { reason: lateness, lastSuccessAt: this.#successAt });
    publish("late", { lastSuccessAt: this.#successAt ?? null });
  }
}
