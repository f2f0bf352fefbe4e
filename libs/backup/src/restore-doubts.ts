/** Finds evidence that a planned restore would give another state than the one that was asked for. */
import { maxOf } from "@quorate/base";
import { findClockJumps } from "./backup-order";
import { chainLinksById, type RestorePoint } from "./chain";
import { groupIntoHistories, type History } from "./histories";
import { parseBackupId, parseTimeOfName, type BackupRecord, type Manifest } from "./manifest";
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
  /**
   * The names of directories whose segments are missing. Each name begins with the time of its first segment,
   * like a backup id.
   */
  readonly emptyDirectories?: readonly string[] | undefined;
}

/** The last backup that an agent or a member knows of. */
export interface RememberedBackup {
  /** The name of the agent that has made it. */
  readonly agent: string;
  /** The name under which it is stored, if that is known. */
  readonly cluster?: string | undefined;
  readonly revision: number;
  readonly history?: string | undefined;
  /**
   * When the backup was made. Only the running agent reports this, so if it is set, no later backup is
   * complete.
   */
  readonly createdAt?: number | undefined;
}

/** Evidence that a later state exists than the one that can be restored. */
export interface RestoreDoubt {
  /** A sentence without its period. */
  readonly why: string;
  /** The highest revision that the missing state can have; `Infinity` if that is unknown. */
  readonly highestRevision: number;
  /** Set if the evidence may be just a backup that is still being written. */
  readonly mayBeTransient?: boolean;
}

/**
 * A restore to a time may give the state of up to this many milliseconds earlier: agents poll once a second,
 * and responses take time.
 */
export const TIME_PRECISION_MS = 2000;

/**
 * Looks for a state after `point`, which is the newest one that `head` can restore.
 *
 * @param isChosen An operator or the running cluster has named the history, so the backups of others don't
 *   count.
 */
export function findEvidenceOfLaterState(
  evidence: TargetEvidence,
  { head, point, isChosen }: { head: History<Manifest>; point: RestorePoint; isChosen: boolean },
  remembered: readonly RememberedBackup[],
): RestoreDoubt | undefined {
  const { histories, problems, unfinished = [] } = evidence;
  const listed = histories.flatMap(({ ownBackups: made }) => made);
  const ids = new Set(listed.map(({ id }) => id));
  const highest = maxOf(listed.map(({ revision }) => revision));
  // Without its manifest a backup may be of any history. A clock may have been set back, so its revision
  // counts too.
  const second = Math.floor(point.createdAt / 1000) * 1000;
  const mayBeLater = (id: string): boolean => {
    const { time, revision } = parseBackupId(id)!;
    return time > second || (time === second && revision >= point.revision) || revision > highest;
  };
  const isLater = ({ revision, appliedIndex }: BackupRecord): boolean =>
    revision > point.revision || (revision === point.revision && appliedIndex > point.index);
  const isOwn = ({ clusterId, lineage }: BackupRecord): boolean =>
    clusterId === head.lineage.clusterId && (lineage?.mark ?? head.lineage.mark) === head.lineage.mark;
  const unreadable = problems.filter(({ id, unverified }) => {
    if (ids.has(id)) return false;
    if (unverified === undefined) return mayBeLater(id);
    if (!isOwn(unverified)) return !isChosen && mayBeLater(id);
    const { rollbacks } = unverified.branch ?? head.branch;
    return rollbacks === head.branch.rollbacks ? isLater(unverified) : rollbacks > head.branch.rollbacks;
  });
  const links = chainLinksById(head.backups);
  const withBrokenChain = head.backups.filter((backup) => isLater(backup) && !links.has(backup.id));
  const isLastBackupKnown = remembered.some(({ createdAt }) => createdAt !== undefined);
  const incomplete = isLastBackupKnown ? [] : unfinished.filter(mayBeLater);
  const missingBackup = findMissingBackup(evidence, remembered, isChosen ? head : undefined);
  const later = [...unreadable, ...withBrokenChain].map(({ id }) => id).concat(incomplete);
  const highestRevision = maxOf([
    missingBackup?.highestRevision ?? 0,
    ...later.map((id) => parseBackupId(id)!.revision),
  ]);
  if (unreadable.length > 0)
    return {
      highestRevision,
      why: `A later state needs backup ${unreadable.at(-1)!.id}, which can't be read`,
    };
  if (withBrokenChain.length > 0) {
    const { revision } = withBrokenChain.at(-1)!;
    return {
      highestRevision,
      why: `The backups reach revision ${revision}, but one that they need is missing or unfinished`,
    };
  }
  if (missingBackup !== undefined) return { ...missingBackup, highestRevision };
  const unrelatedBackup = isChosen ? undefined : findUnrelatedWithOtherKey(evidence, head);
  if (unrelatedBackup !== undefined) {
    const why = `Backup ${unrelatedBackup.id} has another key, and is of an unrelated cluster of this name. The newest cluster may have begun on an emptied disk`;
    return { highestRevision: Math.max(highestRevision, unrelatedBackup.revision), why };
  }
  const emptiedDirectory = isLastBackupKnown
    ? undefined
    : evidence.emptyDirectories?.find((name) => parseTimeOfName(name) > point.createdAt);
  if (emptiedDirectory !== undefined)
    return {
      highestRevision: Infinity,
      why: `The later pieces in ${emptiedDirectory} are lost, or were never finished`,
      mayBeTransient: true,
    };
  if (incomplete.length === 0) return undefined;
  const why = `The later backup ${incomplete.at(-1)!} has no manifest: that is lost, or the backup is unfinished`;
  return { highestRevision, why, mayBeTransient: true };
}

