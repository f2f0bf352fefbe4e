/**
 * Continuous backup: stores the changes of each second as a segment of a stream (see `stream.ts` of
 * libs/backup).
 *
 * It runs beside the scheduler, because a full backup or a verification takes minutes, and the segments must
 * not wait for those. It keeps no changes in memory: the member's history is its buffer, and after a slow or
 * failed write the next segment is simply larger.
 */
import type { BackupCatalog, BackupRecord, BackupRepository, Branch } from "@quorate/backup";
import { messageOf, type Clock } from "@quorate/base";
import type { Logger, Span, Tracer } from "@quorate/telemetry";
import type { AgentMetrics } from "../agent-metrics";
import { DivergedError, type ClusterView } from "../source/backup-source";
import type { MemberStateReader } from "../source/member-state-reader";
import type { MemberSource } from "../source/member-source";
import { FAILURE_GRACE_MS, FAILURE_REPORT_INTERVAL_MS, type BackupHealth } from "./backup-health";
import type { BackupWriter } from "./backup-writer";
import type { RevisionTimestamps } from "./revision-timestamps";
import { whyStreamBreaks, chainToStreamEnd, hasOutgrownBase, type StreamEnd } from "./stream-rules";
import type { TargetGuard } from "./target-guard";

export interface ContinuousBackupDependencies {
  readonly repository: BackupRepository;
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly guard: TargetGuard;
  readonly writer: BackupWriter;
  readonly health: BackupHealth;
  readonly timestamps: RevisionTimestamps;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  readonly metrics: () => AgentMetrics;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  /** Says why the newest backups can't be restored. */
  readonly chainFault: () => string | undefined;
  /** Returns 16 random hex digits. */
  readonly randomStreamId: () => string;
}

/** The end of the stream that is being written. */
interface ActiveStreamEnd extends StreamEnd {
  /** Filled in later, like `metaDigest`, because a stream begins before its full backup has been read. */
  endDigest?: string | undefined;
  /** A digest of users, roles, members and other metadata. `undefined` until it is known. */
  metaDigest?: string;
  /** Up to this log index nothing has changed that needs a segment. An election, for example, doesn't. */
  checkedIndex: number;
  /** The net number of keys added since the full backup with which this agent began the stream. */
  readonly addedKeys?: { readonly sinceRevision: number; readonly count: number } | undefined;
}

/**
 * The backoff between consecutive full backups. A client that often compacts all history breaks each new
 * stream, so the wait doubles each time.
 */
const FULL_BACKOFF_MS = { min: 1000, max: 60_000 };

const ROLLED_BACK = "the cluster was rolled back";

export class ContinuousBackup {
  #end: ActiveStreamEnd | undefined;
  #whyNoStream = "continuous backup begins";
  /** The last stream whose end could be restored. */
  #restorableStream: string | undefined;
  #work: Promise<void> | undefined;
  #progressAt = 0;
  /** When the cluster was last seen. This and the following times are monotonic. */
  #seenAt = -Infinity;
  #reportFailureAt: number | undefined;
  #lastFull = { at: -Infinity, waitMs: 0 };
  /**
   * A cache of the chain. It changes only with the list of backups or the stream's end, but is read at each
   * tick.
   */
  #cachedChain:
    { backups: readonly BackupRecord[]; end: StreamEnd; chain: BackupRecord[] | undefined } | undefined;

  constructor(private readonly dependencies: ContinuousBackupDependencies) {}

  /** The write of the current segment, if one is in progress. */
  get work(): Promise<void> | undefined {
    return this.#work;
  }

  /** Time since the last progress of that write, in milliseconds. */
  get msSinceProgress(): number {
    return this.#work === undefined ? 0 : this.dependencies.clock.now() - this.#progressAt;
  }

  /** True if new writes can't be restored until a full backup is made. */
  get lacksBase(): boolean {
    return this.#chain === undefined;
  }

  /** True if another full backup would be the same as the last one. */
  get endsWithFull(): boolean {
    return this.#chain?.length === 1 && this.#work === undefined && this.#reportFailureAt === undefined;
  }

