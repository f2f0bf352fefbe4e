/** Finds evidence that a planned restore would give another state than the one that was asked for. */
import { maxOf } from "@quorate/base";
import { clockJumps } from "./backup-order";
import { linksOf, type RestorePoint } from "./chain";
import { historiesOf, type History } from "./histories";
import { partsOfId, secondOfName, type BackupRecord, type Manifest } from "./manifest";
import type { TargetContents } from "./removal-plan";

/** All that a listing of the target has shown. */
export interface TargetEvidence extends TargetContents<Manifest> {
  readonly problems: readonly (TargetContents<Manifest>["problems"][number] & {
    readonly error: Error;
    /** The manifest of a backup with another key. */
    readonly unverified?: BackupRecord | undefined;
  })[];
  /** The ids of data without a manifest. */
  readonly unfinished?: readonly string[];
  /** The names of directories without their pieces. Like an id, each begins with the time of the first one. */
  readonly emptyFolders?: readonly string[] | undefined;
}

/** The last backup that an agent or a member knows of. */
export interface RememberedBackup {
  /** The name of the agent that has made it. */
  readonly agent: string;
  /** The name under which it is stored, if that is known. */
  readonly cluster?: string | undefined;
  readonly revision: number;
  readonly history?: string | undefined;
  /** Only the running agent tells this, so no later backup is complete. */
  readonly createdAt?: number | undefined;
}

export interface Doubt {
  /** A sentence without its period. */
  readonly why: string;
  /** The highest revision that the missing state can have; `Infinity` if that is unknown. */
  readonly reach: number;
  /** The evidence may be a backup that is being written. */
  readonly mayPass?: boolean;
}

/** A restore to a time may give the state of so many milliseconds before: agents look once a second, and answers take time. */
export const TIME_PRECISION_MS = 2000;

/**
 * Looks for a state after `point`, which is the newest one that `head` can restore.
 *
 * @param isChosen A person or the running cluster has named the history, so the backups of others don't count.
 */
export function doubtOfNewest(
  evidence: TargetEvidence,
  { head, point, isChosen }: { head: History<Manifest>; point: RestorePoint; isChosen: boolean },
  remembered: readonly RememberedBackup[],
): Doubt | undefined {
  const { histories, problems, unfinished = [] } = evidence;
  const listed = histories.flatMap(({ made }) => made);
  const ids = new Set(listed.map(({ id }) => id));
  const highest = maxOf(listed.map(({ revision }) => revision));
  // Without its manifest a backup may be of any history. A clock may have been set back, so its revision counts too.
  const second = Math.floor(point.createdAt / 1000) * 1000;
  const mayBeLater = (id: string): boolean => {
    const { time, revision } = partsOfId(id)!;
    return time > second || (time === second && revision >= point.revision) || revision > highest;
  };
  const isLater = ({ revision, appliedIndex }: BackupRecord): boolean =>
    revision > point.revision || (revision === point.revision && appliedIndex > point.index);
  const isOwn = ({ clusterId, lineage }: BackupRecord): boolean =>
    clusterId === head.lineage.clusterId && (lineage?.mark ?? head.lineage.mark) === head.lineage.mark;
  const unread = problems.filter(({ id, unverified }) => {
    if (ids.has(id)) return false;
    if (unverified === undefined) return mayBeLater(id);
    if (!isOwn(unverified)) return !isChosen && mayBeLater(id);
    const { rollbacks } = unverified.branch ?? head.branch;
    return rollbacks === head.branch.rollbacks ? isLater(unverified) : rollbacks > head.branch.rollbacks;
  });
  const links = linksOf(head.backups);
  const cutOff = head.backups.filter((backup) => isLater(backup) && !links.has(backup.id));
  const knowsLast = remembered.some(({ createdAt }) => createdAt !== undefined);
  const incomplete = knowsLast ? [] : unfinished.filter(mayBeLater);
  const lacking = lackingIn(evidence, remembered, isChosen ? head : undefined);
  const later = [...unread, ...cutOff].map(({ id }) => id).concat(incomplete);
  const reach = maxOf([lacking?.reach ?? 0, ...later.map((id) => partsOfId(id)!.revision)]);
  if (unread.length > 0)
    return { reach, why: `A later state needs backup ${unread.at(-1)!.id}, which can't be read` };
  if (cutOff.length > 0) {
    const { revision } = cutOff.at(-1)!;
    return {
      reach,
      why: `The backups reach revision ${revision}, but one that they need is missing or unfinished`,
    };
  }
  if (lacking !== undefined) return { ...lacking, reach };
  const stranger = isChosen ? undefined : strangerOfOtherKey(evidence, head);
  if (stranger !== undefined) {
    const why = `Backup ${stranger.id} has another key, and is of an unrelated cluster of this name. The newest cluster may have begun on an emptied disk`;
    return { reach: Math.max(reach, stranger.revision), why };
  }
  const emptied = knowsLast
    ? undefined
    : evidence.emptyFolders?.find((name) => secondOfName(name) > point.createdAt);
  if (emptied !== undefined)
    return {
      reach: Infinity,
      why: `The later pieces in ${emptied} are lost, or were never finished`,
      mayPass: true,
    };
  if (incomplete.length === 0) return undefined;
  const why = `The later backup ${incomplete.at(-1)!} has no manifest: that is lost, or the backup is unfinished`;
  return { reach, why, mayPass: true };
}

