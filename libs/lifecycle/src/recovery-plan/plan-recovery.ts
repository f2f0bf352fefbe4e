/**
 * Decides what `quorate recover` does. The command itself only runs the queries, prints, and carries out the
 * result. So the simulation tests run the same decisions as the command.
 *
 * Recovering a cluster that is still alive causes a split brain, and recovering from a lagging member loses
 * writes. So the planner refuses unless it has seen enough of the cluster, or the operator has named the data
 * to use. The confirmation prompt may stay open for minutes, so the planner checks everything again
 * afterwards.
 */
import { hexId, maxOf } from "@quorate/base";
import { compareLogEnds } from "@quorate/lineage";
import { isStandby } from "@quorate/quorum";
import { lineageOf, mayBeClone, retirementIn, splitBrainIn } from "../record";
import { reportLosses, type Survey } from "../recovery";
import { chooseCopy } from "./choose-copy";
import type { RecoveryInput } from "./input";
import type { CopyChoice, NewClusterPlan, RecoveryPlan, RecoveryDirectory, SplitBrainSide } from "./plans";
import { ask, refuse, type RecoveryStep } from "./steps";
import { findCleanStopNotes, evaluateWitness, provesLoss, type WitnessFinding } from "./witness-finding";
import { isFullyRead, mayBeAlive, findNewNote, type WitnessReading } from "./witness-reading";

/**
 * Returns the next step of `quorate recover`. If a decision lacks information, the step is a query. The
 * caller runs the query, and calls this function again with the response.
 */
export function planRecovery(recoveryInput: RecoveryInput): RecoveryStep {
  const { directories, options, confirmedPlan } = recoveryInput;
  const splitBrainSide = directories.map(findSplitBrainSide).find((candidate) => candidate !== undefined);
  if (confirmedPlan !== undefined)
    return (
      revalidatePlan(recoveryInput, confirmedPlan, splitBrainSide) ??
      executeStep(recoveryInput, confirmedPlan)
    );

  const directoryWithUnfinishedRecovery = directories.find(
    ({ hasUnfinishedRecovery }) => hasUnfinishedRecovery,
  );
  if (directoryWithUnfinishedRecovery !== undefined)
    return { kind: "finish", directory: directoryWithUnfinishedRecovery };
  if (splitBrainSide !== undefined && options.keep !== true) return refuse({ kind: "split-brain" });
  if (splitBrainSide?.isFenced === false) return planKeep(recoveryInput, splitBrainSide);
  const choice = chooseCopy(recoveryInput, splitBrainSide);
  if ("kind" in choice) return choice;
  return { ...planNewCluster(recoveryInput, choice), survey: choice.survey };
}

function findSplitBrainSide(directory: RecoveryDirectory): SplitBrainSide | undefined {
  const { record, ids } = directory;
  const side = splitBrainIn(record, ids?.clusterId);
  if (side === undefined || retirementIn(record, side.clusterId) !== undefined) return undefined;
  const { orderedAt: replacedAt, ...otherSide } = side.otherSide;
  return {
    directory,
    isFenced: side.state === "fenced",
    lineage: lineageOf(record, side.clusterId),
    otherSide: { ...otherSide, replacedAt },
  };
}

/** Plans `--keep` on the serving side of a split brain, which needs no new cluster. */
function planKeep(recoveryInput: RecoveryInput, side: SplitBrainSide): RecoveryStep {
  if (recoveryInput.options.use !== undefined) return refuse({ kind: "use-on-serving-side" });
  return propose(recoveryInput, { kind: "keep-side", ...side });
}

function planNewCluster(recoveryInput: RecoveryInput, choice: CopyChoice): RecoveryStep {
  const { options, responses } = recoveryInput;
  const { survey, chosen, directory, otherSide } = choice;
  const firstWitnessReading = responses.witness;
  if (firstWitnessReading === undefined) return ask({ about: "witness", survey, directory });
  if (
    responses.laterWitness === undefined &&
    isFullyRead(firstWitnessReading) &&
    mayBeAlive(firstWitnessReading, survey)
  )
    return ask({ about: "laterWitness", survey, directory, before: firstWitnessReading });
  const witnessReading = responses.laterWitness ?? firstWitnessReading;
  const refusalForLiveVoter = refuseAfterNewNote(firstWitnessReading, witnessReading, survey);
  if (refusalForLiveVoter !== undefined) return refusalForLiveVoter;

  const cleanStopNotes = findCleanStopNotes(witnessReading, chosen, survey.members);
  const unreadableSources = survey.gaps.filter(
    ({ memberId }) => !cleanStopNotes.some(({ member }) => member === memberId),
  );
  const plan: NewClusterPlan = {
    kind: "new-cluster",
    ...choice,
    revision: firstRevision(recoveryInput, choice),
    losses: reportLosses(chosen, { ...survey, gaps: unreadableSources }, otherSide !== undefined),
    witness: witnessReading,
    finding: evaluateWitness(witnessReading, chosen, survey.members),
    mayBeClone: mayBeClone(directory.record.addresses),
  };
  const isCopyExplicit = options.use !== undefined || options.keep === true;
  if (!isFullyRead(witnessReading) && !isCopyExplicit)
    return { ...refuse({ kind: "unreadable-witness", chosen: chosen.name }), plan };
  return propose(recoveryInput, plan);
}