  /** Continues the stream of the newest backup, if that has one. The catalog must be fresh. */
  async continueLastStream(): Promise<void> {
    const { catalog, repository } = this.dependencies;
    await this.#work;
    this.#end = undefined;
    const last = catalog.backups.at(-1);
    const { ownHistory: own } = catalog;
    if (own === undefined || last?.stream === undefined || last.encryption?.keyId !== repository.key?.id)
      return;
    const { revision, appliedIndex, endDigest, starts } = last;
    const lineage = { ...own.lineage, ancestors: [], outlived: [], ...last.lineage };
    const streamIdentity = { stream: last.stream.id, lineage, branch: own.branch };
    this.#end = { ...streamIdentity, revision, appliedIndex, endDigest, starts, checkedIndex: appliedIndex };
    // A verification may break the chain before the first step has seen it intact.
    if (chainToStreamEnd(catalog.backups, this.#end) !== undefined)
      this.#restorableStream = streamIdentity.stream;
  }

  /** Gives up the stream. A full backup then begins another one. */
  #abandonStream(why: string): void {
    this.dependencies.logger.info("the stream of the continuous backup ends", { because: why });
    this.#end = undefined;
    this.#whyNoStream = why;
  }

  /** Returns why a full backup is to be made now, or `undefined`. The caller must make it. */
  takeFullBackupReason(): string | undefined {
    const now = this.dependencies.clock.now();
    const { at, waitMs } = this.#lastFull;
    if (now < at + waitMs || this.#seenAt <= at) return undefined;
    const chain = this.#chain;
    if (chain !== undefined && !hasOutgrownBase(chain)) return undefined;
    const isConsecutive = now - at < 5 * FULL_BACKOFF_MS.max;
    this.#lastFull = {
      at: now,
      waitMs: isConsecutive ? Math.min(2 * waitMs, FULL_BACKOFF_MS.max) : FULL_BACKOFF_MS.min,
    };
    if (this.#end === undefined) return this.#whyNoStream;
    if (chain === undefined && this.#restorableStream === this.#end.stream) {
      this.#restorableStream = undefined;
      this.#reportLoss(this.dependencies.chainFault() ?? "a backup that the newest ones need is missing");
    }
    return chain
      ? "the changes have grown larger than the last full backup"
      : "no full backup leads to the newest changes";
  }

  /**
   * Call this before the cluster is surveyed for a full backup. The function that it returns gives the stream
   * id for that backup. If there is no stream, a new one begins at the backup's state.
   */
  prepareStreamChoice(): (view: ClusterView, reading: MemberStateReader, branch: Branch) => string {
    // Segments written later would make the survey look like a cluster that has lost writes.
    const before = this.#end;
    return (view, { revision, appliedIndex }, branch) => {
      this.#abandonIfBroken(view, before?.stream === this.#end?.stream ? before : this.#end);
      this.#end ??= {
        stream: this.dependencies.randomStreamId(),
        lineage: view.lineage,
        branch,
        revision,
        appliedIndex,
        checkedIndex: appliedIndex,
        starts: view.starts,
        addedKeys: { sinceRevision: revision, count: 0 },
      };
      return this.#end.stream;
    };
  }

  /** The revision of the last segment or backup. */
  get revision(): number {
    return Math.max(this.#end?.revision ?? 0, this.dependencies.catalog.backups.at(-1)?.revision ?? 0);
  }

  /**
   * Called each second. Stores what has changed, unless the last segment is still being written.
   *
   * @param onUnchanged Called if the last segment has all that the cluster had at `view`, including its
   *   users, roles and quotas.
   */
  step(view: ClusterView, onUnchanged: () => void): void {
    const { catalog, clock, signal } = this.dependencies;
    this.#seenAt = clock.now();
    // Full backups report their own failures.
    if (this.#end === undefined) this.#reportFailureAt = undefined;
    if (this.#work !== undefined || signal.aborted || catalog.running === undefined) return;
    this.#abandonIfBroken(view);
    const end = this.#end;
    if (end === undefined || view.appliedIndex < end.appliedIndex) return;
    if (view.appliedIndex <= end.checkedIndex && end.metaDigest !== undefined) {
      onUnchanged();
      return this.#succeeded(view, clock.now());
    }
    this.#progressAt = clock.now();
    this.#work = this.#backUp(view, end, onUnchanged).finally(() => (this.#work = undefined));
  }

  /**
   * Records that a segment could not be written, or that no member responded. Only lasting failures are
   * reported.
   *
   * @param since When the attempt began.
   */
  recordFailure(error: unknown, since = this.dependencies.clock.now(), span?: Span): void {
    const { clock, logger, health, metrics } = this.dependencies;
    logger.debug("a piece could not be written", { reason: messageOf(error) });
    this.#reportFailureAt ??= since + FAILURE_GRACE_MS;
    if (clock.now() < this.#reportFailureAt) return;
    this.#reportFailureAt = clock.now() + FAILURE_REPORT_INTERVAL_MS;
    metrics().runs.failed.value += 1;
    health.reportMissedBackup("the continuous backup failed", error, span);
  }

  get #chain(): BackupRecord[] | undefined {
    const { backups } = this.dependencies.catalog;
    const end = this.#end;
    if (end === undefined) return undefined;
    if (this.#cachedChain?.backups !== backups || this.#cachedChain.end !== end)
      this.#cachedChain = { backups, end, chain: chainToStreamEnd(backups, end) };
    if (this.#cachedChain.chain !== undefined) this.#restorableStream = end.stream;
    return this.#cachedChain.chain;
  }

  #abandonIfBroken(view: ClusterView, end = this.#end): void {
    if (end === undefined) return;
    const isOnBranch = end.branch.rollbacks === this.dependencies.catalog.ownHistory?.branch.rollbacks;
    const why = whyStreamBreaks(end, view) ?? (isOnBranch ? undefined : ROLLED_BACK);
    if (why !== undefined) this.#abandonStream(why);
  }

  async #backUp(view: ClusterView, end: ActiveStreamEnd, onUnchanged: () => void): Promise<void> {
    const { clock, tracer } = this.dependencies;
    const startedAt = clock.now();
    const span = tracer.startRequest("backup-agent piece", undefined, undefined, { kind: "internal" });
    try {
      if (view.revision > end.revision || (await this.#hasOtherChanges(view, end)))
        await this.#write(view, end, span);
      else onUnchanged();
      this.#succeeded(view, startedAt);
    } catch (error) {
      span?.fail(error);
      if (!(error instanceof DivergedError)) this.recordFailure(error, startedAt, span);
      else if (this.#end === end) this.#abandonStream(ROLLED_BACK);
    } finally {
      span?.end();
    }
  }

  #succeeded({ hasLeader, isCurrent }: ClusterView, startedAt: number): void {
    const { clock, health } = this.dependencies;
    this.#reportFailureAt = undefined;
    if (hasLeader && isCurrent && this.#chain !== undefined) health.recordSuccess(clock.now() - startedAt);
  }

  #open(view: ClusterView, end: StreamEnd): Promise<MemberStateReader> {
    return this.dependencies.source.open(view, end, end.appliedIndex);
  }

  /**
   * Users, leases and more change without a new revision, but the log also grows in an idle cluster. So the
   * rows are compared.
   */
  async #hasOtherChanges(view: ClusterView, end: ActiveStreamEnd): Promise<boolean> {
    using reading = await this.#open(view, end);
    if (reading.revision !== end.revision || reading.appliedIndex < end.appliedIndex) return true;
    const { metaDigest, changesLeases } = await reading.otherChanges(end.appliedIndex);
    end.endDigest ??= reading.total.endDigest;
    if (reading.appliedIndex === end.appliedIndex) end.metaDigest = metaDigest;
    else if (changesLeases || metaDigest !== end.metaDigest) return true;
    end.checkedIndex = reading.appliedIndex;
    return false;
  }

  async #write(view: ClusterView, end: ActiveStreamEnd, span: Span | undefined): Promise<void> {
    const { guard, writer, catalog, timestamps, health, clock, logger, metrics, signal } = this.dependencies;
    await guard.checkMounted();
    using reading = await this.#open(view, end);
    if (reading.compactRevision > end.revision) return this.#reportGap(end, reading.compactRevision);
    const startedAt = clock.now();
    const progress = (): void => void (this.#progressAt = clock.now());
    const writeOptions = {
      since: { ...end, keyCount: this.#keyCountAt(end) },
      stream: end.stream,
      branch: end.branch,
      isHashed: false,
      isUrgent: true,
    };
    const segment = await writer.write(view, reading, writeOptions, {
      signal,
      progress,
      trace: span?.context,
    });
    const { id, revision, appliedIndex, endDigest, data } = segment;
    catalog.add(segment);
    if (this.#end === end)
      this.#end = {
        ...end,
        revision,
        appliedIndex,
        endDigest,
        starts: view.starts,
        branch: segment.branch!,
        checkedIndex: appliedIndex,
        metaDigest: reading.metaDigest,
        addedKeys: end.addedKeys && { ...end.addedKeys, count: end.addedKeys.count + reading.total.keys },
      };
    timestamps.removeUpTo(revision);
    health.targetFault = undefined;
    metrics().count(segment, clock.now() - startedAt);
    span?.setAttribute("backup.id", id);
    logger.debug("stored a piece", { id, revision, bytes: data.bytes });
  }

  /**
   * Returns the number of keys at the stream's end. `undefined` while the stream's first full backup is being
   * written.
   */
  #keyCountAt({ stream, revision, addedKeys }: ActiveStreamEnd): number | undefined {
    const { backups } = this.dependencies.catalog;
    const last = backups.findLast((backup) => backup.stream?.id === stream && backup.revision === revision);
    if (last?.keyCount !== undefined || addedKeys === undefined) return last?.keyCount;
    const base = backups.find(
      (backup) =>
        backup.kind === "full" && backup.stream?.id === stream && backup.revision === addedKeys.sinceRevision,
    );
    return base && base.keys + addedKeys.count;
  }

  #reportGap(end: StreamEnd, compactRevision: number): void {
    if (this.#end !== end) return;
    this.#reportLoss(
      `the history was compacted up to revision ${compactRevision}, but the backups end at ${end.revision}. The revisions between can't be restored`,
    );
    this.#abandonStream("what changed has been compacted");
  }

  #reportLoss(reason: string): void {
    const { health, metrics } = this.dependencies;
    metrics().runs.failed.value += 1;
    health.fail("the continuous backup has a gap", new Error(reason));
  }
}
