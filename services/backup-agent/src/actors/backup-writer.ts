import {
  backupId,
  type BackupHead,
  type BackupRecord,
  type BackupRepository,
  type Branch,
  type Manifest,
  type RepositoryProgress,
  type RevisionTimestamp,
} from "@quorate/backup";
import { isLearnerRole } from "@quorate/quorum";
import { QUORATE_VERSION, type Logger, type TraceContext, type Tracer } from "@quorate/telemetry";
import { SourceError, type ClusterView, type MemberHash } from "../source/backup-source";
import type { MemberStateReader } from "../source/member-state-reader";
import type { MemberSource } from "../source/member-source";
import type { WallClock } from "../wall-clock";
import { inSpan } from "./in-span";

export interface BackupWriterDependencies {
  readonly repository: BackupRepository;
  readonly source: MemberSource;
  /** The wall clock (system time), which may jump. */
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** Returns 8 random hex digits. */
  readonly randomIdSuffix: () => string;
  /** Returns the recorded times of the revisions up to `revision`, for point-in-time restores. */
  readonly timestampsUpTo: (revision: number) => readonly RevisionTimestamp[];
}

/** The options for writing a backup: its parent backup, its continuous-backup stream, and its branch. */
export interface BackupWriteOptions {
  /**
   * The position at which the previous backup ends, from which this incremental backup continues. `undefined`
   * for a full backup.
   */
  readonly since: Pick<BackupRecord, "revision" | "appliedIndex" | "keyCount"> | undefined;
  /**
   * The backup that the new backup builds on. Not used if the new backup is part of a continuous-backup
   * stream.
   */
  readonly parent?: BackupRecord | undefined;
  /**
   * The id of the continuous backup's stream (its unbroken sequence of backups), if this backup belongs to
   * one.
   */
  readonly stream: string | undefined;
  /** The branch of the cluster's backup history. A new branch begins after each rollback of the cluster. */
  readonly branch: Branch;
  /** Whether the member computes a hash of its whole state for this backup. */
  readonly isHashed: boolean;
  /**
   * Set for a segment of a continuous backup, whose write latency determines the RPO. The segment is not read
   * back for verification now, but later, when segments are merged.
   */
  readonly isUrgent?: boolean;
}

/** Lets the caller abort a run and follow its progress. */
export interface RunControl {
  readonly signal: AbortSignal;
  readonly progress: (progress: RepositoryProgress) => void;
  /** The parent of the spans for calls to the cluster. */
  readonly trace?: TraceContext | undefined;
  /** The read rate limit that the user has requested. */
  readonly bytesPerSecond?: number | undefined;
}

/**
 * A segment of a continuous backup omits the revision timestamps that are within this many milliseconds of
 * its creation time. They are redundant, because the creation time already tells when the segment's last
 * revision was current.
 */
const REDUNDANT_TIMESTAMP_MS = 500;

/** The agent or the command was stopped during the backup. */
export class BackupAbortedError extends Error {
  override readonly name = "BackupAbortedError";
  readonly code = "backup-aborted";

  constructor() {
    super("The backup was aborted because its process is stopping");
  }
}

/** Stores the state that a member sends as a backup. */
export class BackupWriter {
  constructor(
    private readonly cluster: string,
    private readonly dependencies: BackupWriterDependencies,
  ) {}