function firstRevision({ options, revisionAfter }: RecoveryInput, { survey, otherSide }: CopyChoice): number {
  // A recovery makes the revision jump to `nextRevision`. A member of a recovered cluster may not have
  // received the log entry for that jump yet, although clients have seen the new revision. So `nextRevision`
  // counts as a known revision too.
  const knownRevisions = survey.copies.flatMap(({ revision, lineage }) => [
    revision,
    lineage.ancestors[0]?.nextRevision ?? 0,
  ]);
  const highestKnownRevision = maxOf([otherSide?.nextRevision ?? 0, ...knownRevisions]);
  const clockBasedRevision = revisionAfter(highestKnownRevision);
  if (options.bumpRevision === undefined) return clockBasedRevision;
  const mayHaveFailedOver = otherSide !== undefined || survey.members.some(isStandby);
  return Math.max(highestKnownRevision + options.bumpRevision, mayHaveFailedOver ? clockBasedRevision : 0);
}

function propose(recoveryInput: RecoveryInput, plan: RecoveryPlan): RecoveryStep {
  if (recoveryInput.options.dryRun === true) return { kind: "end-dry-run", plan };
  // Even with `--yes`, the plan is checked again if the command has waited for a voter's next progress note
  // in the witness store. The cluster may have changed during that wait, just as during a prompt.
  const canExecuteAtOnce =
    recoveryInput.options.yes === true && recoveryInput.responses.laterWitness === undefined;
  return canExecuteAtOnce ? executeStep(recoveryInput, plan) : { kind: "confirm", plan };
}

function executeStep({ directories }: RecoveryInput, plan: RecoveryPlan): RecoveryStep {
  const { isSeparateNode, isRunning } = directories.find(({ path }) => path === plan.directory.path)!;
  if (plan.kind === "new-cluster" && !plan.isInPlace && isSeparateNode && isRunning)
    return { ...refuse({ kind: "restore-while-running", chosen: plan.chosen.name }), plan };
  return { kind: "order", plan };
}

/**
 * Checks that a confirmed plan still holds.
 *
 * @returns `undefined` if it does, or else a query or a refusal.
 */
function revalidatePlan(
  recoveryInput: RecoveryInput,
  plan: RecoveryPlan,
  splitBrainSide: SplitBrainSide | undefined,
): RecoveryStep | undefined {
  const changedDirectory = recoveryInput.directories.find(
    (current) =>
      current.hasUnfinishedRecovery ||
      (current.path === plan.directory.path && hasDirectoryChanged(plan.directory, current)),
  );
  if (changedDirectory !== undefined)
    return refuse({ kind: "directory-changed", path: changedDirectory.path });
  if (plan.kind === "keep-side") return undefined;

  const choice = chooseCopy(recoveryInput, splitBrainSide);
  if ("kind" in choice) return choice;
  const { survey, chosen, directory } = plan;
  if (choice.chosen.name !== chosen.name || compareLogEnds(choice.chosen.last, chosen.last) !== 0)
    return refuse({ kind: "fuller-copy" });

  const { witness: witnessReading } = recoveryInput.responses;
  if (witnessReading === undefined) return ask({ about: "witness", survey, directory });
  const witnessFinding = evaluateWitness(witnessReading, chosen, survey.members);
  const isNewLoss = provesLoss(witnessFinding) && !isSameLoss(witnessFinding, plan.finding);
  return (
    refuseAfterNewNote(plan.witness, witnessReading, survey) ??
    (isNewLoss ? refuse({ kind: "witness-claimed" }) : undefined)
  );
}

/** Whether the data directory now belongs to another cluster, or has entered or left a split brain. */
function hasDirectoryChanged(before: RecoveryDirectory, current: RecoveryDirectory): boolean {
  const sideBefore = findSplitBrainSide(before);
  const sideNow = findSplitBrainSide(current);
  return (
    before.ids?.clusterId !== current.ids?.clusterId ||
    sideBefore?.isFenced !== sideNow?.isFenced ||
    sideBefore?.otherSide.clusterId !== sideNow?.otherSide.clusterId
  );
}

/**
 * Whether two findings from the witness store are equal. Comparing their JSON works because findings contain
 * only plain values, with their fields in a fixed order.
 */
function isSameLoss(one: WitnessFinding | undefined, other: WitnessFinding | undefined): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

/**
 * Refuses the recovery if a voter has written a progress note to the witness store between two readings. That
 * voter runs, or has only just stopped.
 */
function refuseAfterNewNote(
  before: WitnessReading,
  after: WitnessReading,
  { members }: Survey,
): RecoveryStep | undefined {
  const newProgressNote = findNewNote(before, after);
  if (newProgressNote === undefined) return undefined;
  const memberName =
    members.find(({ id }) => id === newProgressNote.member)?.name ?? hexId(newProgressNote.member);
  return refuse({
    kind: "witness-note",
    member: memberName,
    isAlive: !newProgressNote.isStopped && isFullyRead(before),
  });
}
