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
import { hasOutgrownBase, KEPT_IN_PLACE_REASON, lastRankChangeTime } from "./stream-rules";
import type { TargetGuard } from "./target-guard";

export interface BackupRunOptions extends EncryptionChoice {
  /**
   * Set if the agent has backed up another cluster before, from which this one doesn't descend. A member that
   * starts on an empty disk creates such a cluster, and a restore would choose its backup. So it is not
   * backed up while its revision is below that of all backups of the other cluster.
   */
  readonly isUnrelated?: boolean | undefined;
}

export interface BackupRunDependencies {
  readonly repository: BackupRepository;
  /** Lists the backups of `repository`. */
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly tracker: HistoryTracker;
  readonly guard: TargetGuard;
  readonly writer: BackupWriter;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** Set with continuous backup: see `ContinuousBackup.prepareStreamChoice`. */
  readonly prepareStreamChoice?: (() => ChooseStream) | undefined;
}

/** Returns the id of the stream to which a full backup belongs. */
type ChooseStream = (view: ClusterView, reading: MemberStateReader, branch: Branch) => string;

/** Without `isCurrent`, the cluster may have acknowledged writes that the backups lack. */
export type BackupOutcome = Pick<ClusterView, "isCurrent"> &
  (
    | { readonly kind: "made"; readonly manifest: Manifest }
    /** The cluster has not changed since the backup `since`. */
    | { readonly kind: "nothing-new"; readonly since: BackupRecord }
  );

/** Largest number of attempts, each with another member. */
const ATTEMPTS_MAX = 3;
/**
 * The longest waits in milliseconds: for a member that has all acknowledged writes and is not busy, and for a
 * leader. When the wait for a leader ends, a quorum loss is assumed. During a quorum loss, each backup waits
 * that long.
 */
const WAIT_MS = { member: 60_000, leader: 10_000 };
const WAIT_STEP_MS = 500;
/**
 * Largest number of incremental backups on a full one: two days, at one every five minutes. It limits the
 * time that a restore takes.
 */
const CHAIN_MAX = 600;
/**
 * An incremental backup has the member's hash only up to this size of the store, because the member reads all
 * of it for that.
 */
const HASHED_BYTES_MAX = 4 * 1024 * 1024;

/** The cluster that answers lacks data of the backups, and may have begun by accident. */
class OtherClusterError extends Error {
  override readonly name = "OtherClusterError";
  readonly code = "backup-other-cluster";
}