  /**
   * @throws {SourceError} The member stopped sending, or has nothing after `since`.
   * @throws {BackupAbortedError} The signal was aborted.
   * @throws As {@link BackupRepository} does.
   */
  async write(
    view: ClusterView,
    stateReader: MemberStateReader,
    options: BackupWriteOptions,
    { signal, progress, trace }: RunControl,
  ): Promise<Manifest> {
    const { repository, source, tracer, timestampsUpTo } = this.dependencies;
    const { since } = options;
    if (
      since &&
      (stateReader.revision < since.revision ||
        (stateReader.revision === since.revision && stateReader.appliedIndex <= since.appliedIndex))
    )
      throw new SourceError("lost", "The member is not as far as the last backup");
    const backupHeader = this.#buildHeader(view, stateReader, options);
    // The hash is requested now, because the revision may be compacted later.
    const pendingHash = options.isHashed
      ? inSpan(tracer.startSpan("backup-agent hash", trace), () =>
          source.hashKv(stateReader.member, stateReader.revision),
        )
      : undefined;
    const buildEndRecord = async () => {
      const { keys, ...totals } = stateReader.total;
      const timestamps = timestampsUpTo(totals.revision);
      const keysBefore = since?.keyCount;
      const keysAfterChanges = keysBefore === undefined ? undefined : Math.max(0, keysBefore + keys);
      return {
        ...totals,
        keys: since === undefined ? keys : 0,
        keyCount: since === undefined ? keys : keysAfterChanges,
        compactRevision: stateReader.compactRevision,
        hashKv: pendingHash && (await this.#awaitHash(pendingHash)),
        marks: backupHeader.stream
          ? timestamps.filter(({ time }) => Math.abs(backupHeader.createdAt - time) > REDUNDANT_TIMESTAMP_MS)
          : timestamps,
      };
    };
    let writtenBytes = 0;
    const reportProgressOrThrowIfAborted = (progressReport: RepositoryProgress): void => {
      if (signal.aborted) throw new BackupAbortedError();
      if (progressReport.phase === "write") writtenBytes = progressReport.bytes;
      // The size of an incremental backup is unknown until it is finished, so its write phase reports no
      // percentage.
      const [doneBytes, totalBytes] =
        progressReport.phase === "verify"
          ? [progressReport.bytes, writtenBytes]
          : [stateReader.bytesRead, since ? 0 : stateReader.storedBytes];
      progress(
        totalBytes === 0 ? progressReport : { ...progressReport, share: Math.min(1, doneBytes / totalBytes) },
      );
    };
    try {
      const chunks = unlessAborted(stateReader.chunks(), signal);
      return await inSpan(tracer.startSpan("backup-agent transfer", trace), () =>
        repository.write(
          { ...backupHeader, isUrgent: options.isUrgent === true },
          chunks,
          buildEndRecord,
          reportProgressOrThrowIfAborted,
        ),
      );
    } catch (error) {
      await this.#discard(backupHeader);
      throw error;
    }
  }

  #buildHeader(
    view: ClusterView,
    stateReader: MemberStateReader,
    { since, parent, stream, branch }: BackupWriteOptions,
  ): BackupHead {
    const { wall, randomIdSuffix } = this.dependencies;
    const kind = since === undefined ? "full" : "incremental";
    const createdAt = wall.wallNow();
    return {
      id: backupId(kind, createdAt, stateReader.revision, randomIdSuffix()),
      kind,
      cluster: this.cluster,
      version: QUORATE_VERSION,
      createdAt,
      ...(stream === undefined
        ? { parent: parent && { id: parent.id, sha256: parent.data.sha256 } }
        : { parent: undefined, stream: { id: stream, sinceIndex: since?.appliedIndex ?? 0, pieces: 1 } }),
      clusterId: view.clusterId,
      lineage: view.lineage,
      ...(!view.isCurrent && { isLeaderless: true }),
      starts: view.starts,
      branch: { ...branch, since: branch.since === Infinity ? createdAt : branch.since },
      memberId: stateReader.member,
      members: view.members.map(({ id, name, role }) => ({ id, name, learner: isLearnerRole(role) })),
      sinceRevision: since?.revision ?? 0,
    };
  }

  async #awaitHash(hash: Promise<MemberHash | undefined>): Promise<MemberHash | undefined> {
    const { source, logger } = this.dependencies;
    const memberHash = await source.awaitHash(hash);
    if (memberHash === undefined)
      logger.warn(
        "the member sent no HashKV in time, so a state restored from this backup can't be compared with the member's",
      );
    return memberHash;
  }

  /**
   * Removes the data of a failed backup. If the removal fails, a later cleanup deletes the data. Until then
   * they do no harm, because data without a manifest don't count as a backup.
   */
  async #discard(backupHeader: BackupHead): Promise<void> {
    const { repository, logger } = this.dependencies;
    // While the target is unreachable, a continuous backup fails to write one segment every second. Warnings
    // for these would flood the log.
    const logLevel = backupHeader.stream && backupHeader.kind === "incremental" ? "debug" : "warn";
    await repository
      .remove(backupHeader)
      .catch((error: unknown) =>
        logger[logLevel]("data of a failed backup could not be removed", { id: backupHeader.id, error }),
      );
  }
}

/**
 * Yields the chunks unchanged, until `signal` aborts.
 *
 * @throws {BackupAbortedError} `signal` was aborted.
 */
export async function* unlessAborted(
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    if (signal.aborted) throw new BackupAbortedError();
    yield chunk;
  }
}
