import { lineageOf, lossOf, type FoundData } from "@quorate/lifecycle";
import { appliedOf, endOf, lastOf, type Data } from "./data";
import type { Place } from "./node";
import { check } from "./violation";

/** How much `quorate recover` sees of a copy: a folder with all revisions, a compacted folder, or the status of a running member. */
const SIGHTS = ["whole", "compacted", "running"] as const;
type Sight = (typeof SIGHTS)[number];
const KEPT_REVISIONS = 2;

/** Whichever of these copies an operator chooses, `quorate recover` tells the truth about what each other one has beyond it. */
export function checkLosses(holders: readonly Place[]): void {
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
  [other, found]: [Place, FoundData],
  [chosen, chosenFound]: [Place, FoundData],
  sight: Sight,
): void {
  const [data, chosenData] = [other.disk.data!, chosen.disk.data!];
  const origin = data.origin!;
  // After a disk has gone back in time, only the changes themselves tell two copies apart.
  if (!origin.isSound && (sight !== "whole" || origin !== chosenData.origin)) return;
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

export function foundIn({ name, disk }: Place, sight: Sight): FoundData {
  const data = disk.data!;
  const { record } = disk;
  const committed = { index: data.commit, revision: appliedOf(data).revision };
  const found = {
    name,
    memberId: data.memberId,
    where: "",
    lineage: lineageOf(record, data.clusterId),
    last: endOf(data),
    committed,
  };
  if (sight === "running")
    return { ...found, revision: committed.revision, unappliedEntries: data.log.length - data.commit };
  const { revision } = lastOf(data);
  const hashes = putsOf(data)
    .slice(sight === "compacted" ? -KEPT_REVISIONS : 0)
    .map(({ write }) => write.toString(2).length);
  const retiredAs = record.retirement?.clusterId === data.clusterId ? record.retirement.cause : undefined;
  const changes = { fromRevision: revision + 1 - hashes.length, hashes };
  return { ...found, revision, changes, retiredAs, hasOwnWrites: retiredAs === "diverged" };
}

function putsOf({ log }: Data): { readonly revision: number; readonly write: bigint }[] {
  return log.flatMap(({ revision, writes }, at) => {
    const write = writes ^ (log[at - 1]?.writes ?? writes);
    return write === 0n ? [] : [{ revision, write }];
  });
}
