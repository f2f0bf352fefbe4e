/**
 * The restore planner. It chooses the history and the backups that give exactly the requested state. If there
 * is any evidence of a later or different state, it refuses, and lists the states that an operator may choose
 * instead.
 */
import { findAncestor, isSameCluster, type ClusterIdentity, type Origin } from "@quorate/lineage";
import {
  findChainToTarget,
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
  /** The id of a backup history. If set, only this history and the histories that it replaced are read. */
  readonly history?: string | undefined;
  /**
   * The revision that the running cluster reports for the target time. The planner uses it if the backups
   * can't determine the revision.
   */
  readonly revisionAtTime?: number | undefined;
}

export interface RestorePlan {
  readonly point: RestorePoint;
  /** The history to which the final backup of the restore point belongs. */
  readonly history: History<Manifest>;
}

/** Several backup histories match the restore request, and only an operator can choose between them. */
export class HistoryChoiceError extends NoSuchBackupError {
  override readonly name = "HistoryChoiceError";

  constructor(
    why: string,
    readonly histories: readonly History<Manifest>[],
  ) {
    super(why);
  }
}

/** The requested state can't be restored, or the backups don't determine which state is meant. */
export class PointUnavailableError extends NoSuchBackupError {
  override readonly name = "PointUnavailableError";

  /** @param alternatives The nearest states that can be restored, oldest first. */
  constructor(
    why: string,
    readonly alternatives: readonly RestorePlan[],
    /** The evidence that a later state exists, if that is the reason for the error. */
    readonly doubt?: RestoreDoubt,
  ) {
    super(why);
  }
}

/**
 * Plans a restore, without any I/O.
 *
 * @param rememberedBackups The last backups of this cluster that agents and members know of.
 * @throws {NoSuchBackupError} No backups fit. It may be a `HistoryChoiceError` or a `PointUnavailableError`.
 * @throws The error of the backup that `request` names, if that backup is unusable.
 */
export function planRestore(
  contents: TargetEvidence,
  request: RestoreRequest,
  rememberedBackups: readonly RememberedBackup[] = [],
): RestorePlan {
  const { histories, problems } = contents;
  const { target } = request;
  const selectedHistory =
    request.history === undefined ? histories.at(-1) : findHistory(histories, request.history);
  const isBackupNamed = typeof target === "object" && "backup" in target;
  const isListed = (id: string): boolean =>
    histories.some(({ ownBackups }) => ownBackups.some((backup) => backup.id === id));
  const problemOfNamedBackup = isBackupNamed
    ? problems.find(({ id }) => id === target.backup && !isListed(id))
    : undefined;
  if (problemOfNamedBackup !== undefined) throw problemOfNamedBackup.error;
  const isHistoryExplicit = request.history !== undefined;
  const missingBackup = findMissingBackup(
    contents,
    rememberedBackups,
    isHistoryExplicit ? selectedHistory : undefined,
  );
  const needsKey = problems.some(({ error }) => error.code === "backup-key");
  const appendHints = (why: string): string =>
    [why, missingBackup?.why ?? [], needsKey ? "Some backups need another key" : []].flat().join(". ");
  if (selectedHistory === undefined)
    throw new NoSuchBackupError(
      appendHints(isBackupNamed ? `There is no backup ${target.backup}` : "There are no backups"),
    );
  const candidateHistories = histories
    .filter(
      (history) =>
        !isHistoryExplicit || history === selectedHistory || selectedHistory.predecessors.has(history),
    )
    .toSorted((a, b) => Number(a === selectedHistory) - Number(b === selectedHistory))
    .reverse();
  if (isBackupNamed)
    return avoidUnusableBackups(contents, planNamedBackup(candidateHistories, target.backup));
  if (target === "newest")
    return planNewest(contents, candidateHistories, isHistoryExplicit, rememberedBackups);
  try {
    return planPointInTimeRestore(contents, candidateHistories, isHistoryExplicit, target);
  } catch (error) {
    if (!(error instanceof NoSuchBackupError) || error instanceof HistoryChoiceError) throw error;
    if (request.revisionAtTime !== undefined)
      return planRestore(
        contents,
        { history: request.history, target: { revision: request.revisionAtTime } },
        rememberedBackups,
      );
    const alternatives =
      error instanceof PointUnavailableError
        ? error.alternatives
        : findNearestRestorablePlans(contents, candidateHistories, target);
    throw new PointUnavailableError(
      appendHints(error.message),
      alternatives.length > 0 ? alternatives : planNewestUsable(contents, candidateHistories, Infinity),
    );
  }
}

/**
 * Plans a restore of the newest state.
 *
 * @param candidateHistories The histories to consider, the preferred history first.
 */
