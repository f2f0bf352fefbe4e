/**
 * The judge of backups. It chooses the history and the backups that give exactly the state that was asked for. If any evidence speaks for a
 * later or another state, it refuses, and names the states that a person may choose.
 */
import { ancestorIn, isSameCluster, type ClusterIdentity, type Origin } from "@quorate/lifecycle";
import {
  chainTo,
  chainToEnd,
  endsOf,
  findChain,
  linksOf,
  timelineOf,
  type RestorePoint,
  type RestoreTarget,
} from "./chain";
import { NoSuchBackupError } from "./errors";
import type { History } from "./histories";
import type { Manifest } from "./manifest";
import { possibleLinks } from "./migrations/history-guesses";
import { spoiledIn } from "./removal-plan";
import {
  doubtOfNewest,
  doubtOfTime,
  lackingIn,
  unrelatedTo,
  type Doubt,
  type RememberedBackup,
  type TargetEvidence,
} from "./restore-doubts";

export interface RestoreWish {
  readonly target: RestoreTarget | { readonly backup: string };
  /** The id of a history. Only this history and its predecessors are then read. */
  readonly history?: string | undefined;
  /** The revision that the running cluster knows for the target's time. It counts if the backups can't tell. */
  readonly revisionAtTime?: number | undefined;
}

export interface RestorePlan {
  readonly point: RestorePoint;
  /** The history that has made the last backup of `point`. */
  readonly history: History<Manifest>;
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

/** The requested state can't be restored, or the backups can't tell which one it is. */
export class PointUnavailableError extends NoSuchBackupError {
  override readonly name = "PointUnavailableError";

