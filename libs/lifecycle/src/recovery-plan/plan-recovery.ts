/**
 * Decides what `quorate recover` does. The command only answers the questions, prints, and carries out the order. So the simulations run the
 * same decisions as the command.
 *
 * A recovery of a cluster that still lives causes a split brain, and one from a copy that lags loses writes. So the planner refuses unless
 * it has seen enough, or the operator has named a copy. The prompt may stay open for minutes, so it looks at everything again afterwards.
 */
import { hexId, maxOf } from "@quorate/base";
import { compareLogEnds } from "@quorate/lineage";
import { isStandby } from "@quorate/quorum";
import { lineageOf, mayBeClone, retirementIn, splitBrainIn } from "../record";
import { reportLosses, type Survey } from "../recovery";
import { chooseCopy } from "./choose-copy";
import type { RecoveryFacts } from "./facts";
import type { Choice, NewClusterPlan, Plan, RecoveryDirectory, SplitBrainSide } from "./plans";
import { ask, refuse, type RecoveryStep } from "./steps";
import { harmlessStops, judgeWitness, provesLoss, type WitnessFinding } from "./witness-finding";
import { isFullyRead, mayBeAlive, newNote, type WitnessReading } from "./witness-reading";

/** Returns the next step. If a decision needs a fact that is missing, the step is a question, and the host calls again with the response. */
export function planRecovery(facts: RecoveryFacts): RecoveryStep {
  const { directories, options, confirmed } = facts;
  const side = directories.map(sideIn).find((one) => one !== undefined);
  if (confirmed !== undefined) return checkAgain(facts, confirmed, side) ?? order(facts, confirmed);

  const unfinished = directories.find(({ hasUnfinishedRecovery }) => hasUnfinishedRecovery);
  if (unfinished !== undefined) return { kind: "finish", directory: unfinished };
  if (side !== undefined && options.keep !== true) return refuse({ kind: "split-brain" });
  if (side?.isFenced === false) return planKeep(facts, side);
  const choice = chooseCopy(facts, side);
  if ("kind" in choice) return choice;
  return { ...planNewCluster(facts, choice), survey: choice.survey };
}

