/**
 * Continuous backup: stores each second's changes as a small incremental backup, called a segment.
 * Consecutive segments form a stream (see `stream.ts` of libs/backup).
 *
 * The continuous backup runs alongside the scheduler, because a full backup or a verification takes minutes,
 * and segments must not wait that long. No changes are kept in memory. The member's revision history serves
 * as the buffer, so after a slow or failed write, the next segment is simply larger.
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
  /** Returns why the newest backups can't be restored, or `undefined` if they can. */
  readonly chainFault: () => string | undefined;
  /** Returns 16 random hex digits. */
  readonly randomStreamId: () => string;
}

/** The position up to which the current continuous-backup stream has been written. */
interface ActiveStreamEnd extends StreamEnd {
  /**
   * A hash of the events of the last revision at this position. Like `metaDigest`, it is filled in later,
   * because a stream begins before its first full backup has been read.
   */
  endDigest?: string | undefined;
  /** A digest of users, roles, members and other metadata. `undefined` until it is known. */
  metaDigest?: string;
  /**
   * Up to this log index, nothing has changed that needs a new backup segment. For example, an election adds
   * a log entry but needs no segment.
   */
  checkedIndex: number;
  /**
   * The number of keys added minus the number of keys deleted, since the revision `sinceRevision`. That is
   * the revision of the full backup with which this agent began the stream.
   */
  readonly addedKeys?: { readonly sinceRevision: number; readonly count: number } | undefined;
}

/**
 * The backoff between consecutive full backups. A client that often compacts all history breaks each new
 * continuous-backup stream, and each break needs a full backup. So the wait doubles each time.
 */
const FULL_BACKUP_BACKOFF_MS = { min: 1000, max: 60_000 };

const ROLLED_BACK_REASON = "the cluster was rolled back";

export class ContinuousBackup {
  #streamEnd: ActiveStreamEnd | undefined;
  /** Why no continuous-backup stream is active. It is logged as the reason for the next full backup. */
  #noStreamReason = "continuous backup begins";
  /** The id of the last continuous-backup stream that was seen to be restorable up to its end. */
  #lastRestorableStreamId: string | undefined;
  #segmentWriteInProgress: Promise<void> | undefined;
  #lastProgressAt = 0;
  /** The monotonic time at which a member last reported its status. */
  #clusterLastSeenAt = -Infinity;
  /** While segment writes are failing: the time at which the failure is to be reported next. */
  #reportFailureAt: number | undefined;
  #lastFullBackupAttempt = { at: -Infinity, waitMs: 0 };
  /**
   * A cache of the backup chain that leads from a full backup to the stream's end. The chain is read at each
   * tick, but changes only when the list of backups or the stream's end changes.
   */
  #cachedChain:
    { backups: readonly BackupRecord[]; end: StreamEnd; chain: BackupRecord[] | undefined } | undefined;

  constructor(private readonly dependencies: ContinuousBackupDependencies) {}

  /** The write of the current segment, if one is in progress. */
  get work(): Promise<void> | undefined {
    return this.#segmentWriteInProgress;
  }

  /**
   * The time since the current segment write last made progress, in milliseconds. 0 if no write is in
   * progress.
   */
  get msSinceProgress(): number {
    return this.#segmentWriteInProgress === undefined
      ? 0
      : this.dependencies.clock.now() - this.#lastProgressAt;
  }

  /** True if new writes can't be restored until a full backup is made. */
  get lacksBase(): boolean {
    return this.#backupChainToStreamEnd === undefined;
  }

  /**
   * True if the stream consists only of a full backup and nothing has changed since, so that another full
   * backup would be identical.
   */
  get endsWithFull(): boolean {
    return (
      this.#backupChainToStreamEnd?.length === 1 &&
      this.#segmentWriteInProgress === undefined &&
      this.#reportFailureAt === undefined
    );
  }

