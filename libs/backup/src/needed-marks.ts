/**
 * Finds the backups whose marks a restore needs. A month of continuous backup has 2.6 million marks, but only those around the restore point
 * decide anything. Of any other backup, the few that `coarseMarks` keeps give the same plan.
 */
import { maxOf } from "@quorate/base";
import { linksOf, PIECE_NEAR_MS } from "./chain";
import { partsOfId, type Manifest } from "./manifest";
import { spoiledIn, type TargetContents } from "./removal-plan";
import type { RestorePlan, RestoreWish } from "./restore-plan";

/** An id tells only the second of its piece. */
const NEAR_MS = PIECE_NEAR_MS + 1000;

/**
 * @param plans What the judge has chosen or offered with the marks that are known so far. Ask again after each new verdict.
 * @returns A test for a manifest, which may have only coarse marks.
 */
export function needsMarks(
  { target, revisionAtTime }: RestoreWish,
  contents: TargetContents<Manifest>,
  plans: readonly RestorePlan[],
): (manifest: Manifest) => boolean {
  const { time, revision }: { time?: number; revision?: number } =
    target === "newest" ? {} : "backup" in target ? (partsOfId(target.backup) ?? {}) : target;
  const revisions = [
    ...[revision, revisionAtTime],
    ...plans.flatMap(({ point }) => [point.revision, point.next?.revision]),
    // A time just after a fork means the fork's revision.
    ...(time === undefined ? [] : contents.histories.map(({ source }) => source?.revision)),
  ].filter((one) => one !== undefined);
  const partial = partlyRestorableIn(contents);
  return ({ id, kind, sinceRevision, revision: last, createdAt, marks }) => {
    if (partial.has(id)) return true;
    const first = Math.min(marks[0]?.revision ?? last, kind === "full" ? last : sinceRevision);
    if (first < last && revisions.some((one) => first <= one && one <= last)) return true;
    const times = [createdAt, ...marks.map((mark) => mark.time)];
    return time !== undefined && times.some((one) => one <= time + NEAR_MS) && time - NEAR_MS <= maxOf(times);
  };
}

/** The ids of merged backups whose first pieces have lost their full backup. Coarse marks don't tell where the others begin. */
function partlyRestorableIn(contents: TargetContents<Manifest>): Set<string> {
  const spoiled = spoiledIn(contents);
  const links = contents.histories
    .flatMap(({ made }) => [made, made.filter(({ id }) => !spoiled.has(id))])
    .flatMap((backups) => [...linksOf(backups).values()]);
  return new Set(
    links.flatMap(({ backup, oldestBase }) =>
      oldestBase && oldestBase.appliedIndex > backup.stream!.sinceIndex ? backup.id : [],
    ),
  );
}
