/**
 * Decides what `quorate recover` does. The command only responds to the queries, prints, and carries out the
 * recovery intent. So the simulations run the same decisions as the command.
 *
 * A recovery of a cluster that is still alive causes a split brain, and one from a lagging copy loses writes.
 * So the planner refuses unless it has seen enough, or the operator has named a copy. The prompt may stay
 * open for minutes, so the planner checks everything again afterwards.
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
 * Returns the next step. If a decision needs missing information, the step is a query, and the host calls
 * again with the response.
 */
export function planRecovery(input: RecoveryInput): RecoveryStep {
  const { directories, options, confirmedPlan: confirmed } = input;
  const side = directories.map(findSplitBrainSide).find((candidate) => candidate !== undefined);
  if (confirmed !== undefined) return revalidatePlan(input, confirmed, side) ?? executeStep(input, confirmed);

  const unfinished = directories.find(({ hasUnfinishedRecovery }) => hasUnfinishedRecovery);
  if (unfinished !== undefined) return { kind: "finish", directory: unfinished };
  if (side !== undefined && options.keep !== true) return refuse({ kind: "split-brain" });
  if (side?.isFenced === false) return planKeep(input, side);
  const choice = chooseCopy(input, side);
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
  const witness = responses.laterWitness ?? firstReading;
  const noteRefusal = refuseAfterNewNote(firstReading, witness, survey);
  const isClone = mayBeClone(directory.record.addresses);
  if (noteRefusal !== undefined && !isClone) return noteRefusal;

  const cleanStopNotes = findCleanStopNotes(witness, chosen, survey.members);
  const gaps = survey.gaps.filter(
    ({ memberId }) => !cleanStopNotes.some(({ member }) => member === memberId),
  );
  const plan: NewClusterPlan = {
    kind: "new-cluster",
    ...choice,
    revision: firstRevision(input, choice),
    losses: reportLosses(chosen, { ...survey, gaps }, otherSide !== undefined),
    witness,
    finding: evaluateWitness(witness, chosen, survey.members),
    clone: isClone ? { isOriginalAlive: noteRefusal !== undefined } : undefined,
  };
  const isCopyExplicit = options.use !== undefined || options.keep === true;
  if (!isFullyRead(witness) && !isCopyExplicit && !isClone)
    return { ...refuse({ kind: "unreadable-witness", chosen: chosen.name }), plan };
  return propose(input, plan);
}

function firstRevision({ options, revisionAfter }: RecoveryInput, { survey, otherSide }: CopyChoice): number {
  // A copy may lack the entry of its last recovery, whose revisions clients have seen.
  const knownRevisions = survey.copies.flatMap(({ revision, lineage }) => [
    revision,
    lineage.ancestors[0]?.nextRevision ?? 0,
  ]);
  const newest = maxOf([otherSide?.nextRevision ?? 0, ...knownRevisions]);
  const clockRevision = revisionAfter(newest);
  if (options.bumpRevision === undefined) return clockRevision;
  const mayHaveFailedOver = otherSide !== undefined || survey.members.some(isStandby);
  return Math.max(newest + options.bumpRevision, mayHaveFailedOver ? clockRevision : 0);
}

function propose(input: RecoveryInput, plan: RecoveryPlan): RecoveryStep {
  if (input.options.dryRun === true) return { kind: "end-dry-run", plan };
  // Waiting for a witness note can take as long as a prompt, so the plan must be checked again after that
  // too.
  const isCurrent = input.options.yes === true && input.responses.laterWitness === undefined;
  return isCurrent ? executeStep(input, plan) : { kind: "confirm", plan };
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
  side: SplitBrainSide | undefined,
): RecoveryStep | undefined {
  const changed = input.directories.find(
    (current) =>
      current.hasUnfinishedRecovery ||
      (current.path === plan.directory.path && hasChanged(plan.directory, current)),
  );
  if (changed !== undefined) return refuse({ kind: "directory-changed", path: changed.path });
  if (plan.kind === "keep-side") return undefined;

  const choice = chooseCopy(input, side);
  if ("kind" in choice) return choice;
  const { survey, chosen, directory } = plan;
  if (choice.chosen.name !== chosen.name || compareLogEnds(choice.chosen.last, chosen.last) !== 0)
    return refuse({ kind: "fuller-copy" });
  if (plan.clone !== undefined) return undefined;

  const { witness } = input.responses;
  if (witness === undefined) return ask({ about: "witness", survey, directory });
  const finding = evaluateWitness(witness, chosen, survey.members);
  const isNewLoss = provesLoss(finding) && !isSameLoss(finding, plan.finding);
  return (
    refuseAfterNewNote(plan.witness, witness, survey) ??
    (isNewLoss ? refuse({ kind: "witness-claimed" }) : undefined)
  );
}

/** Whether the directory has gone to another cluster, or into or out of a split brain. */
function hasChanged(before: RecoveryDirectory, current: RecoveryDirectory): boolean {
  const sideBefore = findSplitBrainSide(before);
  const sideNow = findSplitBrainSide(current);
  return (
    before.ids?.clusterId !== current.ids?.clusterId ||
    sideBefore?.isFenced !== sideNow?.isFenced ||
    sideBefore?.otherSide.clusterId !== sideNow?.otherSide.clusterId
  );
}

/**
 * Compares two findings by their JSON, which works because they have only strings and numbers, in a fixed
 * order.
 */
function isSameLoss(one: WitnessFinding | undefined, other: WitnessFinding | undefined): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

function refuseAfterNewNote(
  before: WitnessReading,
  after: WitnessReading,
  { members }: Survey,
): RecoveryStep | undefined {
  const note = findNewNote(before, after);
  if (note === undefined) return undefined;
  const member = members.find(({ id }) => id === note.member)?.name ?? hexId(note.member);
  return refuse({ kind: "witness-note", member, isAlive: !note.isStopped && isFullyRead(before) });
}
