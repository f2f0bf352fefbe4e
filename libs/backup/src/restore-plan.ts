/**
 * The restore planner. It chooses the history and the backups that give exactly the requested state. If there
 * is any evidence of a later or different state, it refuses, and lists the states that an operator may choose
 * instead.
 */
import { findAncestor, isSameCluster, type ClusterIdentity, type Origin } from "@quorate/lineage";
import {
  chainTo,
  chainToEnd,
  restorableEnds,
  findChain,
  chainLinksById,
  timelineOf,
  type RestorePoint,
  type RestoreTarget,
} from "./chain";
import { NoSuchBackupError } from "./errors";
import type { History } from "./histories";
import type { Manifest } from "./manifest";
import { chainCandidates } from "./migrations/history-guesses";
import { unusableBackupIds } from "./removal-plan";
import {
  findEvidenceOfLaterState,
  explainTimeAmbiguity,
  findMissingBackup,
  unrelatedHistories,
  type RestoreDoubt,
  type RememberedBackup,
  type TargetEvidence,
} from "./restore-doubts";

export interface RestoreRequest {
  readonly target: RestoreTarget | { readonly backup: string };
  /** The id of a history. Only this history and its predecessors are then read. */
  readonly history?: string | undefined;
  /**
   * The revision that the running cluster knows for the target time. It is used if the backups can't tell.
   */
  readonly revisionAtTime?: number | undefined;
}

export interface RestorePlan {
  readonly point: RestorePoint;
  /** The history that has made the last backup of `point`. */
  readonly history: History<Manifest>;
}

/** Several histories fit, and only an operator can choose. */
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

  /** @param alternatives The nearest states that can be restored, oldest first. */
  constructor(
    why: string,
    readonly alternatives: readonly RestorePlan[],
    readonly doubt?: RestoreDoubt,
  ) {
    super(why);
  }
}

/**
 * Plans a restore, without any I/O.
 *
 * @param remembered What agents and members know of the backups of this cluster.
 * @throws {NoSuchBackupError} Also as one of the two classes above.
 * @throws The problem of a backup that `request` names.
 */
export function planRestore(
  contents: TargetEvidence,
  request: RestoreRequest,
  remembered: readonly RememberedBackup[] = [],
): RestorePlan {
  const { histories, problems } = contents;
  const { target } = request;
  const head = request.history === undefined ? histories.at(-1) : findHistory(histories, request.history);
  const isNamed = typeof target === "object" && "backup" in target;
  const isListed = (id: string): boolean =>
    histories.some(({ ownBackups: made }) => made.some((backup) => backup.id === id));
  const namedProblem = isNamed ? problems.find(({ id }) => id === target.backup && !isListed(id)) : undefined;
  if (namedProblem !== undefined) throw namedProblem.error;
  const isChosen = request.history !== undefined;
  const missingBackup = findMissingBackup(contents, remembered, isChosen ? head : undefined);
  const needsKey = problems.some(({ error }) => error.code === "backup-key");
  const withHints = (why: string): string =>
    [why, missingBackup?.why ?? [], needsKey ? "Some backups need another key" : []].flat().join(". ");
  if (head === undefined)
    throw new NoSuchBackupError(
      withHints(isNamed ? `There is no backup ${target.backup}` : "There are no backups"),
    );
  const candidates = histories
    .filter((history) => !isChosen || history === head || head.predecessors.has(history))
    .toSorted((a, b) => Number(a === head) - Number(b === head))
    .reverse();
  if (isNamed) return avoidUnusableBackups(contents, planNamedBackup(candidates, target.backup));
  if (target === "newest") return planNewest(contents, candidates, isChosen, remembered);
  try {
    return planPast(contents, candidates, isChosen, target);
  } catch (error) {
    if (!(error instanceof NoSuchBackupError) || error instanceof HistoryChoiceError) throw error;
    if (request.revisionAtTime !== undefined)
      return planRestore(
        contents,
        { history: request.history, target: { revision: request.revisionAtTime } },
        remembered,
      );
    const alternatives =
      error instanceof PointUnavailableError ? error.alternatives : nearestTo(contents, candidates, target);
    throw new PointUnavailableError(
      withHints(error.message),
      alternatives.length > 0 ? alternatives : planNewestUsable(contents, candidates, Infinity),
    );
  }
}

/**
 * Plans a restore of the newest state.
 *
 * @param scope The histories to consider, the preferred one first. The functions below take the same.
 */
