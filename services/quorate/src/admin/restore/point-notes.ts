import {
  chainTo,
  clockJumps,
  linksOf,
  NoSuchBackupError,
  partsOfId,
  type BackupRepository,
  type Manifest,
  type RestorePlan,
  type RestoreTarget,
} from "@quorate/backup";
import { pushAll } from "@quorate/base";

/** Only the newest jumps are listed. They are enough to see the problem. */
const JUMPS_TOLD_MAX = 3;

/** Returns notes for the operator if the restored state may differ from the requested one. One line each. */
export function notesOn(
  {
    histories,
    problems,
    unfinished,
  }: Pick<Awaited<ReturnType<BackupRepository["list"]>>, "histories" | "problems" | "unfinished">,
  target: RestoreTarget,
  { point, history }: RestorePlan,
  isUndo = false,
): string[] {
  const { chain, revision, time, next } = point;
  const notes: string[] = [];
  const own = history.made;
  if (target === "newest" || ("time" in target && next === undefined)) {
    // A successor whose first full backup is not complete yet gives the state that it has inherited.
    const heirs = histories.filter(({ source }) => target === "newest" && source?.history === history);
    pushAll(notes, cutOffNotes([...own, ...heirs.flatMap(({ made }) => made)], revision));
  }
  const lost = [...unfinished, ...problems.flatMap(({ id, manifest }) => (manifest ? [] : id))].findLast(
    (id) => {
      const parts = partsOfId(id)!;
      return (
        parts.time > point.createdAt || (parts.time > point.createdAt - 1000 && parts.revision > revision)
      );
    },
  );
  if (target === "newest" && lost !== undefined)
    notes.push(
      `Warning: the later backup ${lost} is incomplete or can't be used, so this may not be the cluster's last state.`,
    );
  if (target === "newest" || !("time" in target)) return notes;
  pushAll(notes, jumpNotes(own));
  const withRevision = isUndo ? "give its number to --as-of" : "restore again with --to-revision";
  const wanted = timeText(target.time);
  if (next === undefined)
    notes.push(
      `No backup covers ${wanted}. The last known revision is ${revision} at ${timeText(time)}. Later writes are not restored.`,
    );
  else if (
    next.revision > revision &&
    (isUndo || chain[0]!.stream !== undefined) &&
    !isRestorable(own, revision + 1)
  )
    notes.push(
      `The backups have a gap at ${wanted}, so this is the state of ${timeText(time)}. The next known state is revision ${next.revision}, of ${timeText(next.time)}.`,
    );
  else if (next.revision > revision)
    notes.push(
      `Revision ${revision} is the last one that was certainly written by ${wanted}. Revisions ${revision + 1} to ${next.revision} were written between ` +
        `${timeText(time)} and ${timeText(next.time)}. To include one of them, ${withRevision}.`,
    );
  const last = chain.at(-1)!;
  const later = own.find((backup) => backup.parent?.id === last.id && backup.revision === revision);
  if (later !== undefined && last.createdAt !== target.time)
    notes.push(
      `Something other than keys, such as a user or a lease, changed between ${timeText(last.createdAt)} and ${timeText(later.createdAt)}. ` +
        `To include that, restore again with --backup ${later.id}.`,
    );
  return notes;
}

/** The newest state that can be restored may be older than the newest backup. */
function cutOffNotes(manifests: readonly Manifest[], revision: number): string[] {
  const links = linksOf(manifests);
  const last = manifests.findLast((backup) => backup.revision > revision && !links.has(backup.id));
  if (last === undefined) return [];
  return [
    `Warning: the writes after revision ${revision} are left out. There are backups up to revision ${last.revision} of ${timeText(last.createdAt)}, but one that they need is missing or unfinished.`,
  ];
}

function isRestorable(manifests: readonly Manifest[], revision: number): boolean {
  try {
    return chainTo(manifests, { revision }).revision === revision;
  } catch (error) {
    if (error instanceof NoSuchBackupError) return false;
    throw error;
  }
}

/** Returns a note for each jump of an agent's clock. @param manifests In the order in which they were made. */
export function jumpNotes(manifests: readonly Manifest[]): string[] {
  return clockJumps(manifests)
    .slice(-JUMPS_TOLD_MAX)
    .map(
      ({ before, after }) =>
        `The clock of a backup agent jumped: ${after.id} was made after ${before.id}, but is dated earlier. Times near them may be wrong. Revisions are right.`,
    );
}

export function timeText(time: number): string {
  return new Date(time).toISOString();
}

/** For tables, which need no milliseconds. */
export function secondText(time: number): string {
  return timeText(time).replace(/\.\d+/, "");
}