function planNewest(
  contents: TargetEvidence,
  candidateHistories: readonly History<Manifest>[],
  isHistoryExplicit: boolean,
  rememberedBackups: readonly RememberedBackup[],
): RestorePlan {
  const { histories } = contents;
  const selectedHistory = candidateHistories[0]!;
  if (!isHistoryExplicit) refuseConcurrentHistories(selectedHistory, histories);
  if (!isHistoryExplicit && unrelatedHistories(selectedHistory, histories).length > 0)
    throw new HistoryChoiceError(
      "Unrelated clusters of this name have made backups. The newest may have begun on an emptied disk",
      histories,
    );
  if (chainLinksById(selectedHistory.backups).size === 0) {
    const why =
      candidateHistories.length === 1
        ? "There is no full backup"
        : `The newest history, ${selectedHistory.id}, has no complete full backup`;
    throw new PointUnavailableError(why, planNewestUsable(contents, candidateHistories, Infinity));
  }
  const point = findChainToTarget(selectedHistory.backups, "newest");
  const plan = avoidUnusableBackups(contents, { point, history: historyOfPoint(histories, point) });
  const doubt = findEvidenceOfLaterState(
    contents,
    { head: selectedHistory, point, isChosen: isHistoryExplicit },
    rememberedBackups,
  );
  if (doubt !== undefined) throw new PointUnavailableError(doubt.why, [plan], doubt);
  return plan;
}

function planPointInTimeRestore(
  contents: TargetEvidence,
  candidateHistories: readonly History<Manifest>[],
  isHistoryExplicit: boolean,
  target: Exclude<RestoreTarget, "newest">,
): RestorePlan {
  const { histories } = contents;
  const selectedHistory = candidateHistories[0]!;
  if (!isHistoryExplicit) refuseConcurrentHistories(selectedHistory, histories);
  const activeHistory =
    "time" in target ? findHistoryActiveAt(candidateHistories, target.time) : selectedHistory;
  const point =
    "time" in target
      ? findRestorePointForTime(activeHistory, target)
      : findRestorePointForRevision(contents, candidateHistories, target);
  const history = historyOfPoint(histories, point);
  if (!isHistoryExplicit && !selectedHistory.predecessors.has(history))
    refuseConcurrentHistories(history, histories);
  if ("revision" in target) {
    const unrelatedOtherHistories = isHistoryExplicit ? [] : unrelatedHistories(history, histories);
    if (unrelatedOtherHistories.some((other) => mayDifferAt(other, history, target.revision)))
      throw new HistoryChoiceError(
        `Unrelated clusters of this name have had a revision ${target.revision}`,
        histories,
      );
    return avoidUnusableBackups(contents, { point, history }, true);
  }
  const plan = avoidUnusableBackups(contents, { point, history });
  const ambiguityReason = explainTimeAmbiguity(history.ownBackups, point, target.time);
  if (ambiguityReason === undefined) return plan;
  const { next: nextKnownRevision } = point;
  const planForNextRevision =
    nextKnownRevision &&
    undefinedIfNoSuchBackup(() =>
      planPointInTimeRestore(contents, [history], true, { revision: nextKnownRevision.revision }),
    );
  throw new PointUnavailableError(
    ambiguityReason,
    planForNextRevision === undefined || planForNextRevision.point.revision === point.revision
      ? [plan]
      : [plan, planForNextRevision],
  );
}

function refuseConcurrentHistories(
  { concurrentHistories }: History<Manifest>,
  histories: readonly History<Manifest>[],
): void {
  if (concurrentHistories.length > 0)
    throw new HistoryChoiceError(
      "Several clusters of this name have made backups at the same time",
      histories,
    );
}

/**
 * Whether the history `other` may have had different data than `history` at this revision. Two copies of one
 * cluster have the same data up to the last backup that both inherit.
 */
function mayDifferAt(other: History<Manifest>, history: History<Manifest>, revision: number): boolean {
  const lastRevisionOfOther = other.ownBackups.at(-1)?.revision ?? 0;
  return (
    revision <= lastRevisionOfOther &&
    !history.backups.some((backup) => backup.revision >= revision && other.backups.includes(backup))
  );
}

/** Returns the last state that can be restored before the target, and the first one after it. */
function findNearestRestorablePlans(
  contents: TargetEvidence,
  candidateHistories: readonly History<Manifest>[],
  target: Exclude<RestoreTarget, "newest">,
): RestorePlan[] {
  const unusableIds = unusableBackupIds(contents);
  const { backups } =
    "time" in target ? findHistoryActiveAt(candidateHistories, target.time) : candidateHistories[0]!;
  const usableBackups = backups.filter(({ id }) => !unusableIds.has(id));
  const restorePoints = restorableEnds(usableBackups);
  const isAfterTarget = (end: (typeof restorePoints)[number]): boolean =>
    "time" in target ? end.time > target.time : end.revision > target.revision;
  return [restorePoints.findLast((end) => !isAfterTarget(end)), restorePoints.find(isAfterTarget)].flatMap(
    (end) => {
      if (end === undefined) return [];
      const point = { ...chainToEnd(usableBackups, end, end.revision), time: end.time, next: undefined };
      return { point, history: historyOfPoint(contents.histories, point) };
    },
  );
}