  /**
   * Resumes the continuous-backup stream to which the newest backup belongs, if any. The catalog must have
   * just been refreshed.
   */
  async continueLastStream(): Promise<void> {
    const { catalog, repository } = this.dependencies;
    await this.#segmentWriteInProgress;
    this.#streamEnd = undefined;
    const lastBackup = catalog.backups.at(-1);
    const { ownHistory } = catalog;
    if (
      ownHistory === undefined ||
      lastBackup?.stream === undefined ||
      lastBackup.encryption?.keyId !== repository.key?.id
    )
      return;
    const { revision, appliedIndex, endDigest, starts } = lastBackup;
    const lineage = { ...ownHistory.lineage, ancestors: [], outlived: [], ...lastBackup.lineage };
    const streamIdentity = { stream: lastBackup.stream.id, lineage, branch: ownHistory.branch };
    this.#streamEnd = {
      ...streamIdentity,
      revision,
      appliedIndex,
      endDigest,
      starts,
      checkedIndex: appliedIndex,
    };
    // The stream is marked as restorable now, and not only at the next call of `step`. A verification may
    // find the backup chain broken before that call, and this must still be reported as a loss.
    if (chainToStreamEnd(catalog.backups, this.#streamEnd) !== undefined)
      this.#lastRestorableStreamId = streamIdentity.stream;
  }

  /** Abandons the current continuous-backup stream. The next full backup begins a new stream. */
  #abandonStream(reason: string): void {
    this.dependencies.logger.info("the stream of the continuous backup ends", { because: reason });
    this.#streamEnd = undefined;
    this.#noStreamReason = reason;
  }

