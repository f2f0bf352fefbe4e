/**
 * Chooses the history and the backups for a restore. It never guesses between clusters that ran at the same time, and never passes off an
 * older state as the one that was asked for.
 */
import { ancestorIn, isSameCluster, type ClusterIdentity, type Origin } from "@quorate/lifecycle";
import { chainTo, findChain, linksOf, timelineOf, type RestorePoint, type RestoreTarget } from "./chain";
import { NoSuchBackupError } from "./errors";
import type { History } from "./histories";
import { partsOfId, type Manifest } from "./manifest";
import { possibleLinks } from "./migrations/history-guesses";
import { spoiledIn, type TargetContents } from "./removal-plan";

export interface RestoreWish {
  readonly target: RestoreTarget | { readonly backup: string };
  /** The id of a history. Only this history and its predecessors are then read. */
  readonly history?: string | undefined;
}

export interface RestorePlan {
  readonly point: RestorePoint;
  /** The history that has made the last backup of `point`. */
  readonly history: History<Manifest>;
}

interface Contents extends TargetContents<Manifest> {
  readonly problems: readonly (TargetContents<Manifest>["problems"][number] & { readonly error: Error })[];
}

/** Several histories fit, and only a person can choose. */
export class HistoryChoiceError extends NoSuchBackupError {
  override readonly name = "HistoryChoiceError";

  constructor(
    why: string,
    readonly histories: readonly History<Manifest>[],
  ) {
    super(why);
  }
}

/** The backups for the requested state are there, but one of them can't be used. */
export class PointUnavailableError extends NoSuchBackupError {
  override readonly name = "PointUnavailableError";

  /** @param offer The newest earlier state that can be restored. */
  constructor(
    why: string,
    readonly offer: RestorePlan | undefined,
  ) {
    super(why);
  }
}

/** @throws {NoSuchBackupError} Also as one of the two classes above. @throws The problem of a backup that `wish` names. */
export function planRestore(contents: Contents, wish: RestoreWish): RestorePlan {
  const { histories, problems } = contents;
  const { target } = wish;
  const head = wish.history === undefined ? histories.at(-1) : findHistory(histories, wish.history);
  const isNamed = typeof target === "object" && "backup" in target;
  const isListed = (id: string): boolean => histories.some(({ made }) => made.some((one) => one.id === id));
  const own = isNamed ? problems.find(({ id }) => id === target.backup && !isListed(id)) : undefined;
  if (own !== undefined) throw own.error;
  if (head === undefined)
    throw new NoSuchBackupError(isNamed ? `There is no backup ${target.backup}` : "There are no backups");
  const scope = histories
    .filter((one) => wish.history === undefined || one === head || head.predecessors.has(one))
    .toSorted((one, other) => Number(one === head) - Number(other === head))
    .reverse();
  const refuseRivals = ({ rivals }: History<Manifest>): void => {
    if (wish.history === undefined && rivals.length > 0)
      throw new HistoryChoiceError(
        "Several clusters of this name have made backups at the same time",
        histories,
      );
  };
  if (isNamed) return withoutSpoiled(contents, namedIn(scope, target.backup));
  refuseRivals(head);
  const point = pointIn(contents, scope, target);
  const wanted = { point, history: makerOf(histories, point) };
  if (!head.predecessors.has(wanted.history)) refuseRivals(wanted.history);
  const plan = withoutSpoiled(contents, wanted, target !== "newest" && "revision" in target);
  const hidden = unreadAfter(contents, head, plan.point, target);
  if (hidden === undefined) return plan;
  throw new PointUnavailableError(`A later state may need backup ${hidden}, which can't be read`, plan);
}

/** @throws {HistoryChoiceError} No history has this id. */
export function findHistory(histories: readonly History<Manifest>[], id: string): History<Manifest> {
  const found = histories.find((history) => history.id === id);
  if (found === undefined) throw new HistoryChoiceError(`There is no history "${id}"`, histories);
  return found;
}