/** @throws {HistoryChoiceError} No history has this id. */
export function findHistory(histories: readonly History<Manifest>[], id: string): History<Manifest> {
  const match = histories.find((history) => history.id === id);
  if (match === undefined) throw new HistoryChoiceError(`There is no history "${id}"`, histories);
  return match;
}

/**
 * Returns a cluster's current backup history, which is the history since its last rollback. Returns
 * `undefined` if the cluster has no backups, or if several histories with its identity ran at the same time.
 */
export function historyOfCluster(
  histories: readonly History<Manifest>[],
  cluster: ClusterIdentity,
): History<Manifest> | undefined {
  const clusterHistories = histories.filter(({ lineage }) => isSameCluster(lineage, cluster));
  return clusterHistories
    .at(-1)
    ?.concurrentHistories.some((concurrent) => clusterHistories.includes(concurrent)) === true
    ? undefined
    : clusterHistories.at(-1);
}

/**
 * Returns the origin that a restored cluster must record: the cluster and the state from which it was
 * restored. With the origin, the new cluster's backups continue the restored history.
 */
export function originOf({ history: { lineage, branch }, point: { index, revision } }: RestorePlan): Origin {
  return { clusterId: lineage.clusterId, mark: lineage.mark, rollbacks: branch.rollbacks, index, revision };
}

function planNamedBackup(candidateHistories: readonly History<Manifest>[], id: string): RestorePlan {
  const historiesListingBackup = candidateHistories.filter(({ ownBackups }) =>
    ownBackups.some((backup) => backup.id === id),
  );
  const plans = (historiesListingBackup.length > 0 ? historiesListingBackup : candidateHistories).flatMap(
    (history) => {
      const chain = findChain(
        historiesListingBackup.length > 0 ? chainCandidates(candidateHistories) : history.ownBackups,
        id,
      );
      return chain ? [{ history, point: { ...chain, time: chain.createdAt, next: undefined } }] : [];
    },
  );
  // A segment that has been merged is matched only by the time and revision in its id. A backup of another
  // cluster may have the same time and revision.
  const bestPlan = plans.find(({ point }) => point.id === id) ?? plans[0];
  if (bestPlan === undefined) throw new NoSuchBackupError(`There is no backup ${id}`);
  if (bestPlan.point.id === id || plans.length === 1) return bestPlan;
  const matchingHistories = plans.map(({ history }) => history).reverse();
  throw new HistoryChoiceError(`Backup ${id} was merged, and fits several histories`, matchingHistories);
}

function findHistoryActiveAt(
  candidateHistories: readonly History<Manifest>[],
  time: number,
): History<Manifest> {
  return candidateHistories.find((history) => startTimeOf(history) <= time) ?? candidateHistories.at(-1)!;
}

function findRestorePointForRevision(
  contents: TargetEvidence,
  candidateHistories: readonly History<Manifest>[],
  target: { readonly revision: number },
): RestorePoint {
  const selectedHistory = candidateHistories[0]!;
  let firstError: NoSuchBackupError | undefined;
  for (const { backups } of candidateHistories) {
    try {
      const point = findChainToTarget(backups, target);
      if (
        firstError === undefined ||
        !mayHaveReusedRevision(selectedHistory, historyOfPoint(contents.histories, point), target.revision)
      )
        return point;
    } catch (error) {
      if (!(error instanceof NoSuchBackupError)) throw error;
      firstError ??= error;
    }
  }
  throw firstError!;
}

/**
 * Whether the selected history may have reused this revision number for different data than the history
 * `other`, which it replaced.
 */
function mayHaveReusedRevision(
  selectedHistory: History<Manifest>,
  other: History<Manifest>,
  revision: number,
): boolean {
  if (!selectedHistory.predecessors.has(other) || revision > (selectedHistory.backups.at(-1)?.revision ?? 0))
    return false;
  let current = selectedHistory;
  for (
    ;
    current.source !== undefined && revision <= current.source.revision;
    current = current.source.history
  )
    if (current.source.history === other) return false;
  if (current.lineage.origin?.hasJumped === true && !isSameCluster(current.lineage, other.lineage))
    return false;
  // A recovered cluster skips the revision numbers that it has lost, and continues at `nextRevision`. If that
  // field is missing, the cluster isn't known to have reused any revision.
  const replacedAncestor = findAncestor(current.lineage, other.lineage);
  return replacedAncestor === undefined || revision >= (replacedAncestor.nextRevision ?? Infinity);
}

