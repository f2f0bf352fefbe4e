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
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** Returns 8 random hex digits. */
  readonly randomIdSuffix: () => string;
  readonly timestampsUpTo: (revision: number) => readonly RevisionTimestamp[];
}

/** How a new backup is written: what it continues, and to which stream and branch it belongs. */
export interface BackupWriteOptions {
  /** The end of the backup that this one continues. `undefined` for a full backup. */
  readonly since: Pick<BackupRecord, "revision" | "appliedIndex" | "keyCount"> | undefined;
  /** Its parent, unless it is in a stream. */
  readonly parent?: BackupRecord | undefined;
  readonly stream: string | undefined;
  readonly branch: Branch;
  /** Whether the member hashes its whole state for it. */
  readonly isHashed: boolean;
  /** Set for a segment, whose delay is the RPO. It is not read back now, but when it is merged. */
  readonly isUrgent?: boolean;
}

/** Lets the caller abort a run and follow its progress. */
export interface RunControl {
  readonly signal: AbortSignal;
  readonly progress: (progress: RepositoryProgress) => void;
  /** The parent of the spans for calls to the cluster. */
  readonly trace?: TraceContext | undefined;
  /** The rate that the user has asked for. */
  readonly bytesPerSecond?: number | undefined;
}

/**
 * A segment's own time is a timestamp already, so it leaves out the timestamps within this many milliseconds
 * of it.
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
    reading: MemberStateReader,
    options: BackupWriteOptions,
    { signal, progress, trace }: RunControl,
  ): Promise<Manifest> {
    const { repository, source, tracer, timestampsUpTo: marksUpTo } = this.dependencies;
    const { since } = options;
    if (
      since &&
      (reading.revision < since.revision ||
        (reading.revision === since.revision && reading.appliedIndex <= since.appliedIndex))
    )
      throw new SourceError("lost", "The member is not as far as the last backup");
    const head = this.#buildHead(view, reading, options);
    // The hash is requested now, because the revision may be compacted later.
    const hash = options.isHashed
      ? inSpan(tracer.startSpan("backup-agent hash", trace), () =>
          source.hashKv(reading.member, reading.revision),
        )
      : undefined;
    const end = async () => {
      const { keys, ...total } = reading.total;
      const timestamps = marksUpTo(total.revision);
      const keysBefore = since?.keyCount;
      const keysAfterChanges = keysBefore === undefined ? undefined : Math.max(0, keysBefore + keys);
      return {
        ...total,
        keys: since === undefined ? keys : 0,
        keyCount: since === undefined ? keys : keysAfterChanges,
        compactRevision: reading.compactRevision,
        hashKv: hash && (await this.#awaitHash(hash)),
        marks: head.stream
          ? timestamps.filter(({ time }) => Math.abs(head.createdAt - time) > REDUNDANT_TIMESTAMP_MS)
          : timestamps,
      };
    };
    let writtenBytes = 0;
    const progressUnlessAborted = (step: RepositoryProgress): void => {
      if (signal.aborted) throw new BackupAbortedError();
      if (step.phase === "write") writtenBytes = step.bytes;
      // Nobody knows the size of an incremental backup before its end.
      const [done, total] =
        step.phase === "verify"
          ? [step.bytes, writtenBytes]
          : [reading.bytesRead, since ? 0 : reading.storedBytes];
      progress(total === 0 ? step : { ...step, share: Math.min(1, done / total) });
    };
    try {
      const chunks = unlessAborted(reading.chunks(), signal);
      return await inSpan(tracer.startSpan("backup-agent transfer", trace), () =>
        repository.write(
          { ...head, isUrgent: options.isUrgent === true },
          chunks,
          end,
          progressUnlessAborted,
        ),
      );
    } catch (error) {
      await this.#discard(head);
      throw error;
    }
  }

  #buildHead(
    view: ClusterView,
    reading: MemberStateReader,
    { since, parent, stream, branch }: BackupWriteOptions,
  ): BackupHead {
    const { wall, randomIdSuffix: drawName } = this.dependencies;
    const kind = since === undefined ? "full" : "incremental";
    const createdAt = wall.wallNow();
    return {
      id: backupId(kind, createdAt, reading.revision, drawName()),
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
      memberId: reading.member,
      members: view.members.map(({ id, name, role }) => ({ id, name, learner: isLearnerRole(role) })),
      sinceRevision: since?.revision ?? 0,
    };
  }

  async #awaitHash(hash: Promise<MemberHash | undefined>): Promise<MemberHash | undefined> {
    const { source, logger } = this.dependencies;
    const received = await source.awaitHash(hash);
    if (received === undefined)
      logger.warn(
        "the member sent no HashKV in time, so a state restored from this backup can't be compared with the member's",
      );
    return received;
  }

  /**
   * Removes the data of the failed backup. If that fails, a later sweep does it: data without a manifest
   * don't count as a backup.
   */
  async #discard(head: BackupHead): Promise<void> {
    const { repository, logger } = this.dependencies;
    // An unreachable target fails one segment each second, which would flood the log.
    const level = head.stream && head.kind === "incremental" ? "debug" : "warn";
    await repository
      .remove(head)
      .catch((error: unknown) =>
        logger[level]("data of a failed backup could not be removed", { id: head.id, error }),
      );
  }
}

/**
 * Passes chunks on.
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
