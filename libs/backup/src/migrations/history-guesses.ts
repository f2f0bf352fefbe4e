/**
 * Guesses the history fields that backups of earlier builds lack, because backups can't be rewritten. Each
 * guess needs the other backups in the target, so the guesses can't be made while a single manifest is
 * parsed.
 */
import type { Ancestor, Lineage, Origin } from "@quorate/lineage";

/** The fields of a backup's record that the guesses use. */
interface Backup {
  readonly clusterId: bigint;
  readonly createdAt: number;
  readonly revision: number;
  readonly appliedIndex: number;
  readonly lineage?: Lineage | undefined;
  /** The period between two rollbacks in which the backup was made. Only its presence matters here. */
  readonly branch?: object | undefined;
  /** The history label of a format 2 manifest. Only its presence matters here. */
  readonly label?: object | undefined;
}

/**
 * Backups of the earliest builds don't store the random nonce (`lineage.mark`) that tells apart clusters with
 * the same id. Returns the nonce to assume for each cluster id, which is the nonce of the oldest cluster with
 * that id.
 */
export function oldestNoncesByCluster(
  backups: readonly Backup[],
  runningLineage: Lineage | undefined,
): Map<bigint, number | undefined> {
  const nonces = new Map<bigint, number | undefined>();
  for (const { clusterId, lineage } of backups.toSorted((a, b) => a.createdAt - b.createdAt))
    if (lineage?.mark !== undefined) nonces.getOrInsert(clusterId, lineage.mark);
  if (runningLineage !== undefined) nonces.getOrInsert(runningLineage.clusterId, runningLineage.mark);
  return nonces;
}

/**
 * Returns the creation times of old backups that don't record how often their cluster was rolled back. Such
 * backups all count as made before the first rollback. If the cluster was in fact rolled back, the order by
 * revision doesn't show which of them is the newest. So the caller needs all their times.
 */
export function timesWithoutBranch(backups: readonly Backup[]): number[] {
  return backups
    .filter(({ branch, label }) => (branch ?? label) === undefined)
    .map(({ createdAt }) => createdAt);
}

/**
 * Returns the origin (the backup from which the cluster was restored) from the first backup that records it.
 * Agents and members of earlier builds drop the origin, so the newest backup may lack it.
 */
export function findFirstOrigin(backups: readonly Backup[]): Origin | undefined {
  return backups.find(({ lineage }) => lineage?.origin !== undefined)?.lineage?.origin;
}

/**
 * Guesses the last state that a recovered cluster (the successor) shares with the cluster that it replaced
 * (the ancestor). Recoveries by earlier builds recorded neither that state nor their time. The guess is the
 * ancestor's last backup before the successor began, provided that the successor has reached that backup's
 * revision.
 */
export function guessFork(
  ancestor: Ancestor,
  ancestorBackups: readonly Backup[],
  successor: { readonly since: number; readonly made: readonly Backup[] },
): { readonly index: number; readonly revision: number } | undefined {
  if (ancestor.replacedAt !== undefined) return undefined;
  const lastAncestorBackup = ancestorBackups.findLast(({ createdAt }) => createdAt < successor.since);
  if (
    lastAncestorBackup === undefined ||
    lastAncestorBackup.revision > (successor.made.at(-1)?.revision ?? 0)
  )
    return undefined;
  return { index: lastAncestorBackup.appliedIndex, revision: lastAncestorBackup.revision };
}

/**
 * Returns the backups of all histories as candidates for a restore chain. One history is not enough, because
 * an earlier build may have continued the chain of another cluster with the same id.
 */
export function chainCandidates<B>(histories: readonly { readonly ownBackups: readonly B[] }[]): B[] {
  return histories.flatMap(({ ownBackups }) => ownBackups);
}