function planNewest(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  isChosen: boolean,
  remembered: readonly RememberedBackup[],
): RestorePlan {
  const { histories } = contents;
  const head = scope[0]!;
  if (!isChosen) refuseConcurrentHistories(head, histories);
  if (!isChosen && unrelatedHistories(head, histories).length > 0)
    throw new HistoryChoiceError(
      "Unrelated clusters of this name have made backups. The newest may have begun on an emptied disk",
      histories,
    );
  if (chainLinksById(head.backups).size === 0) {
    const why =
      scope.length === 1
        ? "There is no full backup"
        : `The newest history, ${head.id}, has no complete full backup`;
    throw new PointUnavailableError(why, planNewestUsable(contents, scope, Infinity));
  }
  const point = chainTo(head.backups, "newest");
  const plan = avoidUnusableBackups(contents, { point, history: historyOfPoint(histories, point) });
  const doubt = findEvidenceOfLaterState(contents, { head, point, isChosen }, remembered);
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
  if (!isChosen) refuseConcurrentHistories(head, histories);
  const activeHistory = "time" in target ? historyAt(scope, target.time) : head;
  const point = "time" in target ? pointAt(activeHistory, target) : pointOfRevision(contents, scope, target);
  const history = historyOfPoint(histories, point);
  if (!isChosen && !head.predecessors.has(history)) refuseConcurrentHistories(history, histories);
  if ("revision" in target) {
    const others = isChosen ? [] : unrelatedHistories(history, histories);
    if (others.some((other) => mayDifferAt(other, history, target.revision)))
      throw new HistoryChoiceError(
        `Unrelated clusters of this name have had a revision ${target.revision}`,
        histories,
      );
    return avoidUnusableBackups(contents, { point, history }, true);
  }
  const plan = avoidUnusableBackups(contents, { point, history });
  const why = explainTimeAmbiguity(history.ownBackups, point, target.time);
  if (why === undefined) return plan;
  const { next } = point;
  const later = next && unlessMissing(() => planPast(contents, [history], true, { revision: next.revision }));
  throw new PointUnavailableError(
    why,
    later === undefined || later.point.revision === point.revision ? [plan] : [plan, later],
  );
}

function refuseConcurrentHistories(
  { concurrentHistories: rivals }: History<Manifest>,
  histories: readonly History<Manifest>[],
): void {
  if (rivals.length > 0)
    throw new HistoryChoiceError(
      "Several clusters of this name have made backups at the same time",
      histories,
    );
}

/**
 * Whether `other` may have had other data at a revision of `history`. Two copies of one cluster share what
 * they both inherit.
 */
function mayDifferAt(other: History<Manifest>, history: History<Manifest>, revision: number): boolean {
  const reached = other.ownBackups.at(-1)?.revision ?? 0;
  return (
    revision <= reached &&
    !history.backups.some((backup) => backup.revision >= revision && other.backups.includes(backup))
  );
}

/** Returns the last state that can be restored before the target, and the first one after it. */
function nearestTo(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  target: Exclude<RestoreTarget, "newest">,
): RestorePlan[] {
  const unusableIds = unusableBackupIds(contents);
  const { backups } = "time" in target ? historyAt(scope, target.time) : scope[0]!;
  const usable = backups.filter(({ id }) => !unusableIds.has(id));
  const ends = restorableEnds(usable);
  const isAfter = (end: (typeof ends)[number]): boolean =>
    "time" in target ? end.time > target.time : end.revision > target.revision;
  return [ends.findLast((end) => !isAfter(end)), ends.find(isAfter)].flatMap((end) => {
    if (end === undefined) return [];
    const point = { ...chainToEnd(usable, end, end.revision), time: end.time, next: undefined };
    return { point, history: historyOfPoint(contents.histories, point) };
  });
}

/** @throws {HistoryChoiceError} No history has this id. */
export function findHistory(histories: readonly History<Manifest>[], id: string): History<Manifest> {
  const match = histories.find((history) => history.id === id);
  if (match === undefined) throw new HistoryChoiceError(`There is no history "${id}"`, histories);
  return match;
}

/**
 * Returns a cluster's current history: its last branch. `undefined` if it has no backups, or if concurrent
 * histories share its identity.
 */
export function historyOfCluster(
  histories: readonly History<Manifest>[],
  cluster: ClusterIdentity,
): History<Manifest> | undefined {
  const own = histories.filter(({ lineage }) => isSameCluster(lineage, cluster));
  return own.at(-1)?.concurrentHistories.some((concurrent) => own.includes(concurrent)) === true
    ? undefined
    : own.at(-1);
}

/**
 * Returns the origin that the restored cluster must record, so that its own backups continue this history.
 */
export function originOf({ history: { lineage, branch }, point: { index, revision } }: RestorePlan): Origin {
  return { clusterId: lineage.clusterId, mark: lineage.mark, rollbacks: branch.rollbacks, index, revision };
}

function planNamedBackup(scope: readonly History<Manifest>[], id: string): RestorePlan {
  const exact = scope.filter(({ ownBackups: made }) => made.some((backup) => backup.id === id));
  const plans = (exact.length > 0 ? exact : scope).flatMap((history) => {
    const chain = findChain(exact.length > 0 ? chainCandidates(scope) : history.ownBackups, id);
    return chain ? [{ history, point: { ...chain, time: chain.createdAt, next: undefined } }] : [];
  });
  // The id of a merged segment is matched only by its time and its revision, which another cluster may have
  // too.
  const best = plans.find(({ point }) => point.id === id) ?? plans[0];
  if (best === undefined) throw new NoSuchBackupError(`There is no backup ${id}`);
  if (best.point.id === id || plans.length === 1) return best;
  const fitting = plans.map(({ history }) => history).reverse();
  throw new HistoryChoiceError(`Backup ${id} was merged, and fits several histories`, fitting);
}