/** Returns the history that a cluster has now: its last branch. `undefined` if it has no backups, or if rivals share its identity. */
export function historyOfCluster(
  histories: readonly History<Manifest>[],
  cluster: ClusterIdentity,
): History<Manifest> | undefined {
  const own = histories.filter(({ lineage }) => isSameCluster(lineage, cluster));
  return own.at(-1)?.rivals.some((rival) => own.includes(rival)) === true ? undefined : own.at(-1);
}

/** What the restored cluster must remember, so that its own backups continue this history. */
export function originOf({ history: { lineage, branch }, point: { index, revision } }: RestorePlan): Origin {
  return { clusterId: lineage.clusterId, mark: lineage.mark, rollbacks: branch.rollbacks, index, revision };
}

/** @param scope The preferred history first, as in the next functions. */
function namedIn(scope: readonly History<Manifest>[], id: string): RestorePlan {
  const exact = scope.filter(({ made }) => made.some((backup) => backup.id === id));
  const found = (exact.length > 0 ? exact : scope).flatMap((history) => {
    const chain = findChain(exact.length > 0 ? possibleLinks(scope) : history.made, id);
    return chain ? [{ history, point: { ...chain, time: chain.createdAt, next: undefined } }] : [];
  });
  // The id of a piece that was merged is known only by its second and its revision, which another cluster may have too.
  const best = found.find(({ point }) => point.id === id) ?? found[0];
  if (best === undefined) throw new NoSuchBackupError(`There is no backup ${id}`);
  if (best.point.id === id || found.length === 1) return best;
  const fitting = found.map(({ history }) => history).reverse();
  throw new HistoryChoiceError(`Backup ${id} was merged, and fits several histories`, fitting);
}

function pointIn(contents: Contents, scope: History<Manifest>[], target: RestoreTarget): RestorePoint {
  const head = scope[0]!;
  if (target === "newest") {
    if (linksOf(head.backups).size > 0 || scope.length === 1) return chainTo(head.backups, target);
    const why = `The newest history, ${head.id}, has no complete full backup`;
    throw new PointUnavailableError(why, newestSound(contents, scope, Infinity));
  }
  if ("time" in target) {
    const history = scope.find((one) => startOf(one) <= target.time) ?? scope.at(-1)!;
    return pointAt(history, target);
  }
  let refusal: NoSuchBackupError | undefined;
  for (const { backups } of scope) {
    try {
      const point = chainTo(backups, target);
      if (refusal === undefined || !hasReused(head, makerOf(contents.histories, point), target.revision))
        return point;
    } catch (error) {
      if (!(error instanceof NoSuchBackupError)) throw error;
      refusal ??= error;
    }
  }
  throw refusal!;
}

/** Whether `head` may have had other data at this revision than its predecessor `other`. */
function hasReused(head: History<Manifest>, other: History<Manifest>, revision: number): boolean {
  if (!head.predecessors.has(other) || revision > (head.backups.at(-1)?.revision ?? 0)) return false;
  let at = head;
  for (; at.source !== undefined && revision <= at.source.revision; at = at.source.history)
    if (at.source.history === other) return false;
  // A recovery skips the revisions that it has lost. Without `nextRevision`, it isn't known to have used any of them.
  const replaced = ancestorIn(at.lineage, other.lineage);
  return replaced === undefined || revision >= (replaced.nextRevision ?? Infinity);
}

/** The earliest time at which a history is known to have run. */
function startOf({ branch, made, lineage }: History<Manifest>): number {
  const [source] = branch.rollbacks === 0 ? lineage.ancestors : [];
  const orderedAt = source?.fork === undefined ? undefined : source.replacedAt;
  return Math.min(branch.since, made[0]?.marks[0]?.time ?? Infinity, orderedAt ?? Infinity);
}