  /**
   * Returns why a full backup is needed now, or `undefined` if none is needed. If a reason is returned, the
   * caller must make the full backup.
   */
  takeFullBackupReason(): string | undefined {
    const now = this.dependencies.clock.now();
    const { at: lastFullBackupAt, waitMs } = this.#lastFullBackupAttempt;
    if (now < lastFullBackupAt + waitMs || this.#clusterLastSeenAt <= lastFullBackupAt) return undefined;
    const chain = this.#backupChainToStreamEnd;
    if (chain !== undefined && !hasOutgrownBase(chain)) return undefined;
    const followsRecentFullBackup = now - lastFullBackupAt < 5 * FULL_BACKUP_BACKOFF_MS.max;
    this.#lastFullBackupAttempt = {
      at: now,
      waitMs: followsRecentFullBackup
        ? Math.min(2 * waitMs, FULL_BACKUP_BACKOFF_MS.max)
        : FULL_BACKUP_BACKOFF_MS.min,
    };
    if (this.#streamEnd === undefined) return this.#noStreamReason;
    if (chain === undefined && this.#lastRestorableStreamId === this.#streamEnd.stream) {
      this.#lastRestorableStreamId = undefined;
      this.#reportLoss(this.dependencies.chainFault() ?? "a backup that the newest ones need is missing");
    }
    return chain
      ? "the changes have grown larger than the last full backup"
      : "no full backup leads to the newest changes";
  }

  /**
   * Call this method before the cluster is surveyed for a full backup. The returned function gives the id of
   * the continuous-backup stream for that backup. If no stream is active, a new stream begins at the backup's
   * state.
   */
  prepareStreamChoice(): (view: ClusterView, stateReader: MemberStateReader, branch: Branch) => string {
    // The stream's end is captured before the survey (the query of the members' status). More segments may be
    // written after the survey. If the survey were compared with those segments, the cluster would seem to
    // have lost writes.
    const streamEndBeforeSurvey = this.#streamEnd;
    return (view, { revision, appliedIndex }, branch) => {
      this.#abandonIfBroken(
        view,
        streamEndBeforeSurvey?.stream === this.#streamEnd?.stream ? streamEndBeforeSurvey : this.#streamEnd,
      );
      this.#streamEnd ??= {
        stream: this.dependencies.randomStreamId(),
        lineage: view.lineage,
        branch,
        revision,
        appliedIndex,
        checkedIndex: appliedIndex,
        starts: view.starts,
        addedKeys: { sinceRevision: revision, count: 0 },
      };
      return this.#streamEnd.stream;
    };
  }

  /** The revision of the last segment or backup. */
  get revision(): number {
    return Math.max(this.#streamEnd?.revision ?? 0, this.dependencies.catalog.backups.at(-1)?.revision ?? 0);
  }

  /**
   * Called once a second. Writes the cluster's changes as a new backup segment, unless the previous segment
   * is still being written.
   *
   * @param onUnchanged Called if the last segment already contains everything that the cluster had at the
   *   survey `view`, including users, roles and quotas.
   */
  step(view: ClusterView, onUnchanged: () => void): void {
    const { catalog, clock, signal } = this.dependencies;
    this.#clusterLastSeenAt = clock.now();
    // Full backups report their own failures.
    if (this.#streamEnd === undefined) this.#reportFailureAt = undefined;
    if (this.#segmentWriteInProgress !== undefined || signal.aborted || catalog.runningCluster === undefined)
      return;
    this.#abandonIfBroken(view);
    const streamEnd = this.#streamEnd;
    if (streamEnd === undefined || view.appliedIndex < streamEnd.appliedIndex) return;
    if (view.appliedIndex <= streamEnd.checkedIndex && streamEnd.metaDigest !== undefined) {
      onUnchanged();
      return this.#recordSuccess(view, clock.now());
    }
    this.#lastProgressAt = clock.now();
    this.#segmentWriteInProgress = this.#backUp(view, streamEnd, onUnchanged).finally(
      () => (this.#segmentWriteInProgress = undefined),
    );
  }

  /**
   * Records that a backup segment could not be written, or that no member responded. Only persistent failures
   * are reported.
   *
   * @param attemptStartedAt When the attempt began.
   */
  recordFailure(error: unknown, attemptStartedAt = this.dependencies.clock.now(), span?: Span): void {
    const { clock, logger, health, metrics } = this.dependencies;
    logger.debug("a piece could not be written", { reason: messageOf(error) });
    this.#reportFailureAt ??= attemptStartedAt + FAILURE_GRACE_MS;
    if (clock.now() < this.#reportFailureAt) return;
    this.#reportFailureAt = clock.now() + FAILURE_REPORT_INTERVAL_MS;
    metrics().runs.failed.value += 1;
    health.reportMissedBackup("the continuous backup failed", error, span);
  }

  get #backupChainToStreamEnd(): BackupRecord[] | undefined {
    const { backups } = this.dependencies.catalog;
    const streamEnd = this.#streamEnd;
    if (streamEnd === undefined) return undefined;
    if (this.#cachedChain?.backups !== backups || this.#cachedChain.end !== streamEnd)
      this.#cachedChain = { backups, end: streamEnd, chain: chainToStreamEnd(backups, streamEnd) };
    if (this.#cachedChain.chain !== undefined) this.#lastRestorableStreamId = streamEnd.stream;
    return this.#cachedChain.chain;
  }

  #abandonIfBroken(view: ClusterView, streamEnd = this.#streamEnd): void {
    if (streamEnd === undefined) return;
    const hasSameRollbackCount =
      streamEnd.branch.rollbacks === this.dependencies.catalog.ownHistory?.branch.rollbacks;
    const breakReason =
      whyStreamBreaks(streamEnd, view) ?? (hasSameRollbackCount ? undefined : ROLLED_BACK_REASON);
    if (breakReason !== undefined) this.#abandonStream(breakReason);
  }

  async #backUp(view: ClusterView, streamEnd: ActiveStreamEnd, onUnchanged: () => void): Promise<void> {
    const { clock, tracer } = this.dependencies;
    const startedAt = clock.now();
    const span = tracer.startRequest("backup-agent piece", undefined, undefined, { kind: "internal" });
    try {
      if (view.revision > streamEnd.revision || (await this.#hasMetadataChanges(view, streamEnd)))
        await this.#writeSegment(view, streamEnd, span);
      else onUnchanged();
      this.#recordSuccess(view, startedAt);
    } catch (error) {
      span?.fail(error);
      if (!(error instanceof DivergedError)) this.recordFailure(error, startedAt, span);
      else if (this.#streamEnd === streamEnd) this.#abandonStream(ROLLED_BACK_REASON);
    } finally {
      span?.end();
    }
  }

  #recordSuccess({ hasLeader, isCurrent }: ClusterView, startedAt: number): void {
    const { clock, health } = this.dependencies;
    this.#reportFailureAt = undefined;
    if (hasLeader && isCurrent && this.#backupChainToStreamEnd !== undefined)
      health.recordSuccess(clock.now() - startedAt);
  }

  #openChangeReader(view: ClusterView, streamEnd: StreamEnd): Promise<MemberStateReader> {
    return this.dependencies.source.open(view, streamEnd, streamEnd.appliedIndex);
  }

  /**
   * True if something other than keys has changed since the stream's end. Users, leases and other metadata
   * change without a new revision, but the log also grows in an idle cluster. So the stored rows are
   * compared.
   */
  async #hasMetadataChanges(view: ClusterView, streamEnd: ActiveStreamEnd): Promise<boolean> {
    using stateReader = await this.#openChangeReader(view, streamEnd);
    if (stateReader.revision !== streamEnd.revision || stateReader.appliedIndex < streamEnd.appliedIndex)
      return true;
    const { metaDigest, changesLeases } = await stateReader.otherChanges(streamEnd.appliedIndex);
    streamEnd.endDigest ??= stateReader.total.endDigest;
    if (stateReader.appliedIndex === streamEnd.appliedIndex) streamEnd.metaDigest = metaDigest;
    else if (changesLeases || metaDigest !== streamEnd.metaDigest) return true;
    streamEnd.checkedIndex = stateReader.appliedIndex;
    return false;
  }

  async #writeSegment(view: ClusterView, streamEnd: ActiveStreamEnd, span: Span | undefined): Promise<void> {
    const { guard, writer, catalog, timestamps, health, clock, logger, metrics, signal } = this.dependencies;
    await guard.checkMounted();
    using stateReader = await this.#openChangeReader(view, streamEnd);
    if (stateReader.compactRevision > streamEnd.revision)
      return this.#reportCompactionGap(streamEnd, stateReader.compactRevision);
    const startedAt = clock.now();
    const recordProgress = (): void => void (this.#lastProgressAt = clock.now());
    const writeOptions = {
      since: { ...streamEnd, keyCount: this.#keyCountAt(streamEnd) },
      stream: streamEnd.stream,
      branch: streamEnd.branch,
      isHashed: false,
      isUrgent: true,
    };
    const segment = await writer.write(view, stateReader, writeOptions, {
      signal,
      progress: recordProgress,
      trace: span?.context,
    });
    const { id, revision, appliedIndex, endDigest, data } = segment;
    catalog.add(segment);
    if (this.#streamEnd === streamEnd)
      this.#streamEnd = {
        ...streamEnd,
        revision,
        appliedIndex,
        endDigest,
        starts: view.starts,
        branch: segment.branch!,
        checkedIndex: appliedIndex,
        metaDigest: stateReader.metaDigest,
        addedKeys: streamEnd.addedKeys && {
          ...streamEnd.addedKeys,
          count: streamEnd.addedKeys.count + stateReader.total.keys,
        },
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
    const backupAtStreamEnd = backups.findLast(
      (backup) => backup.stream?.id === stream && backup.revision === revision,
    );
    if (backupAtStreamEnd?.keyCount !== undefined || addedKeys === undefined)
      return backupAtStreamEnd?.keyCount;
    const baseFullBackup = backups.find(
      (backup) =>
        backup.kind === "full" && backup.stream?.id === stream && backup.revision === addedKeys.sinceRevision,
    );
    return baseFullBackup && baseFullBackup.keys + addedKeys.count;
  }

  #reportCompactionGap(streamEnd: StreamEnd, compactRevision: number): void {
    if (this.#streamEnd !== streamEnd) return;
    this.#reportLoss(
      `the history was compacted up to revision ${compactRevision}, but the backups end at ${streamEnd.revision}. The revisions between can't be restored`,
    );
    this.#abandonStream("what changed has been compacted");
  }

  #reportLoss(reason: string): void {
    const { health, metrics } = this.dependencies;
    metrics().runs.failed.value += 1;
    health.fail("the continuous backup has a gap", new Error(reason));
  }
}
