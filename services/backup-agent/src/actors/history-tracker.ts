/**
 * Finds out which history the running cluster continues, and begins a new branch if it was rolled back (see `histories.ts` of libs/backup).
 *
 * A cluster that starts from an old copy of its data has the same identity, and uses the same terms, log indexes and revisions again. While
 * it is behind its backups, that shows. Once it has overtaken them, only its events tell: each backup has a hash of those of its last revision.
 */
import {
  branchesOf,
  FIRST_BRANCH,
  type BackupCatalog,
  type BackupRecord,
  type Branch,
  type History,
} from "@quorate/backup";
import { maxOf, pause, type Clock } from "@quorate/base";
import { isSameCluster } from "@quorate/lifecycle";
import type { Logger } from "@quorate/service";
import type { ClusterView } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";
import { hasLostWrites } from "./stream-rules";

export interface HistoryTrackerDependencies {
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly foundRollback?: () => void;
}

type Branches = readonly History<BackupRecord>[];

/** A leader that was cut off lacks writes too, but steps down within this many milliseconds. */
const DEPOSED_MS = 10_000;
/** A branch names so many earlier ones. What it shares with older ones is then kept until a person removes it. */
const FORKS_MAX = 16;

export class HistoryTracker {
  #tracking: Promise<unknown> = Promise.resolve();
  /** The last backup that was compared, and the cluster's state at that time. An idle cluster is not read again. */
  #compared = "";

  constructor(private readonly dependencies: HistoryTrackerDependencies) {}

  /**
   * Surveys the cluster, and makes the catalog follow its history. The catalog must be loaded.
   *
   * @throws {SourceError}
   * @throws {BlobStoreError}
   */
  track(): Promise<ClusterView> {
    const tracked = this.#tracking.then(() => this.#track());
    this.#tracking = tracked.catch(() => undefined);
    return tracked;
  }

  async #track(): Promise<ClusterView> {
    const { catalog, clock } = this.dependencies;
    const first = await this.#survey();
    const { running } = catalog;
    const isFollowed = ({ lineage, branch }: History<BackupRecord>): boolean =>
      running?.branch.rollbacks === branch.rollbacks && isSameCluster(running.lineage, lineage);
    const current = first.branches.findLast(isFollowed) ?? first.branches.at(-1);
    if (!(await this.#hasLeft(current, first.view))) return this.#follow(first.view, current?.branch);

    if (first.view.statuses.length < first.view.members.length) await pause(DEPOSED_MS, clock);
    // Another agent may have begun the new branch already.
    await catalog.refresh();
    const { view, branches } = await this.#survey();
    for (const known of new Set([branches.findLast(isFollowed) ?? branches.at(-1), branches.at(-1)]))
      if (!(await this.#hasLeft(known, view))) return this.#follow(view, known?.branch);
    return this.#follow(view, await this.#newBranch(branches, view));
  }

  /** The backups are from before the view. A piece that is written meanwhile would make the cluster seem older than they are. */
  async #survey(): Promise<{ readonly view: ClusterView; readonly branches: Branches }> {
    const { catalog, source } = this.dependencies;
    const histories = catalog.historiesOfAllKeys;
    const view = await source.survey();
    return { view, branches: branchesOf(histories, view.lineage) };
  }

  #follow(view: ClusterView, branch = FIRST_BRANCH): ClusterView {
    this.dependencies.catalog.follow({ lineage: view.lineage, branch });
    return view;
  }

  /** True only with proof. A history whose last revision is compacted counts as continued, but only by a full backup. */
  async #hasLeft(history: History<BackupRecord> | undefined, view: ClusterView): Promise<boolean> {
    const last = history?.backups.at(-1);
    if (last?.clusterId !== view.clusterId) return false;
    if (hasLostWrites(last, view)) return true;
    const compared = `${last.id} ${view.revision} ${view.effectHash}`;
    if (compared === this.#compared) return false;
    const continues = await this.dependencies.source.continues(view, last);
    if (continues === true) this.#compared = compared;
    return continues === false;
  }

  async #newBranch(branches: Branches, view: ClusterView): Promise<Branch> {
    let forks: Branch["forks"] = [];
    for (const { made, branch } of branches) {
      const shared = await this.#lastShared(made, view);
      if (shared === undefined || shared.appliedIndex < (forks[0]?.index ?? 0)) continue;
      const fork = { rollbacks: branch.rollbacks, index: shared.appliedIndex, revision: shared.revision };
      forks = [fork, ...branch.forks].slice(0, FORKS_MAX);
    }
    this.dependencies.logger.warn(
      "the cluster was rolled back to an earlier copy of its data, so its backups begin a new history. The abandoned backups stay until `quorate backup prune` removes them",
      { revision: view.revision, abandoned: branches.at(-1)!.id, sharedUpToRevision: forks[0]?.revision },
    );
    this.dependencies.foundRollback?.();
    return { rollbacks: branches.at(-1)!.branch.rollbacks + 1, since: Infinity, forks };
  }

  /** A binary search, because a cluster that continues one backup of a branch continues all earlier ones. */
  async #lastShared(made: readonly BackupRecord[], view: ClusterView): Promise<BackupRecord | undefined> {
    const compacted = maxOf(view.statuses.map(({ compactRevision }) => compactRevision));
    const candidates = made.filter(
      ({ revision, appliedIndex, endDigest }) =>
        endDigest !== undefined &&
        compacted <= revision &&
        revision <= view.revision &&
        appliedIndex <= view.appliedIndex,
    );
    let [shared, abandoned] = [-1, candidates.length];
    while (abandoned - shared > 1) {
      const middle = Math.floor((shared + abandoned) / 2);
      if ((await this.dependencies.source.continues(view, candidates[middle]!)) === true) shared = middle;
      else abandoned = middle;
    }
    return candidates[shared];
  }
}
