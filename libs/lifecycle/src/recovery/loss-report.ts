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

/** What is lost, or may be, if `chosen` becomes the cluster. */
export interface LossReport {
  readonly chosen: SurveyedCopy;
  readonly lost: readonly LostWrites[];
  /** The members that may have later writes, because they could not be queried, or only in part. */
  readonly unseen: readonly string[];
  /**
   * Whether an earlier recovery has replaced the chosen copy's cluster, and no copy of its successor was
   * found.
   */
  readonly isSuccessorMissing: boolean;
  /**
   * The copies whose writes could not be compared. Their logs end earlier, which proves nothing if a disk has
   * gone back in time.
   */
  readonly uncompared: readonly string[];
  /** The other choices, if this one has a serious loss. */
  readonly alternatives: readonly Alternative[];
  /** Voters that are a majority, and have all that was found. Starting them is better than a recovery. */
  readonly restartable: readonly string[] | undefined;
}

/** What would be lost if the operator chose another copy. */
export interface Alternative {
  readonly chosen: SurveyedCopy;
  readonly lost: readonly LostWrites[];
  /**
   * Whether any other copy has writes that this one lacks. That includes what an earlier recovery gave up,
   * which `lost` leaves out.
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
  const lost = findLostWrites(chosen, copies);
  const withoutChosen = (all: readonly SurveyedCopy[]): SurveyedCopy[] =>
    all.filter((copy) => copy !== chosen);
  const addsNothing = (copy: SurveyedCopy): boolean => computeLoss(copy, chosen) === undefined;
  const unseen = [
    ...survey.gaps.filter(({ memberId }) => memberId !== undefined),
    ...withoutChosen(survey.copies).filter((copy) => copy.mayHaveLongerLog === true && addsNothing(copy)),
  ];
  const uncompared = withoutChosen(copies)
    .filter((copy) => copy.mayHaveLongerLog !== true && addsNothing(copy))
    .filter(({ changes }) => findDivergence(changes, chosen.changes) === undefined);
  const choices = !keepsSide && lost.some(({ isSerious }) => isSerious) ? withoutChosen(copies) : [];
  return {
    chosen,
    lost,
    unseen: unseen.map(({ name }) => name),
    isSuccessorMissing: isSuccessorMissing(chosen, copies),
    uncompared: uncompared.map(({ name }) => name),
    alternatives: choices.map((choice) => ({
      chosen: choice,
      lost: findLostWrites(choice, copies),
      lacksAnyWrites: copies.some((other) => other !== choice && computeLoss(other, choice) !== undefined),
    })),
    restartable: keepsSide ? undefined : findRestartable(survey),
  };
}

function findLostWrites(chosen: SurveyedCopy, copies: readonly SurveyedCopy[]): LostWrites[] {
  return copies.flatMap((copy) => {
    const loss = copy === chosen ? undefined : computeLoss(copy, chosen);
    if (loss === undefined || wasGivenUp(copy, chosen, loss)) return [];
    // A backup without a lineage doesn't name the clusters before its own. An old one of an earlier cluster
    // is no reason for alarm.
    const isOldBackup =
      loss.kind === "unrelated" && copy.backupCreatedAt !== undefined && copy.revision <= chosen.revision;
    return [{ copy, loss, isSerious: loss.kind !== "unacknowledged" && !isOldBackup }];
  });
}

/**
 * Whether an earlier recovery or restore has already left the `other` data behind, so that this choice
 * changes nothing for them.
 */
function wasGivenUp(other: SurveyedCopy, chosen: SurveyedCopy, { kind }: Loss): boolean {
  if (other.quarantined === undefined || chosen.quarantined !== undefined) return false;
  // A backup may be older than the data.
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
 * Returns the voters that only need to be started, if they are a majority. They need no recovery if the
 * leader that they would elect has all data that were found.
 */
function findRestartable(survey: Survey): string[] | undefined {
  const voting = survey.copies.filter(
    ({ memberId, retiredAs }) => memberId !== undefined && retiredAs === undefined,
  );
  const majority = majorityAmong(
    voting.map(({ memberId }) => memberId),
    survey,
  );
  if (majority === undefined) return undefined;
  const lost = findLostWrites(mostUpToDateFirst(voting)[0]!, survey.copies);
  return lost.some(({ isSerious }) => isSerious) ? undefined : majority;
}