/**
 * Makes one backup: reads a member's state and writes it to the store. If a member fails, it starts again
 * with another one. If an incremental backup is not possible, it makes a full one. It waits for a member with
 * all acknowledged writes. If none comes, it stores what is left, because that matters most during a quorum
 * loss.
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
    const begunAt = clock.now();
    let isFullWanted = requestedKind === "full";
    for (let attempt = 1; ;) {
      if (signal.aborted) throw new BackupAbortedError();
      try {
        const { view, backupsBeforeView, chooseStream } = await this.#awaitUpToDateView(begunAt, control);
        const { isCurrent } = view;
        const { branch } = catalog.ownHistory!;
        const { newestRestorable } = catalog;
        if (!isCurrent && newestRestorable !== undefined && view.appliedIndex < newestRestorable.appliedIndex)
          return { kind: "nothing-new", since: newestRestorable, isCurrent };
        this.#refuseReplacement(view);
        const last = isFullWanted ? undefined : await this.#parentFor(view, backupsBeforeView);
        const needed = last === undefined ? "full" : await this.#neededKindAfter(last, view, trace);
        if (last !== undefined && needed === undefined)
          return { kind: "nothing-new", since: last, isCurrent };
        const parent = needed === "incremental" ? last : undefined;
        if (parent === undefined) {
          // A full backup would make a target that was emptied since the last listing look intact.
          await catalog.refresh();
          guard.check(view);
          checkEncryption(this.options, catalog);
        }
        using reading = await this.#traced("open", trace, () =>
          source.open(view, parent, parent?.stream && parent.appliedIndex, control.bytesPerSecond),
        );
        const usable = parent === undefined || reading.compactRevision <= parent.revision;
        if (!usable) {
          this.#makeFullInstead("what changed has been compacted");
          isFullWanted = true;
          continue; // the open view has only the changes
        }
        const manifest = await writer.write(
          view,
          reading,
          writeOptionsFor(reading, parent, branch, () => chooseStream?.(view, reading, branch)),
          control,
        );
        catalog.add(manifest);
        await guard.rememberAfterBackup(view);
        return { kind: "made", manifest, isCurrent };
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
        if (error.kind === "busy" && clock.now() - begunAt < WAIT_MS.member) {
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
   * Surveys the cluster until a member has applied all writes that were acknowledged at the beginning, or the
   * time is up.
   *
   * @returns `backupsBeforeView` has the backups from before the view.
   */
  async #awaitUpToDateView(
    begunAt: number,
    control: RunControl,
  ): Promise<{
    view: ClusterView;
    backupsBeforeView: ReadonlySet<BackupRecord>;
    chooseStream: ChooseStream | undefined;
  }> {
    const { catalog, tracker, clock } = this.dependencies;
    // Under load, followers never catch up with the index of the same survey. A member that replays its log
    // may know earlier voters.
    const targetIndexByVoters = new Map<string, number>();
    for (;;) {
      const backupsBeforeView = new Set(catalog.backups);
      const chooseStream = this.dependencies.prepareStreamChoice?.();
      const view = await this.#traced("survey", control.trace, () => tracker.track());
      const { clusterId, statuses, acknowledgedIndex, appliedIndex, hasLeader } = view;
      const voters = [clusterId, ...votersOf(newestVoterSets(statuses))].join();
      const isCurrent =
        view.isCurrent ||
        (acknowledgedIndex !== undefined &&
          appliedIndex >= targetIndexByVoters.getOrInsert(voters, acknowledgedIndex));
      if (isCurrent || clock.now() - begunAt >= (hasLeader ? WAIT_MS.member : WAIT_MS.leader))
        return { view: { ...view, isCurrent }, backupsBeforeView, chooseStream };
      await this.#wait(control);
    }
  }

  async #wait({ signal }: RunControl): Promise<void> {
    await pause(WAIT_STEP_MS, this.dependencies.clock);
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
  #refuseReplacement({ clusterId, revision }: ClusterView): void {
    const backups = this.dependencies.catalog.histories.flatMap(({ ownBackups: made }) => made);
    const last = backups.at(-1);
    // A cluster that was restored or forced is no older than the oldest backup.
    const isOlder = backups.every((backup) => backup.clusterId !== clusterId && backup.revision > revision);
    if (this.options.isUnrelated === true && last !== undefined && isOlder)
      throw new OtherClusterError(
        `Cluster ${hexId(clusterId)} is at revision ${revision}, but the last backup has revision ${last.revision} of cluster ` +
          `${hexId(last.clusterId)}. A member may have started without its data. If the new cluster is meant to stay, make its first ` +
          "backup with `quorate backup now --target`, and restart this agent.",
      );
  }

  /**
   * Returns the newest backup if an incremental one can continue it.
   *
   * @param backupsBeforeView The backups from before `view`.
   */
  async #parentFor(
    view: ClusterView,
    backupsBeforeView: ReadonlySet<BackupRecord>,
  ): Promise<BackupRecord | undefined> {
    const { catalog } = this.dependencies;
    // A segment that was written meanwhile would make the cluster seem older than its backups.
    let parent = catalog.backups.findLast(
      (backup) => backup.stream === undefined || backupsBeforeView.has(backup),
    );
    if (parent !== undefined && !(await this.dependencies.repository.has(parent))) {
      // Another program has removed or corrupted it.
      catalog.forget(parent);
      await catalog.refresh();
      parent = catalog.backups.at(-1);
    }
    if (parent === undefined) return this.#makeFullInstead("this history has no backup yet");
    if (view.revision < parent.revision)
      return this.#makeFullInstead("the cluster's revision is older than the last backup");
    if (parent.encryption?.keyId !== this.dependencies.repository.key?.id)
      return this.#makeFullInstead("the last backup has another encryption key");
    // Without its digest, a rollback since that backup would go unseen, and the chain would join two
    // histories.
    if (parent.label !== undefined && parent.endDigest === undefined)
      return this.#makeFullInstead("the lineage of the last backup is lost");
    if (lastRankChangeTime(view.lineage) > lastRankChangeTime(parent.lineage))
      return this.#makeFullInstead(KEPT_IN_PLACE_REASON);
    const link = chainLinksById(catalog.backups).get(parent.id);
    if (link === undefined) return this.#makeFullInstead("a backup that the last one continues is missing");
    const isLong = parent.stream
      ? hasOutgrownBase(requireChain(catalog.backups, parent.id).chain)
      : link.length > CHAIN_MAX;
    if (isLong) return this.#makeFullInstead("the last full backup has too many incremental ones");
    return parent;
  }

  /**
   * Finds out which backup the cluster needs after `last`. Users, leases and more change without a new
   * revision, and the applied index also rises with elections. So the rows themselves are compared.
   *
   * @returns `undefined` if nothing has changed.
   */
  async #neededKindAfter(
    last: BackupRecord,
    view: ClusterView,
    trace: TraceContext | undefined,
  ): Promise<BackupKind | undefined> {
    if (view.revision > last.revision) return "incremental";
    if (view.appliedIndex === last.appliedIndex) return undefined;
    // A segment doesn't have all leases, so it can't be compared.
    if (last.stream !== undefined && view.appliedIndex > last.appliedIndex) return "incremental";
    const stored = await this.#digestOf(last);
    if (stored === undefined) {
      this.#makeFullInstead("the last backup is corrupt");
      return "full";
    }
    using reading = await this.#traced("open", trace, () => this.dependencies.source.open(view, last));
    if (reading.revision > last.revision) return "incremental";
    const digest = await this.#traced("transfer", trace, () => reading.digest());
    if (digest === stored) return undefined;
    if (view.appliedIndex > last.appliedIndex) return "incremental";
    this.#makeFullInstead("the cluster's log is shorter than at the last backup");
    return "full";
  }

  /** @returns `undefined` if the backup is corrupt. */
  async #digestOf(backup: BackupRecord): Promise<string | undefined> {
    try {
      return await stateDigest(this.dependencies.repository.read(backup));
    } catch (error) {
      if (error instanceof BackupCorruptError || error instanceof BackupUnreadableError) return undefined;
      throw error;
    }
  }

  #makeFullInstead(because: string): undefined {
    this.dependencies.logger.info("making a full backup in place of an incremental one", { because });
    return undefined;
  }
}

/** Converts an outcome into the notice for the client that requested the backup. */
export function toBackupNotice(outcome: BackupOutcome): BackupNotice {
  const leaderFlag = outcome.isCurrent ? {} : ({ hasLeader: false } as const);
  return outcome.kind === "made"
    ? { kind: "made", backup: summarizeBackup(outcome.manifest), ...leaderFlag }
    : { kind: "nothing-new", since: summarizeBackup(outcome.since), ...leaderFlag };
}

function writeOptionsFor(
  { storedBytes }: MemberStateReader,
  parent: BackupRecord | undefined,
  branch: Branch,
  streamOfFull: () => string | undefined,
): BackupWriteOptions {
  if (parent === undefined) return { since: undefined, stream: streamOfFull(), branch, isHashed: true };
  return {
    since: parent,
    parent,
    stream: parent.stream?.id,
    branch,
    isHashed: storedBytes <= HASHED_BYTES_MAX,
  };
}
