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
export function planRecovery(input: RecoveryInput): RecoveryStep {
  const { directories, options, confirmedPlan } = input;
  const splitBrainSide = directories.map(findSplitBrainSide).find((candidate) => candidate !== undefined);
  if (confirmedPlan !== undefined)
    return revalidatePlan(input, confirmedPlan, splitBrainSide) ?? executeStep(input, confirmedPlan);

  const directoryWithUnfinishedRecovery = directories.find(
    ({ hasUnfinishedRecovery }) => hasUnfinishedRecovery,
  );
  if (directoryWithUnfinishedRecovery !== undefined)
    return { kind: "finish", directory: directoryWithUnfinishedRecovery };
  if (splitBrainSide !== undefined && options.keep !== true) return refuse({ kind: "split-brain" });
  if (splitBrainSide?.isFenced === false) return planKeep(input, splitBrainSide);
  const choice = chooseCopy(input, splitBrainSide);
  if ("kind" in choice) return choice;
  return { ...planNewCluster(input, choice), survey: choice.survey };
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
function planKeep(input: RecoveryInput, side: SplitBrainSide): RecoveryStep {
  if (input.options.use !== undefined) return refuse({ kind: "use-on-serving-side" });
  return propose(input, { kind: "keep-side", ...side });
}

function planNewCluster(input: RecoveryInput, choice: CopyChoice): RecoveryStep {
  const { options, responses } = input;
  const { survey, chosen, directory, otherSide } = choice;
  const firstReading = responses.witness;
  if (firstReading === undefined) return ask({ about: "witness", survey, directory });
  if (responses.laterWitness === undefined && isFullyRead(firstReading) && mayBeAlive(firstReading, survey))
    return ask({ about: "laterWitness", survey, directory, before: firstReading });
  const witnessReading = responses.laterWitness ?? firstReading;
  const newNoteRefusal = refuseAfterNewNote(firstReading, witnessReading, survey);
  const isClone = mayBeClone(directory.record.addresses);
  if (newNoteRefusal !== undefined && !isClone) return newNoteRefusal;

  const cleanStopNotes = findCleanStopNotes(witnessReading, chosen, survey.members);
  const unreadableSources = survey.gaps.filter(
    ({ memberId }) => !cleanStopNotes.some(({ member }) => member === memberId),
  );
  const plan: NewClusterPlan = {
    kind: "new-cluster",
    ...choice,
    revision: firstRevision(input, choice),
    losses: reportLosses(chosen, { ...survey, gaps: unreadableSources }, otherSide !== undefined),
    witness: witnessReading,
    finding: evaluateWitness(witnessReading, chosen, survey.members),
    clone: isClone ? { isOriginalAlive: newNoteRefusal !== undefined } : undefined,
  };
  const isCopyExplicit = options.use !== undefined || options.keep === true;
  if (!isFullyRead(witnessReading) && !isCopyExplicit && !isClone)
    return { ...refuse({ kind: "unreadable-witness", chosen: chosen.name }), plan };
  return propose(input, plan);
}

function firstRevision({ options, revisionAfter }: RecoveryInput, { survey, otherSide }: CopyChoice): number {
  // A member may have joined a recovered cluster without having received the recovery's log entry, which
  // makes the revision jump. Clients have seen the revision after that jump, so `nextRevision` counts too.
  const knownRevisions = survey.copies.flatMap(({ revision, lineage }) => [
    revision,
    lineage.ancestors[0]?.nextRevision ?? 0,
  ]);
  const highestKnownRevision = maxOf([otherSide?.nextRevision ?? 0, ...knownRevisions]);
  const clockRevision = revisionAfter(highestKnownRevision);
  if (options.bumpRevision === undefined) return clockRevision;
  const mayHaveFailedOver = otherSide !== undefined || survey.members.some(isStandby);
  return Math.max(highestKnownRevision + options.bumpRevision, mayHaveFailedOver ? clockRevision : 0);
}

function propose(input: RecoveryInput, plan: RecoveryPlan): RecoveryStep {
  if (input.options.dryRun === true) return { kind: "end-dry-run", plan };
  // If the command has waited for a voter's next progress note in the witness store, that may have taken as
  // long as a prompt. So the plan is then checked again, even with `--yes`.
  const canExecuteAtOnce = input.options.yes === true && input.responses.laterWitness === undefined;
  return canExecuteAtOnce ? executeStep(input, plan) : { kind: "confirm", plan };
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
  input: RecoveryInput,
  plan: RecoveryPlan,
  splitBrainSide: SplitBrainSide | undefined,
): RecoveryStep | undefined {
  const changedDirectory = input.directories.find(
    (current) =>
      current.hasUnfinishedRecovery ||
      (current.path === plan.directory.path && hasDirectoryChanged(plan.directory, current)),
  );
  if (changedDirectory !== undefined)
    return refuse({ kind: "directory-changed", path: changedDirectory.path });
  if (plan.kind === "keep-side") return undefined;

  const choice = chooseCopy(input, splitBrainSide);
  if ("kind" in choice) return choice;
  const { survey, chosen, directory } = plan;
  if (choice.chosen.name !== chosen.name || compareLogEnds(choice.chosen.last, chosen.last) !== 0)
    return refuse({ kind: "fuller-copy" });
  if (plan.clone !== undefined) return undefined;

  const { witness: witnessReading } = input.responses;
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
