/**
 * Sorts the backups of one cluster name into histories. Restore, recovery, undo, listing and retention all ask this one function.
 *
 * A name says little. Two clusters may share it, a member may have begun anew on an empty disk, and a cluster may have gone back to an old
 * copy of its data and used the same revisions again. Revisions order backups only within one history, and times can't be trusted.
 *
 * So each backup names its cluster (see `Lineage`) and its branch, of which every rollback begins a new one. A history has the backups of one
 * branch, and inherits those of its source up to the point where it has forked: by a rollback, a recovery or a restore.
 */
import { hexId, maxOf } from "@quorate/base";
import {
  ancestorIn,
  isSameCluster,
  rankedBy,
  supersedes,
  type ClusterIdentity,
  type Lineage,
} from "@quorate/lifecycle";
import { byAge } from "./backup-order";
import type { Branch, ForkPoint } from "./lineage";
import type { BackupRecord } from "./manifest";
import { firstOriginIn, guessFork, oldestMarks, timesWithoutBranch } from "./migrations/history-guesses";

export interface History<B extends BackupRecord> {
  /** For people and flags: the cluster id, then the mark and the number of rollbacks if it has them. */
  readonly id: string;
  readonly lineage: Lineage;
  /** `since` is `Infinity` before its first backup. */
  readonly branch: Branch;
  /** The backups that were made of it, oldest first. */
  readonly made: readonly B[];
  /** Those that it inherits, and then `made`. */
  readonly backups: readonly B[];
  /** The history from which it has forked, and the last revision that they are known to share. */
  readonly source: { readonly history: History<B>; readonly revision: number } | undefined;
  /** The histories whose place it has taken or was meant to take, directly or not. */
  readonly predecessors: ReadonlySet<History<B>>;
  /** Another history has taken its place. Otherwise its cluster may still run. */
  readonly isReplaced: boolean;
  /** The histories that ran at the same time, and that nothing has replaced. Only a person can choose between them. */
  readonly rivals: readonly History<B>[];
}

/** The cluster that an agent backs up. It has a history even before its first backup. */
export interface RunningCluster {
  readonly lineage: Lineage;
  readonly branch: Branch;
}

type Draft<B extends BackupRecord> = { -readonly [field in keyof History<B>]: History<B>[field] };

export const FIRST_BRANCH: Branch = { rollbacks: 0, since: Infinity, forks: [] };

/**
 * Returns the histories, the one to restore last. A history comes after its predecessors, because the agent of an abandoned site may go on
 * making backups. Where that gives no order, the time of the last backup decides.
 */
export function historiesOf<B extends BackupRecord>(
  backups: readonly B[],
  running?: RunningCluster,
): History<B>[] {
  const drafts = grouped(backups.toSorted(byAge), running);
  const inherited = new Set<Draft<B>>();
  for (const history of drafts) inherit(history, drafts, inherited);
  const lastTimes = new Map(drafts.map((history) => [history, lastTimeOf(history)]));
  for (const history of drafts) {
    const found = new Set<History<B>>([history]);
    for (const one of found) for (const other of drafts) if (follows(one, other)) found.add(other);
    found.delete(history);
    history.predecessors = found;
    history.isReplaced = drafts.some((other) => replaces(other, history, lastTimes.get(history)!));
  }
  const spans = new Map(drafts.map((history) => [history, spansOf(history, lastTimes)]));
  const ranTogether = (one: Draft<B>, other: Draft<B>): boolean =>
    one !== other &&
    !supersedes(one.lineage, other.lineage) &&
    !supersedes(other.lineage, one.lineage) &&
    spans
      .get(one)!
      .some((a) => spans.get(other)!.some((b) => a.maker !== b.maker && a.from < b.to && b.from < a.to));
  for (const history of drafts)
    history.rivals = drafts.filter((other) => !other.isReplaced && ranTogether(history, other));
  const newestFirst = drafts.toSorted((one, other) => lastTimes.get(other)! - lastTimes.get(one)!);
  return rankedBy(newestFirst, follows).reverse();
}

/** Returns the branches of a cluster, the newest last. */
export function branchesOf<H extends History<BackupRecord>>(
  histories: readonly H[],
  cluster: ClusterIdentity,
): H[] {
  return histories
    .filter(({ lineage }) => isSameCluster(lineage, cluster))
    .sort((one, other) => one.branch.rollbacks - other.branch.rollbacks);
}

/** The time of its last backup; `Infinity` for a running cluster that has none yet. */
export function lastTimeOf({ made }: History<BackupRecord>): number {
  return maxOf([made.at(-1)?.createdAt ?? Infinity, ...timesWithoutBranch(made)]);
}

function grouped<B extends BackupRecord>(sorted: readonly B[], running?: RunningCluster): Draft<B>[] {
  const labelOf = labeller(sorted, running);
  const groups = Map.groupBy(sorted, (backup) => idOf(backup.clusterId, labelOf(backup)));
  const drafts = [...groups].map(([id, made]) => {
    const { clusterId, createdAt } = made[0]!;
    const { mark, branch } = labelOf(made.find((backup) => backup.branch) ?? made[0]!);
    const newest = made.findLast(({ lineage }) => lineage !== undefined)?.lineage;
    const lineage = { clusterId, ancestors: [], ...newest, mark, origin: firstOriginIn(made) };
    const since = Math.min(made.findLast((backup) => backup.branch)?.branch?.since ?? Infinity, createdAt);
    return draftOf(id, { lineage, branch: { ...branch, since } }, made);
  });
  if (running === undefined) return drafts;
  const { lineage, branch } = running;
  const own = branchesOf(drafts, lineage).findLast((one) => one.branch.rollbacks === branch.rollbacks);
  if (own === undefined)
    return [...drafts, draftOf(idOf(lineage.clusterId, { mark: lineage.mark, branch }), running, [])];
  own.lineage = { ...lineage, mark: own.lineage.mark, origin: lineage.origin ?? own.lineage.origin };
  return drafts;
}