function historyAt(scope: readonly History<Manifest>[], time: number): History<Manifest> {
  return scope.find((history) => startTimeOf(history) <= time) ?? scope.at(-1)!;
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
      if (
        refusal === undefined ||
        !mayHaveReusedRevision(head, historyOfPoint(contents.histories, point), target.revision)
      )
        return point;
    } catch (error) {
      if (!(error instanceof NoSuchBackupError)) throw error;
      refusal ??= error;
    }
  }
  throw refusal!;
}

/** Whether `head` may have had other data at this revision than its predecessor `other`. */
function mayHaveReusedRevision(head: History<Manifest>, other: History<Manifest>, revision: number): boolean {
  if (!head.predecessors.has(other) || revision > (head.backups.at(-1)?.revision ?? 0)) return false;
  let current = head;
  for (
    ;
    current.source !== undefined && revision <= current.source.revision;
    current = current.source.history
  )
    if (current.source.history === other) return false;
  if (current.lineage.origin?.hasJumped === true && !isSameCluster(current.lineage, other.lineage))
    return false;
  // A recovery skips the revisions that it has lost. Without `nextRevision`, it isn't known to have used any
  // of them.
  const replaced = findAncestor(current.lineage, other.lineage);
  return replaced === undefined || revision >= (replaced.nextRevision ?? Infinity);
}

/** The earliest time at which a history is known to have run. */
function startTimeOf({ branch, ownBackups: made, lineage }: History<Manifest>): number {
  const [source] = branch.rollbacks === 0 ? lineage.ancestors : [];
  const orderedAt = source?.fork === undefined ? undefined : source.replacedAt;
  return Math.min(branch.since, made[0]?.marks[0]?.time ?? Infinity, orderedAt ?? Infinity);
}

/**
 * Finds the restore point for a time. Before its first timestamp, a history had the data of its fork, without
 * the later writes of its source.
 */
function pointAt(
  { ownBackups: made, source }: History<Manifest>,
  target: Extract<RestoreTarget, { time: number }>,
): RestorePoint {
  if (source === undefined || timelineOf(made).at(target.time) !== undefined) return chainTo(made, target);
  const point = pointAt(source.history, target);
  if (point.revision <= source.revision) return point;
  return chainTo(source.history.backups, { revision: source.revision });
}

function historyOfPoint(histories: readonly History<Manifest>[], { chain }: RestorePoint): History<Manifest> {
  return histories.find(({ ownBackups: made }) => made.includes(chain.at(-1)!))!;
}

/**
 * Replaces the plan's chain if it has an unusable backup and another chain leads to the same state. The id
 * stays the same, because members that are restored on other machines must agree on it.
 *
 * @param isByRevision A later backup may give the keys of that revision.
 */
function avoidUnusableBackups(
  contents: TargetEvidence,
  plan: RestorePlan,
  isByRevision = false,
): RestorePlan {
  const { point, history } = plan;
  const unusableIds = unusableBackupIds(contents);
  const bad = point.chain.find(({ id }) => unusableIds.has(id));
  if (bad === undefined) return plan;
  const usable = history.ownBackups.filter(({ id }) => !unusableIds.has(id));
  const restorable = chainLinksById(usable);
  const strategies = [
    () => findChain(usable, point.id),
    () => chainTo(usable, { revision: point.revision }),
    () =>
      findChain(
        usable,
        usable.findLast((backup) => backup.appliedIndex === point.index && restorable.has(backup.id))?.id ??
          "",
      ),
  ];
  for (const attempt of strategies) {
    const other = unlessMissing(attempt);
    if (other?.index === point.index) return { history, point: { ...point, chain: other.chain } };
  }
  const later = isByRevision && unlessMissing(() => chainTo(usable, { revision: point.revision }));
  if (later) return { history, point: later };
  const scope = [history, ...contents.histories.toReversed()];
  throw new PointUnavailableError(
    `Revision ${point.revision} can't be restored, because backup ${bad.id} can't be used`,
    planNewestUsable(contents, scope, point.revision),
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

/**
 * Returns a plan for the newest usable state, if there is one. It prefers a state of the first history that
 * is not past `revision`.
 */
function planNewestUsable(
  contents: TargetEvidence,
  scope: readonly History<Manifest>[],
  revision: number,
): RestorePlan[] {
  const unusableIds = unusableBackupIds(contents);
  for (const { backups } of scope) {
    const usable = backups.filter(({ id }) => !unusableIds.has(id));
    const ends = [...chainLinksById(usable).values()].map(({ backup }) => backup);
    const last = ends.findLast((backup) => backup.revision <= revision) ?? ends.at(-1);
    if (last === undefined) continue;
    const chain = findChain(usable, last.id)!;
    const point = { ...chain, time: chain.createdAt, next: undefined };
    return [{ point, history: historyOfPoint(contents.histories, point) }];
  }
  return [];
}
