import {
  BackupCorruptError,
  BackupUnreadableError,
  requireChain,
  chainLinksById,
  type BackupCatalog,
  type BackupKind,
  type BackupRecord,
  type BackupRepository,
  type Branch,
  type Manifest,
} from "@quorate/backup";
import { hexId, pause, type Clock } from "@quorate/base";
import { votersOf } from "@quorate/quorum";
import { stateDigest, newestVoterSets } from "@quorate/state-source";
import type { Logger, TraceContext, Tracer } from "@quorate/telemetry";
import { summarizeBackup, type BackupNotice } from "../agent-status";
import { SourceError, type ClusterView } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";
import type { MemberStateReader } from "../source/member-state-reader";
import {
  BackupAbortedError,
  type BackupWriteOptions,
  type BackupWriter,
  type RunControl,
} from "./backup-writer";
import { checkEncryption, type EncryptionChoice } from "./encryption-rule";
import type { HistoryTracker } from "./history-tracker";
import { inSpan } from "./in-span";
import { hasOutgrownBase, KEPT_IN_PLACE_REASON, lastRecoveryTime } from "./stream-rules";
import type { TargetGuard } from "./target-guard";

export interface BackupRunOptions extends EncryptionChoice {
  /**
   * Set if the agent has previously backed up another cluster, and the current cluster was not restored or
   * recovered from that one. This happens when a member starts on an empty disk. A backup of the new, nearly
   * empty cluster would be harmful, because a restore would choose it. So the current cluster is not backed
   * up while its revision is lower than that of every backup of the other cluster.
   */
  readonly isUnrelated?: boolean | undefined;
}

export interface BackupRunDependencies {
  readonly repository: BackupRepository;
  /** Lists the backups of `repository`. */
  readonly catalog: BackupCatalog;
  /** Reads the cluster's state from its members. */
  readonly source: MemberSource;
  /** Finds out which of the target's backups the running cluster continues. */
  readonly tracker: HistoryTracker;
  /** Refuses a backup target whose earlier backups have vanished. */
  readonly guard: TargetGuard;
  readonly writer: BackupWriter;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /**
   * Returns a function that chooses the continuous-backup stream for a new full backup. Set only if
   * continuous backup is enabled.
   */
  readonly prepareStreamChoice?: (() => ChooseStream) | undefined;
}

/**
 * Returns the id of the continuous backup stream (a sequence of small incremental backups) to which a new
 * full backup belongs.
 */
type ChooseStream = (view: ClusterView, stateReader: MemberStateReader, branch: Branch) => string;

/**
 * The result of a backup run. If `isCurrent` is false, the cluster may have acknowledged writes that the
 * backups lack.
 */
export type BackupOutcome = Pick<ClusterView, "isCurrent"> &
  (
    | { readonly kind: "made"; readonly manifest: Manifest }
    /** The cluster has not changed since the backup `since`. */
    | { readonly kind: "nothing-new"; readonly since: BackupRecord }
  );

/** The maximum number of attempts to make one backup. Each attempt reads from another member. */
const ATTEMPTS_MAX = 3;
/**
 * The maximum waits of a backup run, in milliseconds. `member` is the wait for a member that has all
 * acknowledged writes and is not busy. `leader` is the wait for a leader, after which a quorum loss is
 * assumed. During a quorum loss, every backup waits for this time.
 */
const WAIT_MS_MAX = { member: 60_000, leader: 10_000 };
const WAIT_POLL_INTERVAL_MS = 500;
/**
 * The maximum number of incremental backups on top of one full backup: about two days, at one every five
 * minutes. The limit bounds the duration of a restore.
 */
const INCREMENTAL_CHAIN_LENGTH_MAX = 600;
/**
 * An incremental backup records the member's state hash only if the store is at most this large, because the
 * member must read its whole store to compute the hash.
 */
const HASHED_STORE_BYTES_MAX = 4 * 1024 * 1024;

/**
 * The running cluster lacks data that the existing backups contain. The cluster may have been created by
 * accident.
 */
class OtherClusterError extends Error {
  override readonly name = "OtherClusterError";
  readonly code = "backup-other-cluster";
}