/** Before its first mark, a history had the data of its fork, without the later writes of its source. */
function pointAt(
  { made, source }: History<Manifest>,
  target: Extract<RestoreTarget, { time: number }>,
): RestorePoint {
  if (source === undefined || timelineOf(made).at(target.time) !== undefined) return chainTo(made, target);
  const point = pointAt(source.history, target);
  if (point.revision <= source.revision) return point;
  return chainTo(source.history.backups, { revision: source.revision });
}

function makerOf(histories: readonly History<Manifest>[], { chain }: RestorePoint): History<Manifest> {
  return histories.find(({ made }) => made.includes(chain.at(-1)!))!;
}

/**
 * Another chain may lead to the same state. The id then stays, because members that are restored on other machines must agree on it.
 *
 * @param isByRevision The keys of that revision suffice, with the users and leases of a later backup.
 */
function withoutSpoiled(contents: Contents, wanted: RestorePlan, isByRevision = false): RestorePlan {
  const { point, history } = wanted;
  const spoiled = spoiledIn(contents);
  const bad = point.chain.find(({ id }) => spoiled.has(id));
  if (bad === undefined) return wanted;
  const sound = history.made.filter(({ id }) => !spoiled.has(id));
  const restorable = linksOf(sound);
  const tries = [
    () => findChain(sound, point.id),
    () => chainTo(sound, { revision: point.revision }),
    () =>
      findChain(
        sound,
        sound.findLast((one) => one.appliedIndex === point.index && restorable.has(one.id))?.id ?? "",
      ),
  ];
  for (const attempt of tries) {
    const other = unlessMissing(attempt);
    if (other?.index === point.index) return { history, point: { ...point, chain: other.chain } };
  }
  const later = isByRevision && unlessMissing(() => chainTo(sound, { revision: point.revision }));
  if (later) return { history, point: later };
  const scope = [history, ...contents.histories.toReversed()];
  throw new PointUnavailableError(
    `Revision ${point.revision} can't be restored, because backup ${bad.id} can't be used`,
    newestSound(contents, scope, point.revision),
  );
}

function unlessMissing<T>(find: () => T): T | undefined {
  try {
    return find();
  } catch (error) {
    if (error instanceof NoSuchBackupError) return undefined;
    throw error;
  }
}

/** Prefers a state of the first history that is not past `revision`. */
function newestSound(
  contents: Contents,
  scope: History<Manifest>[],
  revision: number,
): RestorePlan | undefined {
  const spoiled = spoiledIn(contents);
  for (const { backups } of scope) {
    const sound = backups.filter(({ id }) => !spoiled.has(id));
    const ends = [...linksOf(sound).values()].map(({ backup }) => backup);
    const last = ends.findLast((backup) => backup.revision <= revision) ?? ends.at(-1);
    if (last === undefined) continue;
    const chain = findChain(sound, last.id)!;
    const point = { ...chain, time: chain.createdAt, next: undefined };
    return { point, history: makerOf(contents.histories, point) };
  }
  return undefined;
}

/** Finds a backup without a readable manifest that may lead to a later state than `point`. Only its id tells its time. */
function unreadAfter(
  { problems, histories }: Contents,
  head: History<Manifest>,
  point: RestorePoint,
  target: RestoreTarget,
): string | undefined {
  const isExact = target !== "newest" && ("revision" in target || point.next?.revision === point.revision);
  if (isExact) return undefined;
  const until = target === "newest" ? Infinity : target.time;
  const second = Math.floor(point.createdAt / 1000) * 1000;
  const listed = new Set(histories.flatMap(({ made }) => made.map(({ id }) => id)));
  const unread = problems.filter(({ id, error }) => error.code === "backup-unreadable" && !listed.has(id));
  const later = unread.findLast(({ id }) => {
    const { time, revision } = partsOfId(id)!;
    return time <= until && (time > second || (time === second && revision > point.revision));
  });
  const links = linksOf(head.backups);
  const isCutOff = head.backups.some(
    ({ id, revision, createdAt }) => revision > point.revision && createdAt <= until && !links.has(id),
  );
  return (later ?? (isCutOff ? unread.at(-1) : undefined))?.id;
}
