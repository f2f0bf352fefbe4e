/**
 * Groups the backups of one cluster name into histories. Restore, recovery, undo, listing and retention all
 * use this one function.
 *
 * A cluster name is not enough to tell which backups belong together. Two clusters may share it, a member may
 * have started again on an empty disk, and a cluster may have been rolled back to an old copy of its data and
 * reused revisions. Revisions order backups only within one history, and clocks can't be trusted.
 *
 * So each backup records its cluster and its branch. The terms:
 *
 * - lineage: the identity of a cluster, with those of the clusters that it came from (see
 *   `@quorate/lineage`).
 * - branch: the time of a cluster between two rollbacks. Every rollback begins a new branch.
 * - history: the backups of one branch, after those that it inherits from its source.
 * - source, fork: the history that another one began from, by a rollback, a recovery or a restore, and the
 *   last point that the two share.
 * - predecessor: a history that another one was started to replace.
 * - rival: a history that ran at the same time as another one, and was never replaced.
 */
import { hexId, maxOf } from "@quorate/base";
import {
  findAncestor,
  isSameCluster,
  sortTopologically,
  supersedes,
  type ClusterIdentity,
  type Lineage,
} from "@quorate/lineage";
import { compareByAge } from "./backup-order";
import type { Branch, ForkPoint } from "./lineage";
import type { BackupRecord } from "./manifest";
import {
  findFirstOrigin,
  guessFork,
  oldestNoncesByCluster,
  timesWithoutBranch,
} from "./migrations/history-guesses";

export interface History<B extends BackupRecord> {
  /**
   * The history's id, which users see and pass in flags. It consists of the cluster id, the cluster's random
   * nonce (`lineage.mark`) and the number of rollbacks, if any.
   */
  readonly id: string;
  readonly lineage: Lineage;
  /**
   * The period between two rollbacks that this history covers. `branch.since` is the time of the period's
   * first backup, or `Infinity` if there is no backup yet.
   */
  readonly branch: Branch;
  /**
   * The backups that this cluster made itself since its last rollback, oldest first. Inherited backups are
   * left out.
   */
  readonly ownBackups: readonly B[];
  /** The backups inherited from the source history, followed by this history's own backups. */
  readonly backups: readonly B[];
  /**
   * Where this history began, if it began with a rollback, a recovery or a restore. `history` is the earlier
   * history, and `revision` is the last revision that both histories are known to share.
   */
  readonly source: { readonly history: History<B>; readonly revision: number } | undefined;
  /** The earlier histories that this history replaced or was meant to replace, directly or indirectly. */
  readonly predecessors: ReadonlySet<History<B>>;
  /** Whether another history has replaced this one. If not, its cluster may still be running. */
  readonly isReplaced: boolean;
  /**
   * The histories whose clusters ran at the same time as this history's cluster, and were never replaced.
   * Only an operator can choose between them.
   */
  readonly concurrentHistories: readonly History<B>[];
}

/**
 * The cluster that an agent currently backs up. This cluster gets a backup history even before its first
 * backup.
 */
export interface RunningCluster {
  readonly lineage: Lineage;
  readonly branch: Branch;
}

type MutableHistory<B extends BackupRecord> = { -readonly [field in keyof History<B>]: History<B>[field] };

/** The branch of a cluster that has never been rolled back, and has no backup yet. */
export const FIRST_BRANCH: Branch = { rollbacks: 0, since: Infinity, forks: [] };

/**
 * Groups backups into histories. A cluster has one history, plus one more for each rollback. The result is
 * sorted so that the last history is the one to restore. A history comes after the histories that it
 * replaced, even if those have newer backups, because the agent of an abandoned site may go on making
 * backups. Other histories are sorted by the time of their last backup.
 */
