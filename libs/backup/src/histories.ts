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
   * The id shown to users and given in flags: the cluster id, then the lineage's `mark` (a nonce) and the
   * number of rollbacks, if any.
   */
  readonly id: string;
  readonly lineage: Lineage;
  /** The branch. Its `since` is `Infinity` before the first backup. */
  readonly branch: Branch;
  /** The backups that were made on this branch, oldest first. */
  readonly ownBackups: readonly B[];
  /** The inherited backups, followed by `ownBackups`. */
  readonly backups: readonly B[];
  /** The history from which it has forked, and the last revision that they are known to share. */
  readonly source: { readonly history: History<B>; readonly revision: number } | undefined;
  /** The histories that this one replaced or was meant to replace, directly or indirectly. */
  readonly predecessors: ReadonlySet<History<B>>;
  /** Whether another history has replaced this one. If not, its cluster may still be running. */
  readonly isReplaced: boolean;
  /**
   * The histories that ran at the same time as this one, and were never replaced. Only an operator can choose
   * between them.
   */
  readonly concurrentHistories: readonly History<B>[];
}

/** The cluster that an agent backs up. It has a history even before its first backup. */
export interface RunningCluster {
  readonly lineage: Lineage;
  readonly branch: Branch;
}

type MutableHistory<B extends BackupRecord> = { -readonly [field in keyof History<B>]: History<B>[field] };

export const FIRST_BRANCH: Branch = { rollbacks: 0, since: Infinity, forks: [] };

/**
 * Groups backups into histories. The last one is the one to restore. A history comes after its predecessors,
 * because the agent of an abandoned site may go on making backups. Where that gives no order, the time of the
 * last backup decides.
 */
export function groupIntoHistories<B extends BackupRecord>(
  backups: readonly B[],
  running?: RunningCluster,
): History<B>[] {
  const drafts = groupByBranch(backups.toSorted(compareByAge), running);
  const inherited = new Set<MutableHistory<B>>();
  for (const history of drafts) inheritFromSource(history, drafts, inherited);
  const lastTimes = new Map(drafts.map((history) => [history, lastBackupTime(history)]));
  for (const history of drafts) {
    const reachable = new Set<History<B>>([history]);
    for (const successor of reachable)
      for (const other of drafts) if (isSuccessorOf(successor, other)) reachable.add(other);
    reachable.delete(history);
    history.predecessors = reachable;
    history.isReplaced = drafts.some((other) => replaces(other, history, lastTimes.get(history)!));
  }
  const spans = new Map(drafts.map((history) => [history, activePeriods(history, lastTimes)]));
  const ranTogether = (first: MutableHistory<B>, second: MutableHistory<B>): boolean =>
    first !== second &&
    !supersedes(first.lineage, second.lineage) &&
    !supersedes(second.lineage, first.lineage) &&
    spans
      .get(first)!
      .some((a) => spans.get(second)!.some((b) => a.history !== b.history && a.from < b.to && b.from < a.to));
  for (const history of drafts)
    history.concurrentHistories = drafts.filter((other) => !other.isReplaced && ranTogether(history, other));
  const newestFirst = drafts.toSorted((a, b) => lastTimes.get(b)! - lastTimes.get(a)!);
  return sortTopologically(newestFirst, isSuccessorOf).reverse();
}

/** Returns the branches of a cluster, the newest last. */
export function branchesOf<H extends History<BackupRecord>>(
  histories: readonly H[],
  cluster: ClusterIdentity,
): H[] {
  return histories
    .filter(({ lineage }) => isSameCluster(lineage, cluster))
    .sort((a, b) => a.branch.rollbacks - b.branch.rollbacks);
}

/** The time of its last backup; `Infinity` for a running cluster that has none yet. */
export function lastBackupTime({ ownBackups: made }: History<BackupRecord>): number {
  return maxOf([made.at(-1)?.createdAt ?? Infinity, ...timesWithoutBranch(made)]);
}

function groupByBranch<B extends BackupRecord>(
  sorted: readonly B[],
  running?: RunningCluster,
): MutableHistory<B>[] {
  const historyKeyOf = historyKeyResolver(sorted, running);
  const groups = Map.groupBy(sorted, (backup) => formatHistoryId(backup.clusterId, historyKeyOf(backup)));
  const drafts = [...groups].map(([id, ownBackups]) => {
    const { clusterId, createdAt } = ownBackups[0]!;
    const { mark, branch } = historyKeyOf(ownBackups.find((backup) => backup.branch) ?? ownBackups[0]!);
    const newest = ownBackups.findLast(({ lineage }) => lineage !== undefined)?.lineage;
    const lineage = { clusterId, ancestors: [], ...newest, mark, origin: findFirstOrigin(ownBackups) };
    const since = Math.min(
      ownBackups.findLast((backup) => backup.branch)?.branch?.since ?? Infinity,
      createdAt,
    );
    return newHistory(id, { lineage, branch: { ...branch, since } }, ownBackups);
  });
  if (running === undefined) return drafts;
  const { lineage, branch } = running;
  const runningHistory = branchesOf(drafts, lineage).findLast(
    (draft) => draft.branch.rollbacks === branch.rollbacks,
  );
  if (runningHistory === undefined)
    return [
      ...drafts,
      newHistory(formatHistoryId(lineage.clusterId, { mark: lineage.mark, branch }), running, []),
    ];
  runningHistory.lineage = {
    ...lineage,
    mark: runningHistory.lineage.mark,
    origin: lineage.origin ?? runningHistory.lineage.origin,
  };
  return drafts;
}