  /** @param offers The nearest states that can be restored, oldest first. */
  constructor(
    why: string,
    readonly offers: readonly RestorePlan[],
    readonly doubt?: Doubt,
  ) {
    super(why);
  }
}

/**
 * @param remembered What agents and members know of the backups of this cluster.
 * @throws {NoSuchBackupError} Also as one of the two classes above.
 * @throws The problem of a backup that `wish` names.
 */
export function planRestore(
  contents: TargetEvidence,
  wish: RestoreWish,
  remembered: readonly RememberedBackup[] = [],
): RestorePlan {
  const { histories, problems } = contents;
  const { target } = wish;
  const head = wish.history === undefined ? histories.at(-1) : findHistory(histories, wish.history);
  const isNamed = typeof target === "object" && "backup" in target;
  const isListed = (id: string): boolean => histories.some(({ made }) => made.some((one) => one.id === id));
  const own = isNamed ? problems.find(({ id }) => id === target.backup && !isListed(id)) : undefined;
  if (own !== undefined) throw own.error;
  const isChosen = wish.history !== undefined;
  const lacking = lackingIn(contents, remembered, isChosen ? head : undefined);
  const needsKey = problems.some(({ error }) => error.code === "backup-key");
  const explained = (why: string): string =>
    [why, lacking?.why ?? [], needsKey ? "Some backups need another key" : []].flat().join(". ");
  if (head === undefined)
    throw new NoSuchBackupError(
      explained(isNamed ? `There is no backup ${target.backup}` : "There are no backups"),
    );
  const scope = histories
    .filter((one) => !isChosen || one === head || head.predecessors.has(one))
    .toSorted((one, other) => Number(one === head) - Number(other === head))
    .reverse();
  if (isNamed) return withoutSpoiled(contents, namedIn(scope, target.backup));
  if (target === "newest") return planNewest(contents, scope, isChosen, remembered);
  try {
    return planPast(contents, scope, isChosen, target);
  } catch (error) {
    if (!(error instanceof NoSuchBackupError) || error instanceof HistoryChoiceError) throw error;
    if (wish.revisionAtTime !== undefined)
      return planRestore(
        contents,
        { history: wish.history, target: { revision: wish.revisionAtTime } },
        remembered,
      );
    const offers = error instanceof PointUnavailableError ? error.offers : nearestTo(contents, scope, target);
    throw new PointUnavailableError(
      explained(error.message),
      offers.length > 0 ? offers : newestSound(contents, scope, Infinity),
    );
  }
}

/** @param scope The preferred history first, as in the next functions. */
function planNewest(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  isChosen: boolean,
  remembered: readonly RememberedBackup[],
): RestorePlan {
  const { histories } = contents;
  const head = scope[0]!;
  if (!isChosen) refuseRivals(head, histories);
  if (!isChosen && unrelatedTo(head, histories).length > 0)
    throw new HistoryChoiceError(
      "Unrelated clusters of this name have made backups. The newest may have begun on an emptied disk",
      histories,
    );
  if (linksOf(head.backups).size === 0) {
    const why =
      scope.length === 1
        ? "There is no full backup"
        : `The newest history, ${head.id}, has no complete full backup`;
    throw new PointUnavailableError(why, newestSound(contents, scope, Infinity));
  }
  const point = chainTo(head.backups, "newest");
  const plan = withoutSpoiled(contents, { point, history: makerOf(histories, point) });
  const doubt = doubtOfNewest(contents, { head, point, isChosen }, remembered);
  if (doubt !== undefined) throw new PointUnavailableError(doubt.why, [plan], doubt);
  return plan;
}

function planPast(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  isChosen: boolean,
  target: Exclude<RestoreTarget, "newest">,
): RestorePlan {
  const { histories } = contents;
  const head = scope[0]!;
  if (!isChosen) refuseRivals(head, histories);
  const ran = "time" in target ? historyAt(scope, target.time) : head;
  const point = "time" in target ? pointAt(ran, target) : pointOfRevision(contents, scope, target);
  const history = makerOf(histories, point);
  if (!isChosen && !head.predecessors.has(history)) refuseRivals(history, histories);
  if ("revision" in target) {
    const others = isChosen ? [] : unrelatedTo(history, histories);
    if (others.some((other) => mayHaveHad(other, history, target.revision)))
      throw new HistoryChoiceError(
        `Unrelated clusters of this name have had a revision ${target.revision}`,
        histories,
      );
    return withoutSpoiled(contents, { point, history }, true);
  }
  const plan = withoutSpoiled(contents, { point, history });
  const why = doubtOfTime(history.made, point, target.time);
  if (why === undefined) return plan;
  const { next } = point;
  const later = next && unlessMissing(() => planPast(contents, [history], true, { revision: next.revision }));
  throw new PointUnavailableError(
    why,
    later === undefined || later.point.revision === point.revision ? [plan] : [plan, later],
  );
}

function refuseRivals({ rivals }: History<Manifest>, histories: readonly History<Manifest>[]): void {
  if (rivals.length > 0)
    throw new HistoryChoiceError(
      "Several clusters of this name have made backups at the same time",
      histories,
    );
}

/** Whether `other` may have had other data at a revision of `history`. Two copies of one cluster share what they both inherit. */
function mayHaveHad(other: History<Manifest>, history: History<Manifest>, revision: number): boolean {
  const reached = other.made.at(-1)?.revision ?? 0;
  return (
    revision <= reached &&
    !history.backups.some((one) => one.revision >= revision && other.backups.includes(one))
  );
}

/** Returns the last state that can be restored before the target, and the first one after it. */
function nearestTo(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  target: Exclude<RestoreTarget, "newest">,
): RestorePlan[] {
  const spoiled = spoiledIn(contents);
  const { backups } = "time" in target ? historyAt(scope, target.time) : scope[0]!;
  const sound = backups.filter(({ id }) => !spoiled.has(id));
  const ends = endsOf(sound);
  const isAfter = (end: (typeof ends)[number]): boolean =>
    "time" in target ? end.time > target.time : end.revision > target.revision;
  return [ends.findLast((end) => !isAfter(end)), ends.find(isAfter)].flatMap((end) => {
    if (end === undefined) return [];
    const point = { ...chainToEnd(sound, end, end.revision), time: end.time, next: undefined };
    return { point, history: makerOf(contents.histories, point) };
  });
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

function historyAt(scope: readonly History<Manifest>[], time: number): History<Manifest> {
  return scope.find((one) => startOf(one) <= time) ?? scope.at(-1)!;
}

function pointOfRevision(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  target: { readonly revision: number },
): RestorePoint {
  const head = scope[0]!;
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
  if (at.lineage.origin?.hasJumped === true && !isSameCluster(at.lineage, other.lineage)) return false;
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
 * @param isByRevision A later backup may give the keys of that revision.
 */
function withoutSpoiled(contents: TargetEvidence, wanted: RestorePlan, isByRevision = false): RestorePlan {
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
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  revision: number,
): RestorePlan[] {
  const spoiled = spoiledIn(contents);
  for (const { backups } of scope) {
    const sound = backups.filter(({ id }) => !spoiled.has(id));
    const ends = [...linksOf(sound).values()].map(({ backup }) => backup);
    const last = ends.findLast((backup) => backup.revision <= revision) ?? ends.at(-1);
    if (last === undefined) continue;
    const chain = findChain(sound, last.id)!;
    const point = { ...chain, time: chain.createdAt, next: undefined };
    return [{ point, history: makerOf(contents.histories, point) }];
  }
  return [];
}