export function groupIntoHistories<B extends BackupRecord>(
  backups: readonly B[],
  runningCluster?: RunningCluster,
): History<B>[] {
  const histories = groupByBranch(backups.toSorted(compareByAge), runningCluster);
  const visitedHistories = new Set<MutableHistory<B>>();
  for (const history of histories) inheritFromSource(history, histories, visitedHistories);
  const lastBackupTimes = new Map(histories.map((history) => [history, lastBackupTime(history)]));
  for (const history of histories) {
    const transitivePredecessors = new Set<History<B>>([history]);
    for (const successor of transitivePredecessors)
      for (const other of histories) if (isSuccessorOf(successor, other)) transitivePredecessors.add(other);
    transitivePredecessors.delete(history);
    history.predecessors = transitivePredecessors;
    history.isReplaced = histories.some((other) =>
      hasReplaced(other, history, lastBackupTimes.get(history)!),
    );
  }
  const activePeriodsByHistory = new Map(
    histories.map((history) => [history, activePeriods(history, lastBackupTimes)]),
  );
  const ranConcurrently = (first: MutableHistory<B>, second: MutableHistory<B>): boolean =>
    first !== second &&
    !supersedes(first.lineage, second.lineage) &&
    !supersedes(second.lineage, first.lineage) &&
    activePeriodsByHistory
      .get(first)!
      .some((a) =>
        activePeriodsByHistory
          .get(second)!
          .some((b) => a.history !== b.history && a.from < b.to && b.from < a.to),
      );
  for (const history of histories)
    history.concurrentHistories = histories.filter(
      (other) => !other.isReplaced && ranConcurrently(history, other),
    );
  const newestFirst = histories.toSorted((a, b) => lastBackupTimes.get(b)! - lastBackupTimes.get(a)!);
  return sortTopologically(newestFirst, isSuccessorOf).reverse();
}

/**
 * Returns all histories of one cluster, the newest last. The cluster has one history (branch) for each
 * rollback, plus the first.
 */
export function branchesOf<H extends History<BackupRecord>>(
  histories: readonly H[],
  cluster: ClusterIdentity,
): H[] {
  return histories
    .filter(({ lineage }) => isSameCluster(lineage, cluster))
    .sort((a, b) => a.branch.rollbacks - b.branch.rollbacks);
}

/**
 * Returns the time of a history's last backup, or `Infinity` for a running cluster that has no backup yet.
 */
export function lastBackupTime({ ownBackups }: History<BackupRecord>): number {
  return maxOf([ownBackups.at(-1)?.createdAt ?? Infinity, ...timesWithoutBranch(ownBackups)]);
}

function groupByBranch<B extends BackupRecord>(
  sortedBackups: readonly B[],
  runningCluster?: RunningCluster,
): MutableHistory<B>[] {
  const historyKeyOf = historyKeyResolver(sortedBackups, runningCluster);
  const backupsByHistoryId = Map.groupBy(sortedBackups, (backup) =>
    formatHistoryId(backup.clusterId, historyKeyOf(backup)),
  );
  const histories = [...backupsByHistoryId].map(([id, ownBackups]) => {
    const { clusterId, createdAt } = ownBackups[0]!;
    const { mark: clusterNonce, branch } = historyKeyOf(
      ownBackups.find((backup) => backup.branch) ?? ownBackups[0]!,
    );
    const newestLineage = ownBackups.findLast(({ lineage }) => lineage !== undefined)?.lineage;
    const lineage = {
      clusterId,
      ancestors: [],
      ...newestLineage,
      mark: clusterNonce,
      origin: findFirstOrigin(ownBackups),
    };
    const firstBackupTime = Math.min(
      ownBackups.findLast((backup) => backup.branch)?.branch?.since ?? Infinity,
      createdAt,
    );
    return newHistory(id, { lineage, branch: { ...branch, since: firstBackupTime } }, ownBackups);
  });
  if (runningCluster === undefined) return histories;
  const { lineage, branch } = runningCluster;
  const runningHistory = branchesOf(histories, lineage).findLast(
    (history) => history.branch.rollbacks === branch.rollbacks,
  );
  if (runningHistory === undefined)
    return [
      ...histories,
      newHistory(formatHistoryId(lineage.clusterId, { mark: lineage.mark, branch }), runningCluster, []),
    ];
  runningHistory.lineage = {
    ...lineage,
    mark: runningHistory.lineage.mark,
    origin: lineage.origin ?? runningHistory.lineage.origin,
  };
  return histories;
}

