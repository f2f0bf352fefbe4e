import {
  computeLoss,
  reportLosses,
  type SurveyedCopy,
  type NewClusterPlan,
  type Survey,
} from "@quorate/lifecycle";
import { describeCopy, listPuts, COPY_VISIBILITIES, type CopyVisibility } from "./copies";
import { includesWrites, lastEntry, type DataCopy, type Origin } from "./data";
import type { Machine } from "./machine";
import { localCopies, surveyFrom } from "./survey";
import { check } from "./violation";

/**
 * Checks that, whichever of these copies an operator chooses, `quorate recover` correctly reports what each
 * other copy has beyond it.
 */
export function checkLosses(dataCopies: readonly DataCopy[]): void {
  for (const visibility of COPY_VISIBILITIES) {
    const copies = dataCopies.map((dataCopy) => describeCopy(dataCopy, visibility));
    dataCopies.forEach((chosen, index) =>
      dataCopies.forEach((other, otherIndex) => {
        if (other !== chosen) checkLoss([other, copies[otherIndex]!], [chosen, copies[index]!], visibility);
      }),
    );
  }
}

function checkLoss(
  [other, otherDescription]: [DataCopy, SurveyedCopy],
  [chosen, chosenDescription]: [DataCopy, SurveyedCopy],
  visibility: CopyVisibility,
): void {
  const data = other.disk.data!;
  const chosenData = chosen.disk.data!;
  const origin = data.origin!;
  // After a disk has gone back in time, only the changes themselves tell two copies apart.
  const seesChanges = visibility === "whole" && other.kind !== "backup" && chosen.kind !== "backup";
  if (!origin.hasRaftGuarantees && (!seesChanges || origin !== chosenData.origin)) return;
  const loss = computeLoss(otherDescription, chosenDescription);
  const lacking = listPuts(data).filter(({ write }) => (write & lastEntry(chosenData).writes) === 0n);
  const lost = lacking.find(({ write }) => (write & origin.acknowledged) !== 0n)?.revision;
  const describeReport = (): string =>
    `recover from ${chosen.name} says ${JSON.stringify(loss)} of ${other.name} (${visibility})`;
  if (lost !== undefined) {
    const isNamed = loss !== undefined && (loss.kind !== "unacknowledged" || !origin.hasRaftGuarantees);
    const from = loss !== undefined && "fromRevision" in loss ? (loss.fromRevision ?? 0) : 0;
    check(isNamed && from <= lost, () => `${describeReport()}, and loses the acknowledged revision ${lost}`);
  }
  if (loss?.kind === "unacknowledged" || (loss?.kind === "acknowledged" && loss.isFromRevisionExact)) {
    const first = lacking[0]?.revision ?? lastEntry(data).revision + 1;
    const isTrue = loss.kind === "acknowledged" ? loss.fromRevision === first : loss.fromRevision >= first;
    check(isTrue, () => `${describeReport()}, but it lacks the revisions from ${first} on`);
  }
}

/**
 * Checks the choice of `quorate recover` among all that it has found, and what it reports about that choice.
 */
