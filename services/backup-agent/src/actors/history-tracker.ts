/**
 * Finds out which history the running cluster continues, and begins a new branch if it was rolled back (see `histories.ts` of libs/backup).
 *
 * A cluster that starts from an old copy of its data has the same identity, and uses the same terms, log indexes and revisions again. While
 * it is behind its backups, that shows. Once it has overtaken them, two things tell: its members' starts (see `continuity.ts` there), and its
 * events, because each backup has a hash of those of its last revision. Without a proof from either, a new branch begins too. Otherwise the
 * retention could remove abandoned backups.
 */
import {
  branchesOf,
  FIRST_BRANCH,
  hasKept,
  type BackupCatalog,
  type BackupRecord,
  type Branch,
  type History,
  type SeenState,
} from "@quorate/backup";
import { maxOf, pause, type Clock } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import type { Logger } from "@quorate/telemetry";
import type { ClusterView } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";
import type { RevisionMarks } from "./revision-marks";
import { hasLostWrites } from "./stream-rules";
import type { TargetGuard } from "./target-guard";

export interface HistoryTrackerDependencies {
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly guard: TargetGuard;
  readonly marks?: RevisionMarks;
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
  /** The last backup that the cluster was proven to continue, with the members of that time. Those that it names may be replaced by now. */
  #proven: (SeenState & Pick<BackupRecord, "id">) | undefined;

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
    if ((await this.#isFollowable(current, first.view)) === true)
      return this.#follow(first.view, current?.branch);

    if (first.view.statuses.length < first.view.members.length) await pause(DEPOSED_MS, clock);
    // Another agent may have begun the new branch already.
    await catalog.refresh();
    const { view, branches } = await this.#survey();
    let verdict: boolean | undefined;
    for (const known of new Set([branches.findLast(isFollowed) ?? branches.at(-1), branches.at(-1)])) {
      verdict = await this.#isFollowable(known, view);
      if (verdict === true) return this.#follow(view, known?.branch);
    }
    const why =
      verdict === false
        ? "the cluster was rolled back to an earlier copy of its data"
        : "nothing proves that the cluster continues its last backup";
    return this.#follow(view, await this.#newBranch(branches, view, why));
  }

  /** The backups are from before the view. A piece that is written meanwhile would make the cluster seem older than they are. */
  async #survey(): Promise<{ readonly view: ClusterView; readonly branches: Branches }> {
    const { catalog, source, guard, marks } = this.dependencies;
    const histories = catalog.historiesOfAllKeys;
    const view = await source.survey();
    guard.check(view);
    marks?.follow(view);
    return { view, branches: branchesOf(histories, view.lineage) };
  }

  #follow(view: ClusterView, branch = FIRST_BRANCH): ClusterView {
    this.dependencies.catalog.follow({ lineage: view.lineage, branch });
    return view;
  }

  /** Whether the cluster's next backups belong to this history; `undefined` if nothing proves it or the opposite. */
  async #isFollowable(
    history: History<BackupRecord> | undefined,
    view: ClusterView,
  ): Promise<boolean | undefined> {
    const last = history?.backups.at(-1);
    if (last === undefined) return true;
    // It is inherited from the source of a restore or a recovery.
    if (!isSameCluster({ clusterId: last.clusterId, mark: (last.lineage ?? last.label)?.mark }, view.lineage))
      return true;
    if (hasLostWrites(last, view)) return false;
    // Members that lag prove nothing, and no backup is made of them.
    if (view.appliedIndex < last.appliedIndex) return true;
    return await this.#continues(last, view);
  }

  async #continues(backup: BackupRecord, view: ClusterView): Promise<boolean | undefined> {
    const { id, appliedIndex } = backup;
    const isKept = this.#isKept(backup, view);
    if (isKept === false) return false;
    const compared = `${id} ${view.revision} ${view.effectHash}`;
    const hasEvents = compared === this.#compared || (await this.dependencies.source.continues(view, backup));
    if (hasEvents === true) this.#compared = compared;
    const continues = hasEvents ?? isKept;
    if (continues === true) this.#proven = { id, appliedIndex, starts: view.starts };
    return continues;
  }

  #isKept(backup: BackupRecord, { startLists }: ClusterView): boolean | undefined {
    const proven = this.#proven?.id === backup.id ? hasKept(this.#proven, startLists) : undefined;
    return proven ?? hasKept(backup, startLists);
  }

  async #newBranch(branches: Branches, view: ClusterView, why: string): Promise<Branch> {
    let forks: Branch["forks"] = [];
    for (const { made, branch } of branches) {
      const shared = await this.#lastShared(made, view);
      if (shared === undefined || shared.appliedIndex < (forks[0]?.index ?? 0)) continue;
      const fork = { rollbacks: branch.rollbacks, index: shared.appliedIndex, revision: shared.revision };
      forks = [fork, ...branch.forks].slice(0, FORKS_MAX);
    }
    this.dependencies.logger.warn(
      `${why}, so its backups begin a new history. The abandoned backups stay until \`quorate backup prune\` removes them`,
      { revision: view.revision, abandoned: branches.at(-1)!.id, sharedUpToRevision: forks[0]?.revision },
    );
    this.dependencies.marks?.clear();
    return { rollbacks: branches.at(-1)!.branch.rollbacks + 1, since: Infinity, forks };
  }

  /** A binary search, because a cluster that continues one backup of a branch continues all earlier ones. */
  async #lastShared(made: readonly BackupRecord[], view: ClusterView): Promise<BackupRecord | undefined> {
    const compacted = maxOf(view.statuses.map(({ compactRevision }) => compactRevision));
    const candidates = made.filter((backup) => {
      const { revision, appliedIndex, endDigest } = backup;
      if (revision > view.revision || appliedIndex > view.appliedIndex) return false;
      return this.#isKept(backup, view) ?? (endDigest !== undefined && compacted <= revision);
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
