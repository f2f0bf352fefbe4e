/**
 * Backups of earlier builds say less about their history, and backups can't be rewritten. Each guess here
 * needs the other backups of the target, so none can be made while one manifest is read.
 */
import type { Ancestor, Lineage, Origin } from "@quorate/lineage";

/** The fields of a backup's record that the guesses use. */
interface Backup {
  readonly clusterId: bigint;
  readonly createdAt: number;
  readonly revision: number;
  readonly appliedIndex: number;
  readonly lineage?: Lineage | undefined;
  readonly branch?: object | undefined;
  readonly label?: object | undefined;
}

/**
 * Returns, by cluster id, the lineage nonce (`mark`) to assume for backups of the earliest builds, which
 * store none. It is that of the oldest cluster with this id.
 */
export function oldestNoncesByCluster(
  backups: readonly Backup[],
  running: Lineage | undefined,
): Map<bigint, number | undefined> {
  const nonces = new Map<bigint, number | undefined>();
  for (const { clusterId, lineage } of backups.toSorted((a, b) => a.createdAt - b.createdAt))
    if (lineage?.mark !== undefined) nonces.getOrInsert(clusterId, lineage.mark);
  if (running !== undefined) nonces.getOrInsert(running.clusterId, running.mark);
  return nonces;
}

/**
 * Returns the times of the backups that name no branch. They count as backups of the first branch. If that
 * was abandoned, its latest backup isn't the one with the highest revision.
 */
export function timesWithoutBranch(backups: readonly Backup[]): number[] {
  return backups
    .filter(({ branch, label }) => (branch ?? label) === undefined)
    .map(({ createdAt }) => createdAt);
}

/** Agents and members of earlier builds drop the origin, so the newest backup of a history may lack it. */
export function findFirstOrigin(backups: readonly Backup[]): Origin | undefined {
  return backups.find(({ lineage }) => lineage?.origin !== undefined)?.lineage?.origin;
}

/**
 * Guesses where a successor forked, because a recovery by an earlier build recorded neither its fork nor its
 * time. The guess is the ancestor's last backup before the successor began, provided that the successor has
 * reached that backup's revision.
 */
export function guessFork(
  ancestor: Ancestor,
  ancestorBackups: readonly Backup[],
  successor: { readonly since: number; readonly made: readonly Backup[] },
): { readonly index: number; readonly revision: number } | undefined {
  if (ancestor.replacedAt !== undefined) return undefined;
  const last = ancestorBackups.findLast(({ createdAt }) => createdAt < successor.since);
  if (last === undefined || last.revision > (successor.made.at(-1)?.revision ?? 0)) return undefined;
  return { index: last.appliedIndex, revision: last.revision };
}

/**
 * Returns the backups that a chain may consist of. An earlier build may have continued the chain of another
 * cluster with the same id.
 */
export function chainCandidates<B>(histories: readonly { readonly ownBackups: readonly B[] }[]): B[] {
  return histories.flatMap(({ ownBackups: made }) => made);
}
