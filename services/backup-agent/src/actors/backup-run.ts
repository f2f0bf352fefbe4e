import {
  BackupDamagedError,
  backupId,
  formatOf,
  linksOf,
  type BackupCatalog,
  type BackupKind,
  type BackupRecord,
  type BackupRepository,
  type Manifest,
  type RevisionMark,
  type RepositoryProgress,
} from "@quorate/backup";
import { hexId, type Clock } from "@quorate/base";
import { orderedAt, type Lineage } from "@quorate/lifecycle";
import { isLearnerRole } from "@quorate/quorum";
import { stateDigest } from "@quorate/state-source";
import { type Logger, QUORATE_VERSION, type TraceContext, type Tracer } from "@quorate/service";
import { SourceError, type ClusterView, type MemberHash } from "../source/backup-source";
import type { WallClock } from "../wall-clock";
import { MemberSource } from "../source/member-source";
import { MemberReading } from "../source/member-reading";
import { inSpan } from "./in-span";

export interface BackupRunOptions {
  readonly cluster: string;
  /**
   * The agent has served another cluster, from which this one was not made. A member that starts on an empty disk begins such a cluster,
   * and a restore would choose its backup. So it gets none while it is older than all backups of the other one.
   */
  readonly isUnrelated?: boolean | undefined;
}

export interface BackupRunDependencies {
  readonly repository: BackupRepository;
  /** Lists the backups of `repository`. */
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly clock: Clock;
  readonly wall: WallClock;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** Returns 8 random hex digits. */
  readonly drawName: () => string;
  readonly marksUpTo: (revision: number) => readonly RevisionMark[];
}

export type BackupOutcome =
  | { readonly kind: "made"; readonly manifest: Manifest }
  /** The cluster has not changed since the backup `since`. */
  | { readonly kind: "nothing-new"; readonly since: BackupRecord };

/** Largest number of attempts, each with another member. */
const ATTEMPTS_MAX = 3;
/** Largest number of incremental backups on a full one: two days, at one every five minutes. It limits the time that a restore takes. */
const CHAIN_MAX = 600;
/** Longest wait for the member's hash after its state was read, in milliseconds. The hash of a large state takes minutes. */
const HASH_WAIT_MS = 300_000;

/** The cluster that answers lacks data of the backups, and may have begun by accident. */
class OtherClusterError extends Error {
  override readonly name = "OtherClusterError";
  readonly code = "backup-other-cluster";
}

/** The agent or the command was stopped during the backup. */
export class BackupAbortedError extends Error {
  override readonly name = "BackupAbortedError";
  readonly code = "backup-aborted";

  constructor() {
    super("The backup was aborted because its process is stopping");
  }
}

/**
 * Makes one backup: reads a member's state and writes it to the store. If a member fails, it starts again with another one. If an
 * incremental backup is not possible, it makes a full one.
 */
export class BackupRun {
  constructor(
    private readonly options: BackupRunOptions,
    private readonly dependencies: BackupRunDependencies,
  ) {}

