/** Finds evidence that a planned restore would give another state than the one that was asked for. */
import { maxOf } from "@quorate/base";
import { findClockJumps } from "./backup-order";
import { chainLinksById, type RestorePoint } from "./chain";
import { groupIntoHistories, type History } from "./histories";
import { parseBackupId, parseTimeOfName, type BackupRecord, type Manifest } from "./manifest";
import type { TargetContents } from "./removal-plan";

/** Everything that a listing of the backup target has shown, including signs of missing backups. */
export interface TargetEvidence extends TargetContents<Manifest> {
  readonly problems: readonly (TargetContents<Manifest>["problems"][number] & {
    readonly error: Error;
    /** The manifest of a backup that is encrypted with another key, and so can't be authenticated. */
    readonly unverified?: BackupRecord | undefined;
  })[];
  /** The ids of backups that have data but no manifest. */
  readonly unfinished?: readonly string[];
  /**
   * The names of continuous-backup directories whose segments are missing. Like a backup id, each name begins
   * with a time: the time of the directory's first segment.
   */
  readonly emptyDirectories?: readonly string[] | undefined;
}

/** The last backup that an agent or a member knows of. */
export interface RememberedBackup {
  /** The name of the backup agent that made the backup. */
  readonly agent: string;
  /** The cluster name under which the backup is stored, if known. */
  readonly cluster?: string | undefined;
  readonly revision: number;
  /** The id of the backup history that the backup belongs to, if known. */
  readonly history?: string | undefined;
  /**
   * When the backup was made. Only a running agent reports this time, and a member's record lacks it. So if
   * the time is set, the information is current, and this backup is certainly the last complete one.
   */
  readonly createdAt?: number | undefined;
}

/** Evidence that a later state exists than the one that can be restored. */
export interface RestoreDoubt {
  /** The explanation for the user: a sentence without its final period. */
  readonly why: string;
  /** The highest revision that the missing state can have; `Infinity` if that is unknown. */
  readonly highestRevision: number;
  /** Set if the evidence may be just a backup that is still being written. */
  readonly mayBeTransient?: boolean;
}

/**
 * The precision of a restore to a time. The restored state may be up to this many milliseconds older than
 * requested, because agents poll once a second and responses take time.
 */
export const TIME_PRECISION_MS = 2000;

/**
 * Looks for evidence that the cluster had a later state than `point`, which is the newest restorable state of
 * the history `selectedHistory`.
 *
 * @param isHistoryExplicit True if an operator or the running cluster has named the history. The backups of
 *   other histories then don't count.
 */
export function findEvidenceOfLaterState(
  evidence: TargetEvidence,
  {
    head: selectedHistory,
    point,
    isChosen: isHistoryExplicit,
  }: { head: History<Manifest>; point: RestorePoint; isChosen: boolean },
  rememberedBackups: readonly RememberedBackup[],
): RestoreDoubt | undefined {
  const { histories, problems, unfinished = [] } = evidence;
  const listedBackups = histories.flatMap(({ ownBackups }) => ownBackups);
  const listedIds = new Set(listedBackups.map(({ id }) => id));
  const highestListedRevision = maxOf(listedBackups.map(({ revision }) => revision));
  // A backup without a readable manifest may belong to any history. Whether it is later than the restore
  // point is judged from its id, which has a time and a revision. The time alone is not enough, because a
  // clock may have been set back.
  const pointTimeFlooredToSecond = Math.floor(point.createdAt / 1000) * 1000;
  const mayBeLater = (id: string): boolean => {
    const { time, revision } = parseBackupId(id)!;
    return (
      time > pointTimeFlooredToSecond ||
      (time === pointTimeFlooredToSecond && revision >= point.revision) ||
      revision > highestListedRevision
    );
  };
  const isLater = ({ revision, appliedIndex }: BackupRecord): boolean =>
    revision > point.revision || (revision === point.revision && appliedIndex > point.index);
  const isOfSelectedCluster = ({ clusterId, lineage }: BackupRecord): boolean =>
    clusterId === selectedHistory.lineage.clusterId &&
    (lineage?.mark ?? selectedHistory.lineage.mark) === selectedHistory.lineage.mark;
  const laterUnreadableBackups = problems.filter(({ id, unverified }) => {
    if (listedIds.has(id)) return false;
    if (unverified === undefined) return mayBeLater(id);
    if (!isOfSelectedCluster(unverified)) return !isHistoryExplicit && mayBeLater(id);
    const { rollbacks } = unverified.branch ?? selectedHistory.branch;
    return rollbacks === selectedHistory.branch.rollbacks
      ? isLater(unverified)
      : rollbacks > selectedHistory.branch.rollbacks;
  });
  const links = chainLinksById(selectedHistory.backups);
  const laterBackupsWithBrokenChain = selectedHistory.backups.filter(
    (backup) => isLater(backup) && !links.has(backup.id),
  );
  const isLastBackupKnown = rememberedBackups.some(({ createdAt }) => createdAt !== undefined);
  const laterUnfinishedIds = isLastBackupKnown ? [] : unfinished.filter(mayBeLater);
  const missingBackup = findMissingBackup(
    evidence,
    rememberedBackups,
    isHistoryExplicit ? selectedHistory : undefined,
  );
  const laterBackupIds = [...laterUnreadableBackups, ...laterBackupsWithBrokenChain]
    .map(({ id }) => id)
    .concat(laterUnfinishedIds);
  const highestRevision = maxOf([
    missingBackup?.highestRevision ?? 0,
    ...laterBackupIds.map((id) => parseBackupId(id)!.revision),
  ]);
  if (laterUnreadableBackups.length > 0)
    return {
      highestRevision,
      why: `A later state needs backup ${laterUnreadableBackups.at(-1)!.id}, which can't be read`,
    };
  if (laterBackupsWithBrokenChain.length > 0) {
    const { revision } = laterBackupsWithBrokenChain.at(-1)!;
    return {
      highestRevision,
      why: `The backups reach revision ${revision}, but one that they need is missing or unfinished`,
    };
  }
  if (missingBackup !== undefined) return { ...missingBackup, highestRevision };
  const unrelatedBackup = isHistoryExplicit
    ? undefined
    : findUnrelatedWithOtherKey(evidence, selectedHistory);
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
  if (laterUnfinishedIds.length === 0) return undefined;
  const why = `The later backup ${laterUnfinishedIds.at(-1)!} has no manifest: that is lost, or the backup is unfinished`;
  return { highestRevision, why, mayBeTransient: true };
}

