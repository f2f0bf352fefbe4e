/**
 * Finds out which history the running cluster continues, and begins a new branch if it was rolled back (see
 * `histories.ts` of libs/backup).
 *
 * A cluster that starts from an old copy of its data has the same identity, and reuses terms, log indexes and
 * revisions. While it is behind its backups, that is obvious. Once it has passed them, two things can reveal
 * it: its members' start lists (see `continuity.ts` there), and its events, because each backup has a hash of
 * the events of its last revision. If neither proves continuity, a new branch begins too. Otherwise retention
 * could remove the abandoned backups.
 */
import {
  branchesOf,
  FIRST_BRANCH,
  hasKeptEntries,
  type BackupCatalog,
  type BackupRecord,
  type Branch,
  type History,
  type ObservedState,
} from "@quorate/backup";
import { maxOf, pause, type Clock } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import type { Logger } from "@quorate/telemetry";
import type { ClusterView } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";
import type { RevisionTimestamps } from "./revision-timestamps";
import { hasLostWrites } from "./stream-rules";
import type { TargetGuard } from "./target-guard";

export interface HistoryTrackerDependencies {
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly guard: TargetGuard;
  readonly timestamps?: RevisionTimestamps;
}

type Branches = readonly History<BackupRecord>[];

/** A leader that was cut off lacks writes too, but steps down within this many milliseconds. */
const LEADER_STEP_DOWN_MS = 10_000;
/**
 * The maximum number of earlier branches that a branch records. What it shares with older ones is kept until
 * an operator removes it.
 */
const FORKS_MAX = 16;

export class HistoryTracker {
  #tracking: Promise<unknown> = Promise.resolve();
  /**
   * The last backup that was compared, and the cluster's state at that time. An idle cluster is not read
   * again.
   */
  #lastComparison = "";
  /**
   * The last backup that the cluster was proven to continue, with the members' starts at the time of that
   * proof. The members that the backup itself names may have been replaced since.
   */
  #proven: (ObservedState & Pick<BackupRecord, "id">) | undefined;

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
    if ((await this.#belongsTo(current, first.view)) === true)
      return this.#follow(first.view, current?.branch);

    if (first.view.statuses.length < first.view.members.length) await pause(LEADER_STEP_DOWN_MS, clock);
    // Another agent may have begun the new branch already.
    await catalog.refresh();
    const { view, branches } = await this.#survey();
    let verdict: boolean | undefined;
    for (const history of new Set([branches.findLast(isFollowed) ?? branches.at(-1), branches.at(-1)])) {
      verdict = await this.#belongsTo(history, view);
      if (verdict === true) return this.#follow(view, history?.branch);
    }
    const why =
      verdict === false
        ? "the cluster was rolled back to an earlier copy of its data"
        : "nothing proves that the cluster continues its last backup";
    return this.#follow(view, await this.#newBranch(branches, view, why));
  }

  /**
   * Surveys the cluster, and returns its branches as they were before the survey. A segment that is written
   * meanwhile would make the cluster seem older than its backups.
   */
  async #survey(): Promise<{ readonly view: ClusterView; readonly branches: Branches }> {
    const { catalog, source, guard, timestamps } = this.dependencies;
    const histories = catalog.historiesOfAllKeys;
    const view = await source.survey();
    guard.check(view);
    timestamps?.clearIfDiverged(view);
    return { view, branches: branchesOf(histories, view.lineage) };
  }

  #follow(view: ClusterView, branch = FIRST_BRANCH): ClusterView {
    this.dependencies.catalog.setRunningCluster({ lineage: view.lineage, branch });
    return view;
  }

  /**
   * Whether the cluster's next backups belong to this history. `undefined` if there is no proof either way.
   */
  async #belongsTo(
    history: History<BackupRecord> | undefined,
    view: ClusterView,
  ): Promise<boolean | undefined> {
    const last = history?.backups.at(-1);
    if (last === undefined) return true;
    // The last backup is inherited from the source of a restore or a recovery.
    if (!isSameCluster({ clusterId: last.clusterId, mark: (last.lineage ?? last.label)?.mark }, view.lineage))
      return true;
    if (hasLostWrites(last, view)) return false;
    // Members that lag prove nothing, and no backup is made of them.
    if (view.appliedIndex < last.appliedIndex) return true;
    return await this.#continues(last, view);
  }

  async #continues(backup: BackupRecord, view: ClusterView): Promise<boolean | undefined> {
    const { id, appliedIndex } = backup;
    const hasEntries = this.#hasEntriesOf(backup, view);
    if (hasEntries === false) return false;
    const compared = `${id} ${view.revision} ${view.effectHash}`;
    const hasEvents =
      compared === this.#lastComparison || (await this.dependencies.source.continues(view, backup));
    if (hasEvents === true) this.#lastComparison = compared;
    const continues = hasEvents ?? hasEntries;
    if (continues === true) this.#proven = { id, appliedIndex, starts: view.starts };
    return continues;
  }

  #hasEntriesOf(backup: BackupRecord, { startLists }: ClusterView): boolean | undefined {
    const proven = this.#proven?.id === backup.id ? hasKeptEntries(this.#proven, startLists) : undefined;
    return proven ?? hasKeptEntries(backup, startLists);
  }

  async #newBranch(branches: Branches, view: ClusterView, why: string): Promise<Branch> {
    let forks: Branch["forks"] = [];
    for (const { ownBackups: made, branch } of branches) {
      const shared = await this.#lastShared(made, view);
      if (shared === undefined || shared.appliedIndex < (forks[0]?.index ?? 0)) continue;
      const fork = { rollbacks: branch.rollbacks, index: shared.appliedIndex, revision: shared.revision };
      forks = [fork, ...branch.forks].slice(0, FORKS_MAX);
    }
    this.dependencies.logger.warn(
      `${why}, so its backups begin a new history. The abandoned backups stay until \`quorate backup prune\` removes them`,
      { revision: view.revision, abandoned: branches.at(-1)!.id, sharedUpToRevision: forks[0]?.revision },
    );
    this.dependencies.timestamps?.clear();
    return { rollbacks: branches.at(-1)!.branch.rollbacks + 1, since: Infinity, forks };
  }

  /**
   * Finds the last backup of a branch that the cluster still continues. A binary search works, because a
   * cluster that continues one backup continues all earlier ones.
   */
  async #lastShared(backups: readonly BackupRecord[], view: ClusterView): Promise<BackupRecord | undefined> {
    const compacted = maxOf(view.statuses.map(({ compactRevision }) => compactRevision));
    const candidates = backups.filter((backup) => {
      const { revision, appliedIndex, endDigest } = backup;
      if (revision > view.revision || appliedIndex > view.appliedIndex) return false;
      return this.#hasEntriesOf(backup, view) ?? (endDigest !== undefined && compacted <= revision);
    });
    let shared = -1;
    let abandoned = candidates.length;
    while (abandoned - shared > 1) {
      const middle = Math.floor((shared + abandoned) / 2);
      if ((await this.#continues(candidates[middle]!, view)) === true) shared = middle;
      else abandoned = middle;
    }
    return candidates[shared];
  }
}