/** A machine that is set up anew after the loss of its disk may have got a new key too. */
function strangerOfOtherKey(
  { histories, problems }: TargetEvidence,
  head: History<Manifest>,
): BackupRecord | undefined {
  const unverified = problems.flatMap((problem) => problem.unverified ?? []);
  if (unverified.length === 0) return undefined;
  const all = historiesOf([...histories.flatMap(({ made }) => made), ...unverified]);
  const own = all.find(({ made }) => made.includes(head.made[0]!))!;
  return unrelatedTo(own, all).at(-1)?.made.at(-1);
}

/**
 * Finds a backup that was made, but isn't in this target. Each machine may have a directory of the same path, or a share isn't mounted.
 *
 * @param only The backups of other histories don't count.
 */
export function lackingIn(
  { histories, problems }: TargetEvidence,
  remembered: readonly RememberedBackup[],
  only?: History<Manifest>,
): Doubt | undefined {
  const others = problems.map(({ id }) => partsOfId(id)!);
  const lacked = remembered.find(({ revision, history, createdAt = 0 }) => {
    if (only !== undefined && (history ?? (only.isReplaced ? "" : only.id)) !== only.id) return false;
    const made = histories.filter(({ id }) => id === (history ?? id)).flatMap((one) => one.made);
    // An unreadable backup from before the last one of that history is of another history.
    const since = Math.max(createdAt, history === undefined ? 0 : (made.at(-1)?.createdAt ?? 0));
    return (
      !made.some(
        (one) => one.revision > revision || (one.revision === revision && one.createdAt >= createdAt),
      ) && !others.some((one) => one.revision >= revision && one.time > since - 1000)
    );
  });
  if (lacked === undefined) return undefined;
  const { agent, revision } = lacked;
  const why = `The agent ${agent} has backed up revision ${revision}, but this target lacks that backup. Look on the machine of that agent, or mount the share`;
  // The agent may have gone on since a member last heard of it.
  return { why, reach: lacked.createdAt === undefined ? Infinity : revision };
}

/** Says why `point` may not be the state at `time`. @param backups Of one history, oldest first. */
export function doubtOfTime(
  backups: readonly Manifest[],
  point: RestorePoint,
  time: number,
): string | undefined {
  const wanted = timeText(time);
  const jump = clockJumps(backups).find(
    ({ before, after }) => after.createdAt <= time && time <= before.createdAt,
  );
  if (jump !== undefined)
    return `A clock was set back between the backups ${jump.before.id} and ${jump.after.id}, so ${wanted} may mean two states`;
  const { revision, next, isLeaderless } = point;
  if (next === undefined)
    return `No backup covers ${wanted}: the backups know nothing after ${timeText(point.time)}`;
  if (next.revision === revision || (time - point.time <= TIME_PRECISION_MS && isLeaderless !== true))
    return undefined;
  return `The backups have a gap at ${wanted}: the revision rose from ${revision} to ${next.revision} between ${timeText(point.time)} and ${timeText(next.time)}`;
}

/** The histories that neither came before this one nor after it. One of them is the real cluster if this one began on an emptied disk. */
export function unrelatedTo<H extends History<BackupRecord>>(chosen: H, histories: readonly H[]): H[] {
  return histories.filter(
    (other) => other !== chosen && !chosen.predecessors.has(other) && !other.predecessors.has(chosen),
  );
}

function timeText(time: number): string {
  return new Date(time).toISOString();
}
