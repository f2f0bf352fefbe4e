import { findAncestor, isSameCluster, findDivergence } from "@quorate/lineage";
import { computeLoss, type Loss } from "./losses";
import { mostUpToDateFirst } from "./rank-copies";
import { majorityAmong, type SurveyedCopy, type Survey } from "./survey";

/** Writes that `copy` has, and that a recovery from another copy drops. */
export interface LostWrites {
  readonly copy: SurveyedCopy;
  readonly loss: Loss;
  /**
   * Whether the loss matters. False if the writes were never acknowledged, or if they are only in an old
   * backup of another cluster.
   */
  readonly isSerious: boolean;
}

/** The writes that are lost, or may be lost, if the new cluster is made from the copy `chosen`. */
export interface LossReport {
  readonly chosen: SurveyedCopy;
  readonly lost: readonly LostWrites[];
  /** The members that may have later writes, because they could not be queried, or only in part. */
  readonly unqueriedMembers: readonly string[];
  /**
   * Whether an earlier recovery has replaced the chosen copy's cluster, and no data of that newer cluster
   * were found.
   */
  readonly isSuccessorMissing: boolean;
  /**
   * The names of the copies whose writes could not be compared with the chosen copy. Their logs are older
   * than the chosen log, so normally they have no extra writes. But they may have some if a disk was rolled
   * back to an earlier state.
   */
  readonly uncomparedCopies: readonly string[];
  /**
   * The other copies that the operator could choose, with their losses. Only filled if the chosen copy loses
   * acknowledged writes or has another serious loss.
   */
  readonly alternatives: readonly Alternative[];
  /**
   * The names of voters that can simply be started, which is better than a recovery. Together they are a
   * majority, and have all the data that was found. `undefined` if there is no such majority.
   */
  readonly restartableVoters: readonly string[] | undefined;
}

/** What would be lost if the operator chose another copy. */
export interface Alternative {
  readonly chosen: SurveyedCopy;
  readonly lost: readonly LostWrites[];
  /**
   * Whether any other copy has writes that this copy lacks. Unlike `lost`, this also counts writes whose loss
   * the operator accepted in an earlier recovery.
   */
  readonly lacksAnyWrites: boolean;
}

/**
 * Compares the chosen copy with all others in the survey, and reports what a recovery from it loses.
 *
 * @param keepsSide True if the operator has chosen a side of a split brain. Then neither another copy nor a
 *   plain restart is an alternative.
 */
export function reportLosses(chosen: SurveyedCopy, survey: Survey, keepsSide = false): LossReport {
  const copies = mostUpToDateFirst(survey.copies);
  const lostWrites = findLostWrites(chosen, copies);
  const withoutChosen = (someCopies: readonly SurveyedCopy[]): SurveyedCopy[] =>
    someCopies.filter((copy) => copy !== chosen);
  const hasNoExtraWrites = (copy: SurveyedCopy): boolean => computeLoss(copy, chosen) === undefined;
  const unqueriedMembers = [
    ...survey.gaps.filter(({ memberId }) => memberId !== undefined),
    ...withoutChosen(survey.copies).filter(
      (copy) => copy.mayHaveLongerLog === true && hasNoExtraWrites(copy),
    ),
  ];
  const uncomparedCopies = withoutChosen(copies)
    .filter((copy) => copy.mayHaveLongerLog !== true && hasNoExtraWrites(copy))
    .filter(({ changes }) => findDivergence(changes, chosen.changes) === undefined);
  const alternativeCopies =
    !keepsSide && lostWrites.some(({ isSerious }) => isSerious) ? withoutChosen(copies) : [];
  return {
    chosen,
    lost: lostWrites,
    unqueriedMembers: unqueriedMembers.map(({ name }) => name),
    isSuccessorMissing: isSuccessorMissing(chosen, copies),
    uncomparedCopies: uncomparedCopies.map(({ name }) => name),
    alternatives: alternativeCopies.map((alternativeCopy) => ({
      chosen: alternativeCopy,
      lost: findLostWrites(alternativeCopy, copies),
      lacksAnyWrites: copies.some(
        (other) => other !== alternativeCopy && computeLoss(other, alternativeCopy) !== undefined,
      ),
    })),
    restartableVoters: keepsSide ? undefined : findRestartableVoters(survey),
  };
}

function findLostWrites(chosen: SurveyedCopy, copies: readonly SurveyedCopy[]): LostWrites[] {
  return copies.flatMap((copy) => {
    const loss = copy === chosen ? undefined : computeLoss(copy, chosen);
    if (loss === undefined || wasAbandonedEarlier(copy, chosen, loss)) return [];
    // A backup without a lineage doesn't name the clusters that came before its own. So it may seem unrelated
    // to the chosen copy although it isn't. If its revision is no higher than the chosen copy's, it counts as
    // an old backup, and losing it is not serious.
    const isOldBackup =
      loss.kind === "unrelated" && copy.backupCreatedAt !== undefined && copy.revision <= chosen.revision;
    return [{ copy, loss, isSerious: loss.kind !== "unacknowledged" && !isOldBackup }];
  });
}

/**
 * Whether an earlier recovery or restore has already abandoned the writes in `other`. If so, choosing
 * `chosen` now loses nothing new.
 */
function wasAbandonedEarlier(other: SurveyedCopy, chosen: SurveyedCopy, { kind }: Loss): boolean {
  if (other.quarantined === undefined || chosen.quarantined !== undefined) return false;
  // The chosen backup may be older than the quarantined data. So those data count as abandoned only if the
  // backup's cluster has replaced theirs.
  if (chosen.backupCreatedAt !== undefined) return findAncestor(chosen.lineage, other.lineage) !== undefined;
  return kind !== "successor" && !isSameCluster(other.lineage, chosen.lineage);
}

function isSuccessorMissing(chosen: SurveyedCopy, copies: readonly SurveyedCopy[]): boolean {
  const isReplaced = copies.some(
    ({ retiredAs, lineage }) => retiredAs === "replaced" && isSameCluster(lineage, chosen.lineage),
  );
  return isReplaced && !copies.some(({ lineage }) => findAncestor(lineage, chosen.lineage));
}

/**
 * Returns the names of the voters whose data were found, if starting these voters would make a recovery
 * unnecessary. That is so if they are a majority, and the leader that they would elect has all the data that
 * was found.
 */
function findRestartableVoters(survey: Survey): string[] | undefined {
  const copiesThatMayVote = survey.copies.filter(
    ({ memberId, retiredAs }) => memberId !== undefined && retiredAs === undefined,
  );
  const majority = majorityAmong(
    copiesThatMayVote.map(({ memberId }) => memberId),
    survey,
  );
  if (majority === undefined) return undefined;
  const lostWrites = findLostWrites(mostUpToDateFirst(copiesThatMayVote)[0]!, survey.copies);
  return lostWrites.some(({ isSerious }) => isSerious) ? undefined : majority;
}
