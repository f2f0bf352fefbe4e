import { chainLinksById } from "./chain";
import type { BackupRecord } from "./manifest";
import { groupByStream } from "./stream";

/**
 * How many backups to keep; 0: none. For example, `daily: 7` keeps the last backup of a day for the last
 * seven days that have one. Periods are in UTC.
 */
export interface RetentionPolicy {
  /**
   * The number of newest backups to keep, however old they are. A merged backup counts as all its segments.
   */
  readonly last: number;
  /**
   * The number of hours for which one backup per hour is kept. For a continuous backup, all segments of these
   * hours are kept.
   */
  readonly hourly: number;
  readonly daily: number;
  /** Weeks begin on Monday. */
  readonly weekly: number;
  readonly monthly: number;
}

/**
 * Why a backup is kept. It is the name of a rule of the policy, or one of these:
 *
 * - "newest": it is the newest backup or the newest full backup.
 * - "needed": a backup that is kept is based on it.
 * - "future": its time lies in the future.
 * - "continuous": it is a part of a continuous backup that is needed for the last `hourly` hours.
 */
export type RetentionReason = keyof RetentionPolicy | "newest" | "needed" | "future" | "continuous";

export interface RetentionPlan<B extends BackupRecord> {
  readonly keep: readonly { readonly backup: B; readonly because: readonly RetentionReason[] }[];
  /**
   * The backups to remove, oldest first. Remove them in the opposite order, so that no backup ever loses its
   * parent.
   */
  readonly drop: readonly B[];
}

const HOUR_MS = 60 * 60 * 1000;
const DAY_MS = 24 * HOUR_MS;
/** The offset of the first Monday from the epoch, which began on a Thursday. */
const FIRST_MONDAY_OFFSET_MS = 4 * DAY_MS;

/** For each kind of period, a function that returns the same text for all times within one period. */
const PERIOD_KEY_FUNCTIONS: Record<Exclude<keyof RetentionPolicy, "last">, (time: number) => string> = {
  hourly: (time) => new Date(time).toISOString().slice(0, 13),
  daily: (time) => new Date(time).toISOString().slice(0, 10),
  weekly: (time) => `${Math.floor((time - FIRST_MONDAY_OFFSET_MS) / (7 * DAY_MS))}`,
  monthly: (time) => new Date(time).toISOString().slice(0, 7),
};

/**
 * Decides which backups to remove. The newest backup and the newest full backup always stay, and so do the
 * parents of all backups that stay. A backup with a gap in its chain doesn't count for the policy. If all
 * backups have gaps, none is removed, so that an operator can inspect them.
 *
 * A backup with a time after `now` stays, but doesn't count for the policy either. In that case its agent's
 * clock was ahead, or this machine's clock is behind.
 *
 * @param backups The backups of one cluster history, oldest first.
 * @param now Milliseconds since 1970.
 */
export function planRetention<B extends BackupRecord>(
  backups: readonly B[],
  policy: RetentionPolicy,
  now: number,
): RetentionPlan<B> {
  const newestFirst = backups.toReversed();
  const keepReasonsById = new Map<string, Set<RetentionReason>>();
  const keep = (backup: B | undefined, reason: RetentionReason): void => {
    if (backup === undefined) return;
    const existingReasons = keepReasonsById.get(backup.id);
    if (existingReasons === undefined) keepReasonsById.set(backup.id, new Set([reason]));
    else existingReasons.add(reason);
  };
  const restorableLinks = chainLinksById(backups);
  const candidates =
    restorableLinks.size > 0 ? newestFirst.filter(({ id }) => restorableLinks.has(id)) : newestFirst;
  if (restorableLinks.size === 0) for (const backup of candidates) keep(backup, "newest");
  keep(candidates[0], "newest");
  keep(
    candidates.find(({ kind }) => kind === "full"),
    "newest",
  );
  for (const backup of candidates.filter(({ createdAt }) => createdAt > now)) keep(backup, "future");
  const pastBackups = candidates.filter(({ createdAt }) => createdAt <= now);
  let segmentCount = 0;
  for (const backup of pastBackups) {
    if (segmentCount < policy.last) keep(backup, "last");
    segmentCount += backup.stream?.pieces ?? 1;
  }
  const continuousRetentionStart = (pastBackups[0]?.createdAt ?? -Infinity) - policy.hourly * HOUR_MS;
  for (const backup of continuousBackupsNeededSince(backups, continuousRetentionStart))
    keep(backup, "continuous");
  const fullBackups = pastBackups.filter(({ kind }) => kind === "full");
  for (const [period, toPeriodKey] of Object.entries(PERIOD_KEY_FUNCTIONS) as [
    keyof typeof PERIOD_KEY_FUNCTIONS,
    (time: number) => string,
  ][]) {
    const keptPeriodKeys = new Set<string>();
    for (const backup of pastBackups) {
      const periodKey = toPeriodKey(backup.createdAt);
      if (keptPeriodKeys.has(periodKey) || keptPeriodKeys.size >= policy[period]) continue;
      keptPeriodKeys.add(periodKey);
      // A continuous backup has many parts in a period. Keep the period's full backup, if it has one, instead
      // of its last segment. Keeping that segment would also keep all segments since the full backup. They
      // may be as large in total as a full backup, and would slow down each listing.
      const fullBackupOfPeriod =
        backup.stream &&
        fullBackups.find((candidate) => candidate.stream && toPeriodKey(candidate.createdAt) === periodKey);
      keep(fullBackupOfPeriod ?? backup, period);
    }
  }
  for (const id of [...keepReasonsById.keys()])
    for (let link = restorableLinks.get(id)?.previous; link !== undefined; link = link.previous) {
      if (keepReasonsById.get(link.backup.id)?.has("needed") === true) break;
      keep(link.backup, "needed");
    }
  return {
    keep: backups.flatMap((backup) => {
      const keepReasons = keepReasonsById.get(backup.id);
      return keepReasons === undefined ? [] : [{ backup, because: [...keepReasons] }];
    }),
    drop: backups.filter(({ id }) => !keepReasonsById.has(id)),
  };
}

/**
 * Returns the parts of continuous backups that a restore to any time since `sinceTime` needs. Backups after a
 * gap in the chain are included too: a listing may have missed a backup, and the newest segments may still be
 * waiting for their full backup.
 */
function continuousBackupsNeededSince<B extends BackupRecord>(backups: readonly B[], sinceTime: number): B[] {
  return groupByStream(backups).flatMap((stream) => {
    if (stream.every(({ createdAt }) => createdAt < sinceTime)) return [];
    const fullBackups = stream.filter(({ kind }) => kind === "full");
    const baseFullBackup = fullBackups.findLast(({ createdAt }) => createdAt <= sinceTime) ?? fullBackups[0];
    if (baseFullBackup === undefined) return stream.some(({ id }) => id === backups.at(-1)?.id) ? stream : [];
    return stream.filter(
      (backup) => backup === baseFullBackup || backup.appliedIndex > baseFullBackup.appliedIndex,
    );
  });
}