/**
 * Finds a backup of an unrelated cluster among those with another encryption key. A machine that was set up
 * again after losing its disk may have got a new key too.
 */
function findUnrelatedWithOtherKey(
  { histories, problems }: TargetEvidence,
  head: History<Manifest>,
): BackupRecord | undefined {
  const unverified = problems.flatMap((problem) => problem.unverified ?? []);
  if (unverified.length === 0) return undefined;
  const all = groupIntoHistories([...histories.flatMap(({ ownBackups: made }) => made), ...unverified]);
  const own = all.find(({ ownBackups: made }) => made.includes(head.ownBackups[0]!))!;
  return unrelatedHistories(own, all).at(-1)?.ownBackups.at(-1);
}

/**
 * Finds a backup that was made, but isn't in this target. Each machine may have a directory of the same path,
 * or a share isn't mounted.
 *
 * @param only The backups of other histories don't count.
 */
export function findMissingBackup(
  { histories, problems }: TargetEvidence,
  remembered: readonly RememberedBackup[],
  only?: History<Manifest>,
): RestoreDoubt | undefined {
  const others = problems.map(({ id }) => parseBackupId(id)!);
  const missing = remembered.find(({ revision, history, createdAt = 0 }) => {
    if (only !== undefined && (history ?? (only.isReplaced ? "" : only.id)) !== only.id) return false;
    const backups = histories
      .filter(({ id }) => id === (history ?? id))
      .flatMap((candidate) => candidate.ownBackups);
    // An unreadable backup from before the last one of that history is of another history.
    const since = Math.max(createdAt, history === undefined ? 0 : (backups.at(-1)?.createdAt ?? 0));
    return (
      !backups.some(
        (backup) =>
          backup.revision > revision || (backup.revision === revision && backup.createdAt >= createdAt),
      ) && !others.some((unreadable) => unreadable.revision >= revision && unreadable.time > since - 1000)
    );
  });
  if (missing === undefined) return undefined;
  const { agent, revision } = missing;
  const why = `The agent ${agent} has backed up revision ${revision}, but this target lacks that backup. Look on the machine of that agent, or mount the share`;
  // The agent may have made more backups since its last report to a member.
  return { why, highestRevision: missing.createdAt === undefined ? Infinity : revision };
}

/**
 * Says why `point` may not be the state at `time`.
 *
 * @param backups Of one history, oldest first.
 */
export function explainTimeAmbiguity(
  backups: readonly Manifest[],
  point: RestorePoint,
  time: number,
): string | undefined {
  const targetTime = formatTime(time);
  const jump = findClockJumps(backups).find(
    ({ before, after }) => after.createdAt <= time && time <= before.createdAt,
  );
  if (jump !== undefined)
    return `A clock was set back between the backups ${jump.before.id} and ${jump.after.id}, so ${targetTime} may mean two states`;
  const { revision, next, isLeaderless } = point;
  if (next === undefined)
    return `No backup covers ${targetTime}: the backups know nothing after ${formatTime(point.time)}`;
  if (next.revision === revision || (time - point.time <= TIME_PRECISION_MS && isLeaderless !== true))
    return undefined;
  return `The backups have a gap at ${targetTime}: the revision rose from ${revision} to ${next.revision} between ${formatTime(point.time)} and ${formatTime(next.time)}`;
}

/**
 * The histories that neither came before this one nor after it. One of them is the real cluster if this one
 * began on an emptied disk.
 */
export function unrelatedHistories<H extends History<BackupRecord>>(chosen: H, histories: readonly H[]): H[] {
  return histories.filter(
    (other) => other !== chosen && !chosen.predecessors.has(other) && !other.predecessors.has(chosen),
  );
}

function formatTime(time: number): string {
  return new Date(time).toISOString();
}