interface HistoryKey {
  /** The cluster's random nonce, which tells apart clusters with the same id. */
  readonly mark: number | undefined;
  readonly branch: Branch;
}

/**
 * Returns a function that finds the history to which a backup belongs. An old backup stores that information
 * in its `lineage` blob, which may be lost. The function then uses the history label in the manifest, or the
 * other backups of the same chain. If those don't help either, it assumes that the cluster was never rolled
 * back.
 */
function historyKeyResolver(
  sortedBackups: readonly BackupRecord[],
  runningCluster?: RunningCluster,
): (backup: BackupRecord) => HistoryKey {
  const chainIdsByBackupId = new Map<string, string>();
  const noncesByChain = new Map<string, number>();
  const branchesByChain = new Map<string, Branch>();
  const oldestNonces = oldestNoncesByCluster(sortedBackups, runningCluster?.lineage);
  for (const { id, stream, parent, lineage, branch } of sortedBackups) {
    const chainId =
      stream?.id ?? (parent === undefined ? id : (chainIdsByBackupId.get(parent.id) ?? parent.id));
    chainIdsByBackupId.set(id, chainId);
    if (branch !== undefined) branchesByChain.set(chainId, branch);
    if (lineage?.mark !== undefined) noncesByChain.set(chainId, lineage.mark);
  }
  return ({ id, clusterId, lineage, branch, label }) => ({
    mark:
      lineage?.mark ??
      label?.mark ??
      noncesByChain.get(chainIdsByBackupId.get(id)!) ??
      oldestNonces.get(clusterId),
    branch: branch ??
      branchesByChain.get(chainIdsByBackupId.get(id)!) ?? {
        ...FIRST_BRANCH,
        rollbacks: label?.rollbacks ?? 0,
      },
  });
}

function formatHistoryId(clusterId: bigint, { mark, branch: { rollbacks } }: HistoryKey): string {
  return `${hexId(clusterId)}${mark === undefined ? "" : `-${mark.toString(16)}`}${rollbacks === 0 ? "" : `-r${rollbacks}`}`;
}

function newHistory<B extends BackupRecord>(
  id: string,
  cluster: RunningCluster,
  ownBackups: readonly B[],
): MutableHistory<B> {
  return {
    id,
    ...cluster,
    ownBackups,
    backups: ownBackups,
    source: undefined,
    predecessors: new Set<History<B>>(),
    isReplaced: false,
    concurrentHistories: [],
  };
}

/**
 * Links a history to the history that it began from (its source), and adds the backups that it inherits from
 * there.
 *
 * @param visited The histories that were processed already. The set also ends the recursion if two histories
 *   name each other as their source. That happens if each of two clusters was once kept in place of the
 *   other.
 */
function inheritFromSource<B extends BackupRecord>(
  history: MutableHistory<B>,
  allHistories: MutableHistory<B>[],
  visited: Set<MutableHistory<B>>,
): void {
  if (visited.has(history)) return;
  visited.add(history);
  const [nearestSource] = findSourceCandidates(history, allHistories);
  if (nearestSource === undefined) return;
  const [source, { index, revision }] = nearestSource;
  inheritFromSource(source, allHistories, visited);
  for (
    let ancestor: History<B> | undefined = source;
    ancestor !== undefined;
    ancestor = ancestor.source?.history
  )
    if (ancestor === history) return;
  history.source = { history: source, revision };
  const inheritedBackups = source.backups.filter(
    (backup) => backup.appliedIndex <= index && backup.revision <= revision,
  );
  history.backups = [...inheritedBackups, ...history.ownBackups];
}