interface HistoryKey {
  readonly mark: number | undefined;
  readonly branch: Branch;
}

/**
 * Returns a function that finds the history to which a backup belongs. If the backup's `lineage` blob is
 * lost, it uses the manifest's label or the other backups of the chain. Failing that, it assumes the first
 * branch.
 */
function historyKeyResolver(
  sorted: readonly BackupRecord[],
  running?: RunningCluster,
): (backup: BackupRecord) => HistoryKey {
  const chains = new Map<string, string>();
  const noncesByChain = new Map<string, number>();
  const branches = new Map<string, Branch>();
  const oldestNonces = oldestNoncesByCluster(sorted, running?.lineage);
  for (const { id, stream, parent, lineage, branch } of sorted) {
    const chain = stream?.id ?? (parent === undefined ? id : (chains.get(parent.id) ?? parent.id));
    chains.set(id, chain);
    if (branch !== undefined) branches.set(chain, branch);
    if (lineage?.mark !== undefined) noncesByChain.set(chain, lineage.mark);
  }
  return ({ id, clusterId, lineage, branch, label }) => ({
    mark: lineage?.mark ?? label?.mark ?? noncesByChain.get(chains.get(id)!) ?? oldestNonces.get(clusterId),
    branch: branch ?? branches.get(chains.get(id)!) ?? { ...FIRST_BRANCH, rollbacks: label?.rollbacks ?? 0 },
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
 * Links a history to its source, and adds the backups that it inherits.
 *
 * @param visited Also stops at a cycle, as between two clusters of which each was once kept in place of the
 *   other.
 */
function inheritFromSource<B extends BackupRecord>(
  history: MutableHistory<B>,
  all: MutableHistory<B>[],
  visited: Set<MutableHistory<B>>,
): void {
  if (visited.has(history)) return;
  visited.add(history);
  const [nearest] = sourcesOf(history, all);
  if (nearest === undefined) return;
  const [source, { index, revision }] = nearest;
  inheritFromSource(source, all, visited);
  for (
    let ancestor: History<B> | undefined = source;
    ancestor !== undefined;
    ancestor = ancestor.source?.history
  )
    if (ancestor === history) return;
  history.source = { history: source, revision };
  const shared = source.backups.filter(
    (backup) => backup.appliedIndex <= index && backup.revision <= revision,
  );
  history.backups = [...shared, ...history.ownBackups];
}

/**
 * Yields the histories from which this one may have forked, the nearest first. A more distant one is used if
 * the nearer ones have no backups left.
 */
function* sourcesOf<B extends BackupRecord>(
  { lineage, branch, ownBackups: made }: MutableHistory<B>,
  all: MutableHistory<B>[],
): Generator<readonly [MutableHistory<B>, Omit<ForkPoint, "rollbacks">]> {
  const { origin, ancestors } = lineage;
  const forks = [
    ...branch.forks.map((fork) => ({ ...fork, clusterId: lineage.clusterId, mark: lineage.mark })),
    ...(origin === undefined ? [] : [origin]),
  ];
  for (const fork of forks) {
    const source = branchesOf(all, fork).findLast(
      (candidate) => candidate.branch.rollbacks === (fork.rollbacks ?? candidate.branch.rollbacks),
    );
    if (source !== undefined) yield [source, fork];
  }
  for (const ancestor of ancestors) {
    const named = all.filter(
      (candidate) => findAncestor({ ancestors: [ancestor] }, candidate.lineage) !== undefined,
    );
    const source = named.toSorted((a, b) => a.branch.rollbacks - b.branch.rollbacks).at(-1);
    if (source === undefined || isSameCluster(source.lineage, lineage)) continue;
    const fork = ancestor.fork ?? guessFork(ancestor, source.ownBackups, { since: branch.since, made });
    if (fork !== undefined) yield [source, fork];
  }
}

/** Whether `successor` was started to replace `other`. */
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
 * Whether `successor` really has replaced `other`. A recovery always has, because the operator intended that.
 * A restore or an old disk may instead start a copy, while the original keeps running.
 */
function replaces(
  successor: History<BackupRecord>,
  other: History<BackupRecord>,
  lastTimeOfOther: number,
): boolean {
  const isRecovery = supersedes(successor.lineage, other.lineage);
  return isSuccessorOf(successor, other) && (isRecovery || lastTimeOfOther <= successor.branch.since);
}

/** Returns the periods in which a history and its sources ran, each source up to the fork. */
function activePeriods<B extends BackupRecord>(
  history: History<B>,
  lastTimes: ReadonlyMap<History<B>, number>,
): { readonly history: History<B>; readonly from: number; readonly to: number }[] {
  const spans =
    history.ownBackups.length === 0
      ? []
      : [{ history, from: history.branch.since, to: lastTimes.get(history)! }];
  const inherited = new Set(history.backups.slice(0, history.backups.length - history.ownBackups.length));
  for (let source = history.source?.history; source !== undefined; source = source.source?.history) {
    const last = source.ownBackups.findLast((backup) => inherited.has(backup));
    if (last !== undefined) spans.push({ history: source, from: source.branch.since, to: last.createdAt });
  }
  return spans;
}