  /**
   * @param trace The parent of the spans for calls to the cluster.
   * @throws {SourceError} No member's state could be read.
   * @throws {OtherClusterError} See `isUnrelated`.
   * @throws {BackupAbortedError} `signal` was aborted.
   * @throws As {@link BackupRepository} does.
   */
  async run(
    wanted: BackupKind,
    signal: AbortSignal,
    progress: (progress: RepositoryProgress) => void,
    trace?: TraceContext,
  ): Promise<BackupOutcome> {
    const { catalog, source, logger } = this.dependencies;
    if (!catalog.isLoaded) await catalog.refresh();
    let isFullWanted = wanted === "full";
    for (let attempt = 1; ; attempt += 1) {
      if (signal.aborted) throw new BackupAbortedError();
      try {
        const view = await this.#step("survey", trace, () => source.survey());
        this.#refuseReplacement(view);
        catalog.follow(view.lineage);
        const last = isFullWanted ? undefined : await this.#parentFor(view);
        const needed = last === undefined ? "full" : await this.#kindAfter(last, view, trace);
        if (last !== undefined && needed === undefined) return { kind: "nothing-new", since: last };
        const parent = needed === "incremental" ? last : undefined;
        using reading = await this.#step("open", trace, () =>
          source.open(parent?.revision ?? 0, view.appliedIndex),
        );
        const usable = parent === undefined || reading.compactRevision <= parent.revision;
        if (!usable) {
          this.#makeFullInstead("what changed has been compacted");
          isFullWanted = true;
          continue; // the open state has only the changes
        }
        if (parent !== undefined && reading.revision < parent.revision) throw behind("the last backup");
        const manifest = await this.#write(view, reading, parent, signal, progress, trace);
        catalog.add(manifest);
        return { kind: "made", manifest };
      } catch (error) {
        if (!(error instanceof SourceError) || attempt >= ATTEMPTS_MAX) throw error;
        logger.warn("reading from a member failed, so the backup starts again", {
          attempt,
          reason: error.message,
        });
      }
    }
  }

  #step<T>(name: string, trace: TraceContext | undefined, work: () => Promise<T>): Promise<T> {
    return inSpan(this.dependencies.tracer.startSpan(`backup-agent ${name}`, trace), work);
  }

  /** @throws {OtherClusterError} */
  #refuseReplacement({ clusterId, revision }: ClusterView): void {
    const { backups } = this.dependencies.catalog;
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

  /** Returns the newest backup if an incremental one can continue it. */
  async #parentFor(view: ClusterView): Promise<BackupRecord | undefined> {
    const { catalog } = this.dependencies;
    let parent = catalog.backups.at(-1);
    if (parent !== undefined && !(await this.#exists(parent))) {
      catalog.forget(parent);
      await catalog.refresh();
      parent = catalog.backups.at(-1);
    }
    if (parent === undefined) return this.#makeFullInstead("there is no backup yet");
    if (parent.clusterId !== view.clusterId)
      return this.#makeFullInstead("the last backup is of another cluster");
    if (view.revision < parent.revision)
      return this.#makeFullInstead("the cluster's revision is older than the last backup");
    if (parent.encryption?.keyId !== this.dependencies.repository.key?.id)
      return this.#makeFullInstead("the last backup has another encryption key");
    // A restore ranks clusters by their newest backups, so even an idle cluster must store a new rank.
    const lastOrder = lastOrderIn(view.lineage);
    if (lastOrder > 0 && lastOrder > lastOrderIn(await this.dependencies.repository.lineageOf(parent)))
      return this.#makeFullInstead("the cluster was kept in place of another one since the last backup");
    const link = linksOf(catalog.backups).get(parent.id);
    if (link === undefined) return this.#makeFullInstead("a backup that the last one continues is missing");
    if (link.length > CHAIN_MAX)
      return this.#makeFullInstead("the last full backup has too many incremental ones");
    return parent;
  }

  /**
   * Finds out which backup the cluster needs after `last`. Users, leases and more change without a new revision, and the applied index
   * also rises with elections. So the rows themselves are compared.
   *
   * @returns `undefined` if nothing has changed.
   */
  async #kindAfter(
    last: BackupRecord,
    view: ClusterView,
    trace: TraceContext | undefined,
  ): Promise<BackupKind | undefined> {
    if (view.revision > last.revision) return "incremental";
    if (view.appliedIndex === last.appliedIndex) return undefined;
    const stored = await this.#digestOf(last);
    if (stored === undefined) {
      this.#makeFullInstead("the last backup is damaged");
      return "full";
    }
    using reading = await this.#step("open", trace, () =>
      this.dependencies.source.open(last.revision, view.appliedIndex),
    );
    if (reading.revision > last.revision) return "incremental";
    const digest = await this.#step("transfer", trace, () => reading.digest());
    if (reading.total.appliedIndex < view.appliedIndex) throw behind("the others");
    if (digest === stored) return undefined;
    if (view.appliedIndex > last.appliedIndex) return "incremental";
    this.#makeFullInstead("the cluster's log is shorter than at the last backup");
    return "full";
  }

  /** @returns `undefined` if the backup is damaged. */
  async #digestOf(backup: BackupRecord): Promise<string | undefined> {
    try {
      return await stateDigest(this.dependencies.repository.read(backup));
    } catch (error) {
      if (error instanceof BackupDamagedError) return undefined;
      throw error;
    }
  }

  /** Another program may have removed or damaged the backup. */
  async #exists({ id }: BackupRecord): Promise<boolean> {
    const { manifests } = await this.dependencies.repository.load([id]);
    return manifests.length > 0;
  }

  #makeFullInstead(because: string): undefined {
    this.dependencies.logger.info("making a full backup in place of an incremental one", { because });
    return undefined;
  }

  async #write(
    view: ClusterView,
    reading: MemberReading,
    parent: BackupRecord | undefined,
    signal: AbortSignal,
    progress: (progress: RepositoryProgress) => void,
    trace: TraceContext | undefined,
  ): Promise<Manifest> {
    const { repository, source, wall, drawName, marksUpTo } = this.dependencies;
    const { cluster } = this.options;
    const kind: BackupKind = parent === undefined ? "full" : "incremental";
    const createdAt = wall.wallNow();
    const id = backupId(kind, createdAt, reading.revision, drawName());
    // The hash is requested now, because the revision may be compacted later.
    const hash = this.#step("hash", trace, () => source.hashKv(reading.member, reading.revision));
    const end = async () => {
      const { keys, ...total } = reading.total;
      if (total.revision === parent?.revision && total.appliedIndex <= parent.appliedIndex)
        throw behind("the last backup");
      return {
        ...total,
        keys: kind === "full" ? keys : 0,
        compactRevision: reading.compactRevision,
        hashKv: await this.#hashWithinLimit(hash),
        marks: marksUpTo(total.revision),
      };
    };
    const head = {
      ...{ id, kind, cluster, version: QUORATE_VERSION, createdAt },
      formatVersion: formatOf(reading.revision, parent),
      parent: parent && { id: parent.id, sha256: parent.data.sha256 },
      clusterId: view.clusterId,
      lineage: view.lineage,
      memberId: reading.member,
      members: view.members.map(({ id: member, name, role }) => ({
        id: member,
        name,
        learner: isLearnerRole(role),
      })),
      sinceRevision: parent?.revision ?? 0,
    };
    const progressUnlessAborted = (step: RepositoryProgress): void => {
      if (signal.aborted) throw new BackupAbortedError();
      progress(step);
    };
    try {
      const chunks = unlessAborted(reading.chunks(), signal);
      return await this.#step("transfer", trace, () =>
        repository.write(head, chunks, end, progressUnlessAborted),
      );
    } catch (error) {
      await this.#discard(id);
      throw error;
    }
  }

  async #hashWithinLimit(hash: Promise<MemberHash | undefined>): Promise<MemberHash | undefined> {
    const { clock, logger } = this.dependencies;
    const late = new Promise<undefined>((resolve) => {
      const timer = clock.setTimer(HASH_WAIT_MS, () => resolve(undefined));
      void hash.then(() => timer.cancel());
    });
    const received = await Promise.race([hash, late]);
    if (received === undefined)
      logger.warn(
        "the member sent no HashKV in time, so a state restored from this backup can't be compared with the member's",
      );
    return received;
  }

  /** Removes the data of the failed backup. If that fails, a later sweep does it: data without a manifest don't count as a backup. */
  async #discard(id: string): Promise<void> {
    const { repository, logger } = this.dependencies;
    await repository
      .remove({ id })
      .catch((error: unknown) => logger.warn("data of a failed backup could not be removed", { id, error }));
  }
}

/** Returns the time of the last recovery or failover that a cluster comes from or has outlived; 0: none. */
function lastOrderIn(lineage: Lineage): number {
  return (lineage.outlived ?? []).reduce((last, one) => Math.max(last, one.orderedAt), orderedAt(lineage));
}

function behind(what: string): SourceError {
  return new SourceError("lost", `The member is not as far as ${what}`);
}

/** Passes chunks on. @throws {BackupAbortedError} `signal` was aborted. */
export async function* unlessAborted(
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    if (signal.aborted) throw new BackupAbortedError();
    yield chunk;
  }
}
