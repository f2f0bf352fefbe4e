import type { BackupRecord } from "./manifest";

/** Two backups whose times contradict their order, because the clock of an agent jumped. */
export interface ClockJump<B> {
  /** Made earlier, but with a later time. */
  readonly before: B;
  readonly after: B;
}

/** The clocks of two agents may differ by this many milliseconds. */
const SKEW_MS = 60_000;

/** Sorts the backups of one history, oldest first. The revision decides, because clocks can jump. */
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
  return backups.flatMap((after, index) => {
    const before = backups[index - 1];
    return before === undefined || before.createdAt - after.createdAt <= SKEW_MS ? [] : [{ before, after }];
  });
}
