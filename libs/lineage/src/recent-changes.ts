/**
 * One hash for the changes of each of a copy's newest revisions. They show where two copies of a cluster
 * diverge. Terms and indexes can't: after disks were rolled back, two leaders may have written different
 * entries under the same term and index.
 */
export interface RecentChanges {
  /** The revision of the first hash. The last hash is that of the copy's last revision. */
  readonly fromRevision: number;
  readonly hashes: readonly number[];
}

/** The first revision that two copies don't share. */
export interface Divergence {
  readonly revision: number;
  /**
   * Whether this is certainly the first such revision. False if they differ in the oldest revision that both
   * have a hash for, so they may diverge earlier.
   */
  readonly isFirst: boolean;
  /**
   * True if both copies have this revision, with different changes. Otherwise one of them just ends before
   * it.
   */
  readonly isConflict: boolean;
}

/** The revision of the first change. A new store is at revision 1, without any change. */
export const FIRST_CHANGE_REVISION = 2;

/**
 * Finds the first revision that two copies don't share. Returns `undefined` if their hashes cover no common
 * revision.
 *
 * @returns `undefined` if the two know no revision in common.
 */
export function findDivergence(
  a: RecentChanges | undefined,
  b: RecentChanges | undefined,
): Divergence | undefined {
  if (a === undefined || b === undefined) return undefined;
  const from = Math.max(a.fromRevision, b.fromRevision);
  const end = Math.min(endRevisionOf(a), endRevisionOf(b));
  if (from >= end && end > FIRST_CHANGE_REVISION) return undefined;
  for (let revision = from; revision < end; revision += 1)
    if (hashAt(a, revision) !== hashAt(b, revision))
      return { revision, isFirst: revision > from || revision === FIRST_CHANGE_REVISION, isConflict: true };
  return { revision: end, isFirst: true, isConflict: false };
}

/** Returns the first revision that the copy lacks. */
export function endRevisionOf({ fromRevision, hashes }: RecentChanges): number {
  return fromRevision + hashes.length;
}

function hashAt({ fromRevision, hashes }: RecentChanges, revision: number): number | undefined {
  return hashes[revision - fromRevision];
}