/** Returns the earliest time at which a history's cluster is known to have been running. */
function startTimeOf({ branch, ownBackups, lineage }: History<Manifest>): number {
  const [replacedCluster] = branch.rollbacks === 0 ? lineage.ancestors : [];
  const recoveryTime = replacedCluster?.fork === undefined ? undefined : replacedCluster.replacedAt;
  return Math.min(branch.since, ownBackups[0]?.marks[0]?.time ?? Infinity, recoveryTime ?? Infinity);
}

/**
 * Finds the restore point for a time. If the time lies before this history's first timestamp, the point comes
 * from the earlier history that this one began from. The point is then capped at the last revision that both
 * histories share, because the earlier cluster's later writes never reached this cluster.
 */
function findRestorePointForTime(
  { ownBackups, source }: History<Manifest>,
  target: Extract<RestoreTarget, { time: number }>,
): RestorePoint {
  if (source === undefined || timelineOf(ownBackups).at(target.time) !== undefined)
    return findChainToTarget(ownBackups, target);
  const point = findRestorePointForTime(source.history, target);
  if (point.revision <= source.revision) return point;
  return findChainToTarget(source.history.backups, { revision: source.revision });
}

function historyOfPoint(histories: readonly History<Manifest>[], { chain }: RestorePoint): History<Manifest> {
  return histories.find(({ ownBackups }) => ownBackups.includes(chain.at(-1)!))!;
}

/**
 * If the plan's chain has an unusable backup, replaces the chain with another chain that leads to the same
 * state. The restore point's id stays the same, because members that are restored on other machines must
 * agree on that id.
 *
 * @param isByRevision True if a revision was requested. A later backup that contains the revision is then
 *   acceptable too.
 */
function avoidUnusableBackups(
  contents: TargetEvidence,
  plan: RestorePlan,
  isByRevision = false,
): RestorePlan {
  const { point, history } = plan;
  const unusableIds = unusableBackupIds(contents);
  const unusableBackup = point.chain.find(({ id }) => unusableIds.has(id));
  if (unusableBackup === undefined) return plan;
  const usableBackups = history.ownBackups.filter(({ id }) => !unusableIds.has(id));
  const restorableLinks = chainLinksById(usableBackups);
  const chainSearches = [
    () => findChain(usableBackups, point.id),
    () => findChainToTarget(usableBackups, { revision: point.revision }),
    () =>
      findChain(
        usableBackups,
        usableBackups.findLast(
          (backup) => backup.appliedIndex === point.index && restorableLinks.has(backup.id),
        )?.id ?? "",
      ),
  ];
  for (const searchChain of chainSearches) {
    const alternativeChain = undefinedIfNoSuchBackup(searchChain);
    if (alternativeChain?.index === point.index)
      return { history, point: { ...point, chain: alternativeChain.chain } };
  }
  const pointFromLaterBackup =
    isByRevision &&
    undefinedIfNoSuchBackup(() => findChainToTarget(usableBackups, { revision: point.revision }));
  if (pointFromLaterBackup) return { history, point: pointFromLaterBackup };
  const candidateHistories = [history, ...contents.histories.toReversed()];
  throw new PointUnavailableError(
    `Revision ${point.revision} can't be restored, because backup ${unusableBackup.id} can't be used`,
    planNewestUsable(contents, candidateHistories, point.revision),
  );
}

function undefinedIfNoSuchBackup<T>(find: () => T): T | undefined {
  try {
    return find();
  } catch (error) {
    if (error instanceof NoSuchBackupError) return undefined;
    throw error;
  }
}

/**
 * Returns a plan for the newest usable state, or an empty list if there is none. The state comes from the
 * first history with usable backups, and is at or before `revision` if possible.
 */
function planNewestUsable(
  contents: TargetEvidence,
  candidateHistories: readonly History<Manifest>[],
  revision: number,
): RestorePlan[] {
  const unusableIds = unusableBackupIds(contents);
  for (const { backups } of candidateHistories) {
    const usableBackups = backups.filter(({ id }) => !unusableIds.has(id));
    const restorableBackups = [...chainLinksById(usableBackups).values()].map(({ backup }) => backup);
    const chosenBackup =
      restorableBackups.findLast((backup) => backup.revision <= revision) ?? restorableBackups.at(-1);
    if (chosenBackup === undefined) continue;
    const chain = findChain(usableBackups, chosenBackup.id)!;
    const point = { ...chain, time: chain.createdAt, next: undefined };
    return [{ point, history: historyOfPoint(contents.histories, point) }];
  }
  return [];
}