/**
 * Finds a backup of an unrelated cluster among those with another encryption key. A machine that was set up
 * again after losing its disk may have got a new key too.
 */
function findUnrelatedWithOtherKey(
  { histories, problems }: TargetEvidence,
  selectedHistory: History<Manifest>,
): BackupRecord | undefined {
  const backupsWithOtherKeys = problems.flatMap((problem) => problem.unverified ?? []);
  if (backupsWithOtherKeys.length === 0) return undefined;
  const allHistories = groupIntoHistories([
    ...histories.flatMap(({ ownBackups }) => ownBackups),
    ...backupsWithOtherKeys,
  ]);
  const ownHistory = allHistories.find(({ ownBackups }) =>
    ownBackups.includes(selectedHistory.ownBackups[0]!),
  )!;
  return unrelatedHistories(ownHistory, allHistories).at(-1)?.ownBackups.at(-1);
}

/**
 * Finds a backup that is known to have been made, but isn't in this target. That happens if the target is a
 * local directory of another machine, or if a network share isn't mounted.
 *
 * @param onlyHistory If given, the backups of other histories don't count.
 */
export function findMissingBackup(
  { histories, problems }: TargetEvidence,
  rememberedBackups: readonly RememberedBackup[],
  onlyHistory?: History<Manifest>,
): RestoreDoubt | undefined {
  const parsedIdsOfUnusableBackups = problems.map(({ id }) => parseBackupId(id)!);
  const missingBackup = rememberedBackups.find(({ revision, history, createdAt = 0 }) => {
    if (
      onlyHistory !== undefined &&
      (history ?? (onlyHistory.isReplaced ? "" : onlyHistory.id)) !== onlyHistory.id
    )
      return false;
    const backups = histories
      .filter(({ id }) => id === (history ?? id))
      .flatMap((candidate) => candidate.ownBackups);
    // A backup that can't be read may be the remembered backup. But an unreadable backup that is older than
    // the history's last listed backup must belong to another history, so it doesn't count.
    const earliestMatchingTime = Math.max(
      createdAt,
      history === undefined ? 0 : (backups.at(-1)?.createdAt ?? 0),
    );
    return (
      !backups.some(
        (backup) =>
          backup.revision > revision || (backup.revision === revision && backup.createdAt >= createdAt),
      ) &&
      !parsedIdsOfUnusableBackups.some(
        (unreadable) => unreadable.revision >= revision && unreadable.time > earliestMatchingTime - 1000,
      )
    );
  });
  if (missingBackup === undefined) return undefined;
  const { agent, revision } = missingBackup;
  const why = `The agent ${agent} has backed up revision ${revision}, but this target lacks that backup. Look on the machine of that agent, or mount the share`;
  // If the record comes from a member (it has no `createdAt`), the agent may have made more backups since it
  // last reported to that member. The highest revision is then unknown.
  return { why, highestRevision: missingBackup.createdAt === undefined ? Infinity : revision };
}

/**
 * Explains why the restore point may not be the cluster's state at `time`. Returns `undefined` if there is no
 * such doubt.
 *
 * @param backups The backups of one cluster history, oldest first.
 */
export function explainTimeAmbiguity(
  backups: readonly Manifest[],
  point: RestorePoint,
  time: number,
): string | undefined {
  const targetTime = formatTime(time);
  const clockJump = findClockJumps(backups).find(
    ({ before, after }) => after.createdAt <= time && time <= before.createdAt,
  );
  if (clockJump !== undefined)
    return `A clock was set back between the backups ${clockJump.before.id} and ${clockJump.after.id}, so ${targetTime} may mean two states`;
  const { revision, next: nextKnownRevision, isLeaderless } = point;
  if (nextKnownRevision === undefined)
    return `No backup covers ${targetTime}: the backups know nothing after ${formatTime(point.time)}`;
  if (
    nextKnownRevision.revision === revision ||
    (time - point.time <= TIME_PRECISION_MS && isLeaderless !== true)
  )
    return undefined;
  return `The backups have a gap at ${targetTime}: the revision rose from ${revision} to ${nextKnownRevision.revision} between ${formatTime(point.time)} and ${formatTime(nextKnownRevision.time)}`;
}

/**
 * Returns the histories that neither replaced the chosen history nor were replaced by it. If the chosen
 * history's cluster began on an emptied disk, one of these histories is the real cluster.
 */
export function unrelatedHistories<H extends History<BackupRecord>>(chosen: H, histories: readonly H[]): H[] {
  return histories.filter(
    (other) => other !== chosen && !chosen.predecessors.has(other) && !other.predecessors.has(chosen),
  );
}

function formatTime(time: number): string {
  return new Date(time).toISOString();
}