interface Label {
  readonly mark: number | undefined;
  readonly branch: Branch;
}

/** A blob `lineage` can get lost. The manifest's label or the other backups of the chain then tell. Failing that, it is the first branch. */
function labeller(sorted: readonly BackupRecord[], running?: RunningCluster): (of: BackupRecord) => Label {
  const chains = new Map<string, string>();
  const marks = new Map<string, number>();
  const branches = new Map<string, Branch>();
  const oldest = oldestMarks(sorted, running?.lineage);
  for (const { id, stream, parent, lineage, branch } of sorted) {
    const chain = stream?.id ?? (parent === undefined ? id : (chains.get(parent.id) ?? parent.id));
    chains.set(id, chain);
    if (branch !== undefined) branches.set(chain, branch);
    if (lineage?.mark !== undefined) marks.set(chain, lineage.mark);
  }
  return ({ id, clusterId, lineage, branch, label }) => ({
    mark: lineage?.mark ?? label?.mark ?? marks.get(chains.get(id)!) ?? oldest.get(clusterId),
    branch: branch ?? branches.get(chains.get(id)!) ?? { ...FIRST_BRANCH, rollbacks: label?.rollbacks ?? 0 },
  });
}

function idOf(clusterId: bigint, { mark, branch: { rollbacks } }: Label): string {
  return `${hexId(clusterId)}${mark === undefined ? "" : `-${mark.toString(16)}`}${rollbacks === 0 ? "" : `-r${rollbacks}`}`;
}

function draftOf<B extends BackupRecord>(id: string, cluster: RunningCluster, made: readonly B[]): Draft<B> {
  const alone = { source: undefined, predecessors: new Set<History<B>>(), isReplaced: false, rivals: [] };
  return { id, ...cluster, made, backups: made, ...alone };
}

/** @param done Also ends a circle, as between two clusters of which each was once kept in place of the other. */
function inherit<B extends BackupRecord>(history: Draft<B>, all: Draft<B>[], done: Set<Draft<B>>): void {
  if (done.has(history)) return;
  done.add(history);
  const [found] = sourcesOf(history, all);
  if (found === undefined) return;
  const [source, { index, revision }] = found;
  inherit(source, all, done);
  for (let at: History<B> | undefined = source; at !== undefined; at = at.source?.history)
    if (at === history) return;
  history.source = { history: source, revision };
  const shared = source.backups.filter((one) => one.appliedIndex <= index && one.revision <= revision);
  history.backups = [...shared, ...history.made];
}

/** The nearest source comes first. A further one counts if the nearer ones have no backups left. */
function* sourcesOf<B extends BackupRecord>(
  { lineage, branch, made }: Draft<B>,
  all: Draft<B>[],
): Generator<readonly [Draft<B>, Omit<ForkPoint, "rollbacks">]> {
  const { origin, ancestors } = lineage;
  const forks = [
    ...branch.forks.map((fork) => ({ ...fork, clusterId: lineage.clusterId, mark: lineage.mark })),
    ...(origin === undefined ? [] : [origin]),
  ];
  for (const fork of forks) {
    const source = branchesOf(all, fork).findLast(
      (one) => one.branch.rollbacks === (fork.rollbacks ?? one.branch.rollbacks),
    );
    if (source !== undefined) yield [source, fork];
  }
  for (const ancestor of ancestors) {
    const named = all.filter((one) => ancestorIn({ ancestors: [ancestor] }, one.lineage) !== undefined);
    const source = named.toSorted((one, other) => one.branch.rollbacks - other.branch.rollbacks).at(-1);
    if (source === undefined || isSameCluster(source.lineage, lineage)) continue;
    const fork = ancestor.fork ?? guessFork(ancestor, source.made, { since: branch.since, made });
    if (fork !== undefined) yield [source, fork];
  }
}

/** Whether `one` was begun to take the place of `other`. */
function follows(one: History<BackupRecord>, other: History<BackupRecord>): boolean {
  if (isSameCluster(one.lineage, other.lineage)) return one.branch.rollbacks > other.branch.rollbacks;
  if (supersedes(one.lineage, other.lineage)) return true;
  const { origin } = one.lineage;
  return (
    origin !== undefined &&
    isSameCluster(origin, other.lineage) &&
    other.branch.rollbacks <= (origin.rollbacks ?? Infinity) &&
    !supersedes(other.lineage, one.lineage)
  );
}

/** A recovery is the operator's order. But a restore or an old disk may also begin a copy, beside which the original lives on. */
function replaces(
  one: History<BackupRecord>,
  other: History<BackupRecord>,
  lastTimeOfOther: number,
): boolean {
  const isOrdered = supersedes(one.lineage, other.lineage);
  return follows(one, other) && (isOrdered || lastTimeOfOther <= one.branch.since);
}

/** The times in which a history and its sources ran, each up to the fork. */
function spansOf<B extends BackupRecord>(
  history: History<B>,
  lastTimes: ReadonlyMap<History<B>, number>,
): { readonly maker: History<B>; readonly from: number; readonly to: number }[] {
  const spans =
    history.made.length === 0
      ? []
      : [{ maker: history, from: history.branch.since, to: lastTimes.get(history)! }];
  const inherited = new Set(history.backups.slice(0, history.backups.length - history.made.length));
  for (let maker = history.source?.history; maker !== undefined; maker = maker.source?.history) {
    const last = maker.made.findLast((backup) => inherited.has(backup));
    if (last !== undefined) spans.push({ maker, from: maker.branch.since, to: last.createdAt });
  }
  return spans;
}