/**
 * Yields the histories that this history may have begun from, each with the last state that the two share.
 * The nearest comes first. A more distant history is used if the nearer histories have no backups left.
 */
function* findSourceCandidates<B extends BackupRecord>(
  { lineage, branch, ownBackups }: MutableHistory<B>,
  allHistories: MutableHistory<B>[],
): Generator<readonly [MutableHistory<B>, Omit<ForkPoint, "rollbacks">]> {
  const { origin, ancestors } = lineage;
  const forkPoints = [
    ...branch.forks.map((fork) => ({ ...fork, clusterId: lineage.clusterId, mark: lineage.mark })),
    ...(origin === undefined ? [] : [origin]),
  ];
  for (const fork of forkPoints) {
    const source = branchesOf(allHistories, fork).findLast(
      (candidate) => candidate.branch.rollbacks === (fork.rollbacks ?? candidate.branch.rollbacks),
    );
    if (source !== undefined) yield [source, fork];
  }
  for (const ancestor of ancestors) {
    const historiesOfAncestor = allHistories.filter(
      (candidate) => findAncestor({ ancestors: [ancestor] }, candidate.lineage) !== undefined,
    );
    const source = historiesOfAncestor.toSorted((a, b) => a.branch.rollbacks - b.branch.rollbacks).at(-1);
    if (source === undefined || isSameCluster(source.lineage, lineage)) continue;
    const fork =
      ancestor.fork ?? guessFork(ancestor, source.ownBackups, { since: branch.since, made: ownBackups });
    if (fork !== undefined) yield [source, fork];
  }
}

/**
 * Whether the history `successor` was started to replace the history `other`, by a rollback, a recovery or a
 * restore.
 */
function isSuccessorOf(successor: History<BackupRecord>, other: History<BackupRecord>): boolean {
  if (isSameCluster(successor.lineage, other.lineage))
    return successor.branch.rollbacks > other.branch.rollbacks;
  if (supersedes(successor.lineage, other.lineage)) return true;
  const { origin } = successor.lineage;
  return (
    origin !== undefined &&
    isSameCluster(origin, other.lineage) &&
    other.branch.rollbacks <= (origin.rollbacks ?? Infinity) &&
    !supersedes(other.lineage, successor.lineage)
  );
}

/**
 * Whether the history `successor` has really replaced the history `other`. After a recovery this is always
 * true, because the operator intended the replacement. A restore or an old disk may instead start a copy
 * while the original cluster keeps running.
 */
function hasReplaced(
  successor: History<BackupRecord>,
  other: History<BackupRecord>,
  lastTimeOfOther: number,
): boolean {
  const isRecovery = supersedes(successor.lineage, other.lineage);
  return isSuccessorOf(successor, other) && (isRecovery || lastTimeOfOther <= successor.branch.since);
}

/**
 * Returns the time periods in which a history and the histories that it began from were running. The period
 * of each earlier history ends at the last backup that was inherited from it.
 */
function activePeriods<B extends BackupRecord>(
  history: History<B>,
  lastBackupTimes: ReadonlyMap<History<B>, number>,
): { readonly history: History<B>; readonly from: number; readonly to: number }[] {
  const periods =
    history.ownBackups.length === 0
      ? []
      : [{ history, from: history.branch.since, to: lastBackupTimes.get(history)! }];
  const inheritedBackups = new Set(
    history.backups.slice(0, history.backups.length - history.ownBackups.length),
  );
  for (let source = history.source?.history; source !== undefined; source = source.source?.history) {
    const lastInheritedBackup = source.ownBackups.findLast((backup) => inheritedBackups.has(backup));
    if (lastInheritedBackup !== undefined)
      periods.push({ history: source, from: source.branch.since, to: lastInheritedBackup.createdAt });
  }
  return periods;
}
