import { lossOf, reportLosses, type FoundData, type Survey } from "@quorate/lifecycle";
import { judgeWitness } from "../../../services/quorate/src/admin/recover/witness-finding";
import { findingText } from "../../../services/quorate/src/admin/recover/witness-lines";
import { foundIn, putsOf, SIGHTS, type Sight } from "./copies";
import { includes, lastOf, type Holder, type Origin } from "./data";
import { check } from "./violation";
import type { WitnessObjects } from "./witness-objects";

/** Whichever of these copies an operator chooses, `quorate recover` tells the truth about what each other one has beyond it. */
export function checkLosses(holders: readonly Holder[]): void {
  for (const sight of SIGHTS) {
    const copies = holders.map((holder) => foundIn(holder, sight));
    holders.forEach((chosen, at) =>
      holders.forEach((other, otherAt) => {
        if (other !== chosen) checkLoss([other, copies[otherAt]!], [chosen, copies[at]!], sight);
      }),
    );
  }
}

function checkLoss(
  [other, found]: [Holder, FoundData],
  [chosen, chosenFound]: [Holder, FoundData],
  sight: Sight,
): void {
  const [data, chosenData] = [other.disk.data!, chosen.disk.data!];
  const origin = data.origin!;
  // After a disk has gone back in time, only the changes themselves tell two copies apart.
  const seesChanges = sight === "whole" && other.kind !== "backup" && chosen.kind !== "backup";
  if (!origin.isSound && (!seesChanges || origin !== chosenData.origin)) return;
  const loss = lossOf(found, chosenFound);
  const lacking = putsOf(data).filter(({ write }) => (write & lastOf(chosenData).writes) === 0n);
  const lost = lacking.find(({ write }) => (write & origin.acknowledged) !== 0n)?.revision;
  const told = (): string =>
    `recover from ${chosen.name} says ${JSON.stringify(loss)} of ${other.name} (${sight})`;
  if (lost !== undefined) {
    const isNamed = loss !== undefined && (loss.kind !== "unacknowledged" || !origin.isSound);
    const from = loss !== undefined && "fromRevision" in loss ? (loss.fromRevision ?? 0) : 0;
    check(isNamed && from <= lost, () => `${told()}, and loses the acknowledged revision ${lost}`);
  }
  if (loss?.kind === "unacknowledged" || (loss?.kind === "acknowledged" && loss.isExact)) {
    const first = lacking[0]?.revision ?? lastOf(data).revision + 1;
    const isTrue = loss.kind === "acknowledged" ? loss.fromRevision === first : loss.fromRevision >= first;
    check(isTrue, () => `${told()}, but it lacks the revisions from ${first} on`);
  }
}

/** Checks the choice of `quorate recover` among all that it has found, and what it reports about that choice. */
export function checkChoice(
  chosen: FoundData,
  survey: Survey,
  holders: ReadonlyMap<FoundData, Holder>,
  isDefault: boolean,
): void {
  const data = holders.get(chosen)!.disk.data!;
  const report = reportLosses(chosen, survey);
  const isCancelled = ({ lineage }: FoundData): boolean =>
    chosen.lineage.outlived?.some(({ clusterId }) => clusterId === lineage.clusterId) === true;
  // If the chosen cluster has outlived a failover that had replaced an earlier one, the three rank in a cycle.
  const inCycle = [...holders].flatMap(([found, { disk }]) =>
    isCancelled(found) ? disk.data!.origin!.replaces : [],
  );
  for (const [found, { name, kind, disk }] of holders) {
    const origin = disk.data!.origin!;
    const isSuccessor = origin.replaces[0] === data.origin && !isCancelled(found);
    check(
      !isDefault || !isSuccessor || inCycle.includes(origin),
      () => `recover prefers ${chosen.name} to its successor in ${name}`,
    );
    const lacking = lastOf(disk.data!).writes & origin.acknowledged & ~lastOf(data).writes;
    if (lacking === 0n) continue;
    const loses = (): string => `recover from ${chosen.name} loses a write that ${name} has`;
    check(!isDefault || !origin.isSound || origin !== data.origin, loses);
    // After a disk has gone back in time, a doubt may be all that can be known.
    const isDoubted = !origin.isSound && [...report.unseen, ...report.uncompared].includes(name);
    const isTold = report.lost.some(
      ({ copy, loss }) => copy === found && (loss.kind !== "unacknowledged" || !origin.isSound),
    );
    const isEarlier =
      holders.get(chosen)!.kind === "backup" ? hasGivenUp(data.origin!, origin) : !isSuccessor;
    const wasGivenUp = kind === "quarantined" && origin !== data.origin && isEarlier;
    check(wasGivenUp || isTold || isDoubted, () => `${loses()}, and doesn't say so`);
  }
}

/** If the chosen copy lacks an acknowledged write, the lines about the witness must not calm the operator. */
export function checkWitnessLines(
  chosen: FoundData,
  { disk, kind }: Holder,
  { witnessObjects = [], members }: Survey,
  objects: WitnessObjects,
): void {
  const origin = disk.data!.origin!;
  if (kind !== undefined || !origin.isSound || includes(lastOf(disk.data!).writes, origin.acknowledged))
    return;
  if (witnessObjects.length === 0) return;
  const finding = judgeWitness(
    {
      objects: witnessObjects.map((object) => objects.read(object)),
      notes: witnessObjects.flatMap((object) => objects.notesOf(object)),
    },
    chosen,
    members,
  )!;
  const text = findingText(finding, chosen);
  const isCalming =
    "areOthersMajority" in finding ? !finding.areOthersMajority : finding.kind === "stopped-without-writes";
  check(!isCalming, () => `recover from ${chosen.name} loses writes, and says: ${text}`);
}

export function hasGivenUp({ replaces, forcedFrom }: Origin, earlier: Origin): boolean {
  return replaces.includes(earlier) || (forcedFrom !== undefined && hasGivenUp(forcedFrom, earlier));
}
