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
  /** The number of hours. Of a continuous backup, every segment of these hours is kept. */
  readonly hourly: number;
  readonly daily: number;
  /** Weeks begin on Monday. */
  readonly weekly: number;
  readonly monthly: number;
}

export type RetentionReason = keyof RetentionPolicy | "newest" | "needed" | "future" | "continuous";

export interface RetentionPlan<B extends BackupRecord> {
  readonly keep: readonly { readonly backup: B; readonly because: readonly RetentionReason[] }[];
  /** Oldest first. Remove them in the opposite order, so that no backup ever loses its parent. */
  readonly drop: readonly B[];
}

const HOUR_MS = 60 * 60 * 1000;
const DAY_MS = 24 * HOUR_MS;
/** 1970 began on a Thursday. */
const MONDAY_MS = 4 * DAY_MS;

const PERIODS: Record<Exclude<keyof RetentionPolicy, "last">, (time: number) => string> = {
  hourly: (time) => new Date(time).toISOString().slice(0, 13),
  daily: (time) => new Date(time).toISOString().slice(0, 10),
  weekly: (time) => `${Math.floor((time - MONDAY_MS) / (7 * DAY_MS))}`,
  monthly: (time) => new Date(time).toISOString().slice(0, 7),
};

/**
 * Decides which backups to remove. The newest backup and the newest full one always stay, and so do the
 * parents of all backups that stay. A backup with a gap in its chain doesn't count for the policy. If all
 * backups have gaps, none is removed, so that an operator can look at them.
 *
 * A backup with a time after `now` stays but doesn't count either: its clock was ahead, or this one is
 * behind.
 *
 * @param backups Of one history, oldest first.
 * @param now Milliseconds since 1970.
 */
export function planRetention<B extends BackupRecord>(
  backups: readonly B[],
  policy: RetentionPolicy,
  now: number,
): RetentionPlan<B> {
  const newestFirst = backups.toReversed();
  const reasons = new Map<string, Set<RetentionReason>>();
  const keep = (backup: B | undefined, reason: RetentionReason): void => {
    if (backup === undefined) return;
    const known = reasons.get(backup.id);
    if (known === undefined) reasons.set(backup.id, new Set([reason]));
    else known.add(reason);
  };
  const usable = chainLinksById(backups);
  const candidates = usable.size > 0 ? newestFirst.filter(({ id }) => usable.has(id)) : newestFirst;
  if (usable.size === 0) for (const backup of candidates) keep(backup, "newest");
  keep(candidates[0], "newest");
  keep(
    candidates.find(({ kind }) => kind === "full"),
    "newest",
  );
  for (const backup of candidates.filter(({ createdAt }) => createdAt > now)) keep(backup, "future");
  const notInFuture = candidates.filter(({ createdAt }) => createdAt <= now);
  let segments = 0;
  for (const backup of notInFuture) {
    if (segments < policy.last) keep(backup, "last");
    segments += backup.stream?.pieces ?? 1;
  }
  const windowStart = (notInFuture[0]?.createdAt ?? -Infinity) - policy.hourly * HOUR_MS;
  for (const backup of streamedSince(backups, windowStart)) keep(backup, "continuous");
  const fulls = notInFuture.filter(({ kind }) => kind === "full");
  for (const [period, nameOf] of Object.entries(PERIODS) as [
    keyof typeof PERIODS,
    (time: number) => string,
  ][]) {
    const seen = new Set<string>();
    for (const backup of notInFuture) {
      const name = nameOf(backup.createdAt);
      if (seen.has(name) || seen.size >= policy[period]) continue;
      seen.add(name);
      // Of a stream, a period's full backup is kept if it has one. The segments after it may be just as
      // large, and slow down each listing.
      const full =
        backup.stream && fulls.find((candidate) => candidate.stream && nameOf(candidate.createdAt) === name);
      keep(full ?? backup, period);
    }
  }
  for (const id of [...reasons.keys()])
    for (let link = usable.get(id)?.previous; link !== undefined; link = link.previous) {
      if (reasons.get(link.backup.id)?.has("needed") === true) break;
      keep(link.backup, "needed");
    }
  return {
    keep: backups.flatMap((backup) => {
      const because = reasons.get(backup.id);
      return because === undefined ? [] : [{ backup, because: [...because] }];
    }),
    drop: backups.filter(({ id }) => !reasons.has(id)),
  };
}

/**
 * Returns the backups that a restore to any time since `start` needs. Those after a gap stay too: a listing
 * may have missed a backup, and the newest segments may be waiting for their full backup.
 */
function streamedSince<B extends BackupRecord>(backups: readonly B[], start: number): B[] {
  return groupByStream(backups).flatMap((stream) => {
    if (stream.every(({ createdAt }) => createdAt < start)) return [];
    const fulls = stream.filter(({ kind }) => kind === "full");
    const base = fulls.findLast(({ createdAt }) => createdAt <= start) ?? fulls[0];
    if (base === undefined) return stream.some(({ id }) => id === backups.at(-1)?.id) ? stream : [];
    return stream.filter((backup) => backup === base || backup.appliedIndex > base.appliedIndex);
  });
}
