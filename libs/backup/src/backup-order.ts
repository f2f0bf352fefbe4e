import type { BackupRecord } from "./manifest";

/** Two backups whose times contradict their order, because the clock of an agent jumped. */
export interface ClockJump<B> {
  /** The backup that was made first, but has the later timestamp. */
  readonly before: B;
  /** The backup that was made second, but has the earlier timestamp. */
  readonly after: B;
}

/** The clocks of two agents may differ by this many milliseconds. */
const CLOCK_SKEW_MS_MAX = 60_000;

/**
 * Compares two backups of the same cluster, to sort the oldest first. Revisions count before timestamps,
 * because clocks can jump.
 */
export function compareByAge(a: BackupRecord, b: BackupRecord): number {
  return (
    a.revision - b.revision ||
    a.appliedIndex - b.appliedIndex ||
    a.createdAt - b.createdAt ||
    (a.id < b.id ? -1 : 1)
  );
}

/**
 * Finds neighbouring backups whose times contradict their order.
 *
 * @param backups The backups of one history, oldest first.
 */
export function findClockJumps<B extends BackupRecord>(backups: readonly B[]): ClockJump<B>[] {
  return backups.flatMap((laterBackup, index) => {
    const earlierBackup = backups[index - 1];
    return earlierBackup === undefined || earlierBackup.createdAt - laterBackup.createdAt <= CLOCK_SKEW_MS_MAX
      ? []
      : [{ before: earlierBackup, after: laterBackup }];
  });
}
