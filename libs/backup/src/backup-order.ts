import { rankedBy, supersedes, type Lineage } from "@quorate/lifecycle";
import { lineageIn } from "./lineage";
import type { BackupRecord } from "./manifest";

/** Two backups whose times contradict their order, because the clock of an agent jumped. */
export interface ClockJump<B> {
  /** Made earlier, but with a later time. */
  readonly before: B;
  readonly after: B;
}

/** The clocks of two agents may differ by this many milliseconds. */
const SKEW_MS = 60_000;

/**
 * Sorts backups so that the one to restore comes last. Within a cluster the revision decides, because clocks can jump. A cluster comes after
 * those that it supersedes, because the agent of an abandoned site may go on making backups. Only where the lineages give no order, the time
 * of the last backup decides.
 *
 * @param running The cluster of an agent. It comes last, and the clusters that rank above it are left out: their backups are not that
 *   agent's to continue or to remove.
 */
export function inOrder<B extends BackupRecord>(
  backups: readonly B[],
  lineages: readonly Lineage[] = [],
  running?: Lineage,
): B[] {
  const others = newestOfEachCluster(backups)
    .filter(({ clusterId }) => clusterId !== running?.clusterId)
    .toSorted((one, other) => other.createdAt - one.createdAt)
    .map(({ clusterId }) => lineageIn(lineages, clusterId));
  const ranked = rankedBy(running === undefined ? others : [running, ...others], supersedes);
  return ranked
    .slice(running === undefined ? 0 : ranked.indexOf(running))
    .toReversed()
    .flatMap(({ clusterId }) =>
      backups.filter((backup) => backup.clusterId === clusterId).toSorted(byHistory),
    );
}

export function newestOfEachCluster<B extends BackupRecord>(backups: readonly B[]): B[] {
  return [...new Map(backups.toSorted(byHistory).map((backup) => [backup.clusterId, backup])).values()];
}

/** @param backups In the order in which they were made. */
export function clockJumps<B extends BackupRecord>(backups: readonly B[]): ClockJump<B>[] {
  return backups.flatMap((after, at) => {
    const before = backups[at - 1];
    if (before?.clusterId !== after.clusterId || before.createdAt - after.createdAt <= SKEW_MS) return [];
    return [{ before, after }];
  });
}

function byHistory(one: BackupRecord, other: BackupRecord): number {
  return (
    one.revision - other.revision ||
    one.appliedIndex - other.appliedIndex ||
    one.createdAt - other.createdAt ||
    (one.id < other.id ? -1 : 1)
  );
}