/**
 * Makes one backup: reads a member's state and writes it to the backup store. If the member fails, the run
 * starts again with another member. If an incremental backup is not possible, the run makes a full backup.
 * The run waits for a member that has all acknowledged writes. If no such member appears, the run backs up
 * the state that is available, because a backup matters most during a quorum loss.
 */
export class BackupRun {
  constructor(
    private readonly options: BackupRunOptions,
    private readonly dependencies: BackupRunDependencies,
  ) {}

  /**
   * @throws {SourceError} No member's state could be read.
   * @throws {OtherClusterError} See `isUnrelated`.
   * @throws {EncryptionNeededError}
   * @throws {BackupAbortedError} `signal` was aborted.
   * @throws As {@link BackupRepository} does.
   */
  async run(requestedKind: BackupKind, control: RunControl): Promise<BackupOutcome> {
    const { catalog, source, guard, writer, clock, logger } = this.dependencies;
    const { signal, trace } = control;
    if (!catalog.isLoaded) await catalog.refresh();
    const runStartedAt = clock.now();
    let isFullWanted = requestedKind === "full";
    for (let attempt = 1; ;) {
      if (signal.aborted) throw new BackupAbortedError();
      try {
        const {
          view,
          backupsBeforeView: backupsBeforeSurvey,
          chooseStream,
        } = await this.#awaitUpToDateView(runStartedAt, control);
        const { isCurrent } = view;
        const { branch } = catalog.ownHistory!;
        const { newestRestorable } = catalog;
        if (!isCurrent && newestRestorable !== undefined && view.appliedIndex < newestRestorable.appliedIndex)
          return { kind: "nothing-new", since: newestRestorable, isCurrent };
        this.#refuseUnrelatedCluster(view);
        const lastBackup = isFullWanted ? undefined : await this.#findParentBackup(view, backupsBeforeSurvey);
        const neededKind =
          lastBackup === undefined ? "full" : await this.#neededKindAfter(lastBackup, view, trace);
        if (lastBackup !== undefined && neededKind === undefined)
          return { kind: "nothing-new", since: lastBackup, isCurrent };
        const parent = neededKind === "incremental" ? lastBackup : undefined;
        if (parent === undefined) {
          // The target is listed and checked again first. If it was emptied since the last listing, a new
          // full backup would hide that loss.
          await catalog.refresh();
          guard.check(view);
          checkEncryption(this.options, catalog);
        }
        using stateReader = await this.#traced("open", trace, () =>
          source.open(view, parent, parent?.stream && parent.appliedIndex, control.bytesPerSecond),
        );
        const areChangesAvailable = parent === undefined || stateReader.compactRevision <= parent.revision;
        if (!areChangesAvailable) {
          this.#logFallbackToFullBackup("what changed has been compacted");
          isFullWanted = true;
          continue; // the open reader has only the changes, so a full backup needs a new reader
        }
        const manifest = await writer.write(
          view,
          stateReader,
          buildWriteOptions(stateReader, parent, branch, () => chooseStream?.(view, stateReader, branch)),
          control,
        );
        catalog.add(manifest);
        await guard.rememberAfterBackup(view);
        return { kind: "made", manifest, isCurrent };
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
        if (error.kind === "busy" && clock.now() - runStartedAt < WAIT_MS_MAX.member) {
          await this.#wait(control);
          continue;
        }
        if (error.kind === "busy" || attempt >= ATTEMPTS_MAX) throw error;
        logger.warn("reading from a member failed, so the backup starts again", {
          attempt,
          reason: error.message,
        });
        attempt += 1;
      }
    }
  }

  /**
   * Surveys the cluster's members until one of them has applied all writes that were acknowledged when the
   * run began, or until the wait times out.
   *
   * @returns The last survey's result (`view`), and the backups that existed before that survey.
   */
  async #awaitUpToDateView(
    runStartedAt: number,
    control: RunControl,
  ): Promise<{
    view: ClusterView;
    backupsBeforeView: ReadonlySet<BackupRecord>;
    chooseStream: ChooseStream | undefined;
  }> {
    const { catalog, tracker, clock } = this.dependencies;
    // The log index that a member must reach is the highest acknowledged index at the first survey. It isn't
    // updated by later surveys, because under load the followers would never catch up with it. One such index
    // is kept for each voter set, because a member that is replaying its log may report an earlier voter set.
    const targetIndexByVoters = new Map<string, number>();
    for (;;) {
      const backupsBeforeSurvey = new Set(catalog.backups);
      const chooseStream = this.dependencies.prepareStreamChoice?.();
      const view = await this.#traced("survey", control.trace, () => tracker.track());
      const { clusterId, statuses, acknowledgedIndex, appliedIndex, hasLeader } = view;
      const voterSetKey = [clusterId, ...votersOf(newestVoterSets(statuses))].join();
      const isCurrent =
        view.isCurrent ||
        (acknowledgedIndex !== undefined &&
          appliedIndex >= targetIndexByVoters.getOrInsert(voterSetKey, acknowledgedIndex));
      if (isCurrent || clock.now() - runStartedAt >= (hasLeader ? WAIT_MS_MAX.member : WAIT_MS_MAX.leader))
        return { view: { ...view, isCurrent }, backupsBeforeView: backupsBeforeSurvey, chooseStream };
      await this.#wait(control);
    }
  }

  async #wait({ signal }: RunControl): Promise<void> {
    await pause(WAIT_POLL_INTERVAL_MS, this.dependencies.clock);
    if (signal.aborted) throw new BackupAbortedError();
  }

  #traced<T>(name: string, trace: TraceContext | undefined, work: () => Promise<T>): Promise<T> {
    return inSpan(this.dependencies.tracer.startSpan(`backup-agent ${name}`, trace), work);
  }

  /**
   * Refuses to back up an unrelated cluster that is behind all existing backups.
   *
   * @throws {OtherClusterError}
   */
  #refuseUnrelatedCluster({ clusterId, revision }: ClusterView): void {
    const backups = this.dependencies.catalog.histories.flatMap(({ ownBackups }) => ownBackups);
    const lastBackup = backups.at(-1);
    // A cluster that was restored from a backup, or created with force-new-cluster, has a revision at least
    // as high as the oldest backup.
    const isBehindAllBackups = backups.every(
      (backup) => backup.clusterId !== clusterId && backup.revision > revision,
    );
    if (this.options.isUnrelated === true && lastBackup !== undefined && isBehindAllBackups)
      throw new OtherClusterError(
        `Cluster ${hexId(clusterId)} is at revision ${revision}, but the last backup has revision ${lastBackup.revision} of cluster ` +
          `${hexId(lastBackup.clusterId)}. A member may have started without its data. If the new cluster is meant to stay, make its first ` +
          "backup with `quorate backup now --target`, and restart this agent.",
      );
  }

  /**
   * Returns the newest backup if an incremental backup can be made on top of it, or `undefined` if a full
   * backup is needed.
   *
   * @param backupsBeforeSurvey The backups that existed before the survey `view` was taken.
   */
  async #findParentBackup(
    view: ClusterView,
    backupsBeforeSurvey: ReadonlySet<BackupRecord>,
  ): Promise<BackupRecord | undefined> {
    const { catalog } = this.dependencies;
    // Continuous-backup segments that were written after the survey are skipped. They would make the cluster
    // seem older than its backups.
    let parent = catalog.backups.findLast(
      (backup) => backup.stream === undefined || backupsBeforeSurvey.has(backup),
    );
    if (parent !== undefined && !(await this.dependencies.repository.has(parent))) {
      // Another program has removed or corrupted the parent backup.
      catalog.invalidate(parent);
      await catalog.refresh();
      parent = catalog.backups.at(-1);
    }
    if (parent === undefined) return this.#logFallbackToFullBackup("this history has no backup yet");
    if (view.revision < parent.revision)
      return this.#logFallbackToFullBackup("the cluster's revision is older than the last backup");
    if (parent.encryption?.keyId !== this.dependencies.repository.key?.id)
      return this.#logFallbackToFullBackup("the last backup has another encryption key");
    // The parent's `endDigest` is the hash of the events of its last revision. Without that hash, a rollback
    // of the cluster since the parent backup would go unnoticed, and the backup chain would mix two diverged
    // histories.
    if (parent.label !== undefined && parent.endDigest === undefined)
      return this.#logFallbackToFullBackup("the lineage of the last backup is lost");
    if (lastRecoveryTime(view.lineage) > lastRecoveryTime(parent.lineage))
      return this.#logFallbackToFullBackup(KEPT_IN_PLACE_REASON);
    /**
     * The parent's place in its chain of backups, or `undefined` if no complete chain leads to the parent.
     */
    const parentChainLink = chainLinksById(catalog.backups).get(parent.id);
    if (parentChainLink === undefined)
      return this.#logFallbackToFullBackup("a backup that the last one continues is missing");
    const isChainTooLong = parent.stream
      ? hasOutgrownBase(requireChain(catalog.backups, parent.id).chain)
      : parentChainLink.length > INCREMENTAL_CHAIN_LENGTH_MAX;
    if (isChainTooLong)
      return this.#logFallbackToFullBackup("the last full backup has too many incremental ones");
    return parent;
  }

  /**
   * Determines which kind of backup the cluster needs after `lastBackup`. Users, leases and other metadata
   * change without a new revision, and the applied index also rises with mere elections. So neither number is
   * conclusive, and the stored rows are compared.
   *
   * @returns `undefined` if nothing has changed.
   */
  async #neededKindAfter(
    lastBackup: BackupRecord,
    view: ClusterView,
    trace: TraceContext | undefined,
  ): Promise<BackupKind | undefined> {
    if (view.revision > lastBackup.revision) return "incremental";
    if (view.appliedIndex === lastBackup.appliedIndex) return undefined;
    // A segment of a continuous backup doesn't contain all leases, so its rows can't be compared with the
    // member's.
    if (lastBackup.stream !== undefined && view.appliedIndex > lastBackup.appliedIndex) return "incremental";
    const backupDigest = await this.#computeBackupDigest(lastBackup);
    if (backupDigest === undefined) {
      this.#logFallbackToFullBackup("the last backup is corrupt");
      return "full";
    }
    using stateReader = await this.#traced("open", trace, () =>
      this.dependencies.source.open(view, lastBackup),
    );
    if (stateReader.revision > lastBackup.revision) return "incremental";
    const memberDigest = await this.#traced("transfer", trace, () => stateReader.digest());
    if (memberDigest === backupDigest) return undefined;
    if (view.appliedIndex > lastBackup.appliedIndex) return "incremental";
    this.#logFallbackToFullBackup("the cluster's log is shorter than at the last backup");
    return "full";
  }

  /**
   * Computes the digest of the state in a backup. Returns `undefined` if the backup is corrupt or unreadable.
   */
  async #computeBackupDigest(backup: BackupRecord): Promise<string | undefined> {
    try {
      return await stateDigest(this.dependencies.repository.read(backup));
    } catch (error) {
      if (error instanceof BackupCorruptError || error instanceof BackupUnreadableError) return undefined;
      throw error;
    }
  }

  #logFallbackToFullBackup(reason: string): undefined {
    this.dependencies.logger.info("making a full backup in place of an incremental one", { because: reason });
    return undefined;
  }
}

/** Converts an outcome into the notice for the client that requested the backup. */
export function toBackupNotice(outcome: BackupOutcome): BackupNotice {
  const staleStateFields = outcome.isCurrent ? {} : ({ hasLeader: false } as const);
  return outcome.kind === "made"
    ? { kind: "made", backup: summarizeBackup(outcome.manifest), ...staleStateFields }
    : { kind: "nothing-new", since: summarizeBackup(outcome.since), ...staleStateFields };
}

function buildWriteOptions(
  { storedBytes }: MemberStateReader,
  parent: BackupRecord | undefined,
  branch: Branch,
  chooseStreamForFullBackup: () => string | undefined,
): BackupWriteOptions {
  if (parent === undefined)
    return { since: undefined, stream: chooseStreamForFullBackup(), branch, isHashed: true };
  return {
    since: parent,
    parent,
    stream: parent.stream?.id,
    branch,
    isHashed: storedBytes <= HASHED_STORE_BYTES_MAX,
  };
}