function sideIn(directory: RecoveryDirectory): SplitBrainSide | undefined {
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

/** `--keep` at the side of a split brain that serves. It needs no new cluster. */
function planKeep(facts: RecoveryFacts, side: SplitBrainSide): RecoveryStep {
  if (facts.options.use !== undefined) return refuse({ kind: "use-on-serving-side" });
  return propose(facts, { kind: "keep-side", ...side });
}

function planNewCluster(facts: RecoveryFacts, choice: Choice): RecoveryStep {
  const { options, answers } = facts;
  const { survey, chosen, directory, otherSide } = choice;
  const before = answers.witness;
  if (before === undefined) return ask({ about: "witness", survey, directory });
  if (answers.laterWitness === undefined && isFullyRead(before) && mayBeAlive(before, survey))
    return ask({ about: "laterWitness", survey, directory, before });
  const witness = answers.laterWitness ?? before;
  const noteRefusal = refuseAfterNewNote(before, witness, survey);
  const isClone = mayBeClone(directory.record.addresses);
  if (noteRefusal !== undefined && !isClone) return noteRefusal;

  const stops = harmlessStops(witness, chosen, survey.members);
  const gaps = survey.gaps.filter(({ memberId }) => !stops.some(({ member }) => member === memberId));
  const plan: NewClusterPlan = {
    kind: "new-cluster",
    ...choice,
    revision: firstRevision(facts, choice),
    losses: reportLosses(chosen, { ...survey, gaps }, otherSide !== undefined),
    witness,
    finding: judgeWitness(witness, chosen, survey.members),
    clone: isClone ? { isOriginalAlive: noteRefusal !== undefined } : undefined,
  };
  const isNamed = options.use !== undefined || options.keep === true;
  if (!isFullyRead(witness) && !isNamed && !isClone)
    return { ...refuse({ kind: "unreadable-witness", chosen: chosen.name }), plan };
  return propose(facts, plan);
}

function firstRevision({ options, revisionAfter }: RecoveryFacts, { survey, otherSide }: Choice): number {
  // A copy may lack the entry of its last recovery, whose revisions clients have seen.
  const known = survey.copies.flatMap(({ revision, lineage }) => [
    revision,
    lineage.ancestors[0]?.nextRevision ?? 0,
  ]);
  const newest = maxOf([otherSide?.nextRevision ?? 0, ...known]);
  const byClock = revisionAfter(newest);
  if (options.bumpRevision === undefined) return byClock;
  const mayHaveFailedOver = otherSide !== undefined || survey.members.some(isStandby);
  return Math.max(newest + options.bumpRevision, mayHaveFailedOver ? byClock : 0);
}

function propose(facts: RecoveryFacts, plan: Plan): RecoveryStep {
  if (facts.options.dryRun === true) return { kind: "end-dry-run", plan };
  // The watch of the witness takes as long as a prompt may, so it needs the second look too.
  const isCurrent = facts.options.yes === true && facts.answers.laterWitness === undefined;
  return isCurrent ? order(facts, plan) : { kind: "confirm", plan };
}

function order({ directories }: RecoveryFacts, plan: Plan): RecoveryStep {
  const { isSeparateNode, isRunning } = directories.find(({ path }) => path === plan.directory.path)!;
  if (plan.kind === "new-cluster" && !plan.isInPlace && isSeparateNode && isRunning)
    return { ...refuse({ kind: "restore-while-running", chosen: plan.chosen.name }), plan };
  return { kind: "order", plan };
}

/** Checks that a confirmed plan still holds. @returns `undefined` if it does. */
function checkAgain(
  facts: RecoveryFacts,
  plan: Plan,
  side: SplitBrainSide | undefined,
): RecoveryStep | undefined {
  const changed = facts.directories.find(
    (now) =>
      now.hasUnfinishedRecovery || (now.path === plan.directory.path && hasChanged(plan.directory, now)),
  );
  if (changed !== undefined) return refuse({ kind: "directory-changed", path: changed.path });
  if (plan.kind === "keep-side") return undefined;

  const choice = chooseCopy(facts, side);
  if ("kind" in choice) return choice;
  const { survey, chosen, directory } = plan;
  if (choice.chosen.name !== chosen.name || compareLogEnds(choice.chosen.last, chosen.last) !== 0)
    return refuse({ kind: "fuller-copy" });
  if (plan.clone !== undefined) return undefined;

  const { witness } = facts.answers;
  if (witness === undefined) return ask({ about: "witness", survey, directory });
  const finding = judgeWitness(witness, chosen, survey.members);
  const isNewLoss = provesLoss(finding) && !isSameLoss(finding, plan.finding);
  return (
    refuseAfterNewNote(plan.witness, witness, survey) ??
    (isNewLoss ? refuse({ kind: "witness-claimed" }) : undefined)
  );
}

/** Whether the directory has gone to another cluster, or into or out of a split brain. */
function hasChanged(before: RecoveryDirectory, now: RecoveryDirectory): boolean {
  const sideBefore = sideIn(before);
  const sideNow = sideIn(now);
  return (
    before.ids?.clusterId !== now.ids?.clusterId ||
    sideBefore?.isFenced !== sideNow?.isFenced ||
    sideBefore?.otherSide.clusterId !== sideNow?.otherSide.clusterId
  );
}

/** Findings have only texts and numbers, in a fixed order. */
function isSameLoss(one: WitnessFinding | undefined, other: WitnessFinding | undefined): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

function refuseAfterNewNote(
  before: WitnessReading,
  after: WitnessReading,
  { members }: Survey,
): RecoveryStep | undefined {
  const note = newNote(before, after);
  if (note === undefined) return undefined;
  const member = members.find(({ id }) => id === note.member)?.name ?? hexId(note.member);
  return refuse({ kind: "witness-note", member, isAlive: !note.isStopped && isFullyRead(before) });
}