export function checkChoice(
  chosen: SurveyedCopy,
  survey: Survey,
  holders: ReadonlyMap<SurveyedCopy, DataCopy>,
  isDefault: boolean,
): void {
  const data = holders.get(chosen)!.disk.data!;
  const report = reportLosses(chosen, survey);
  const isCancelled = ({ lineage }: SurveyedCopy): boolean =>
    chosen.lineage.outlived?.some(({ clusterId }) => clusterId === lineage.clusterId) === true;
  for (const [description, { name, kind, disk }] of holders) {
    const origin = disk.data!.origin!;
    const isSuccessor = origin.replaces[0] === data.origin && !isCancelled(description);
    check(!isDefault || !isSuccessor, () => `recover prefers ${chosen.name} to its successor in ${name}`);
    const lacking = lastEntry(disk.data!).writes & origin.acknowledged & ~lastEntry(data).writes;
    if (lacking === 0n) continue;
    const loses = (): string => `recover from ${chosen.name} loses a write that ${name} has`;
    check(!isDefault || !origin.hasRaftGuarantees || origin !== data.origin, loses);
    // After a disk has gone back in time, a doubt may be all that can be known.
    const isDoubted =
      !origin.hasRaftGuarantees && [...report.unqueriedMembers, ...report.uncomparedCopies].includes(name);
    const isReported = report.lost.some(
      ({ copy, loss }) =>
        copy === description && (loss.kind !== "unacknowledged" || !origin.hasRaftGuarantees),
    );
    const isEarlier =
      holders.get(chosen)!.kind === "backup" ? hasReplaced(data.origin!, origin) : !isSuccessor;
    const wasGivenUp = kind === "quarantined" && origin !== data.origin && isEarlier;
    check(wasGivenUp || isReported || isDoubted, () => `${loses()}, and doesn't say so`);
  }
}

/**
 * If the chosen copy lacks an acknowledged write, what the plan says about the witness must not reassure the
 * operator.
 */
export function checkWitnessFinding({ chosen, finding }: NewClusterPlan, { disk, kind }: DataCopy): void {
  const origin = disk.data!.origin!;
  if (
    kind !== undefined ||
    !origin.hasRaftGuarantees ||
    includesWrites(lastEntry(disk.data!).writes, origin.acknowledged)
  )
    return;
  if (finding === undefined) return;
  const isReassuring =
    "areOthersMajority" in finding ? !finding.areOthersMajority : finding.kind === "stopped-without-writes";
  check(
    !isReassuring,
    () => `recover from ${chosen.name} loses writes, and says that the witness is ${finding.kind}`,
  );
}

/**
 * Checks a recovery intent whose source the command has chosen, against what is true at that moment. No
 * leader may serve that the command can see, and no copy within its reach may have a write that the chosen
 * one lacks.
 */
export function checkRecoveryIntent(
  machine: Machine,
  plan: NewClusterPlan,
  chosen: DataCopy,
  startedAt: number,
): void {
  const { world } = machine;
  const { origin, log } = chosen.disk.data ?? {};
  // After a disk has gone back in time, nothing tells which copy has more.
  if (origin?.hasRaftGuarantees !== true || log?.length === 0) return;
  const { survey, dataCopies: holders } = surveyFrom(machine, localCopies(machine));
  const describeRecovery = (): string => `${machine.name} is recovered from ${plan.chosen.name}`;
  check(
    survey.memberWithLeader === undefined,
    () => `${describeRecovery()}, although ${survey.memberWithLeader} has a leader`,
  );
  for (const { name, disk } of holders.values()) {
    if (disk.data!.origin !== origin) continue;
    const lacking = lastEntry(disk.data!).writes & origin.acknowledged & ~lastEntry(chosen.disk.data!).writes;
    check(lacking === 0n, () => `${describeRecovery()}, although ${name} has more`);
  }
  const notes = (plan.survey.witnessObjects ?? []).flatMap((witnessKey) =>
    world.witnessStore.notesOf(witnessKey),
  );
  // A voter writes notes until it notices that its leader is gone. That is harmless if the command has since
  // found it without a leader.
  const isExplained = ({ member, writtenAt }: (typeof notes)[number]): boolean =>
    plan.survey.running.includes(member) &&
    plan.witness.notes.some((planned) => planned.member === member && planned.writtenAt === writtenAt);
  const isSeen = (note: (typeof notes)[number]): boolean => note.writtenAt > startedAt && !isExplained(note);
  const mayRead = world.witnessStore.faults.get(machine) !== "down";
  check(
    !mayRead || !notes.some(isSeen),
    () => `${describeRecovery()}, although a voter has written to the witness meanwhile`,
  );
}

export function hasReplaced({ replaces, forcedFrom }: Origin, earlier: Origin): boolean {
  return replaces.includes(earlier) || (forcedFrom !== undefined && hasReplaced(forcedFrom, earlier));
}
