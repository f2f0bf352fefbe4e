/**
 * A hash of the changes in each of a replica's newest revisions. Comparing these hashes shows where two
 * replicas of a cluster diverge. Terms and indexes can't show that: after disks were rolled back, two leaders
 * may have written different entries with the same term and index.
 */
export interface RecentChanges {
  /** The revision of the first hash. The last hash belongs to the replica's last revision. */
  readonly fromRevision: number;
  readonly hashes: readonly number[];
}

/** The first revision that two replicas of a cluster don't share. */
export interface Divergence {
  readonly revision: number;
  /**
   * True if `revision` is certainly the first differing revision. False if the replicas already differ in the
   * oldest revision for which both have a hash, so they may have diverged earlier.
   */
  readonly isFirst: boolean;
  /**
   * True if both replicas have this revision, but with different changes. False if one replica simply ends
   * before this revision.
   */
  readonly isConflict: boolean;
}

/** The revision of the first change. A new store is at revision 1, without any change. */
export const FIRST_CHANGE_REVISION = 2;

/**
 * Finds the first revision that two replicas don't share. Returns `undefined` if their hashes cover no common
 * revision.
 */
export function findDivergence(
  a: RecentChanges | undefined,
  b: RecentChanges | undefined,
): Divergence | undefined {
  if (a === undefined || b === undefined) return undefined;
  const firstCommonRevision = Math.max(a.fromRevision, b.fromRevision);
  const commonEndRevision = Math.min(endRevisionOf(a), endRevisionOf(b));
  if (firstCommonRevision >= commonEndRevision && commonEndRevision > FIRST_CHANGE_REVISION) return undefined;
  for (let revision = firstCommonRevision; revision < commonEndRevision; revision += 1)
    if (hashAt(a, revision) !== hashAt(b, revision))
      return {
        revision,
        isFirst: revision > firstCommonRevision || revision === FIRST_CHANGE_REVISION,
        isConflict: true,
      };
  return { revision: commonEndRevision, isFirst: true, isConflict: false };
}

/** Returns the revision that follows the replica's last revision. */
export function endRevisionOf({ fromRevision, hashes }: RecentChanges): number {
  return fromRevision + hashes.length;
}

function hashAt({ fromRevision, hashes }: RecentChanges, revision: number): number | undefined {
  return hashes[revision - fromRevision];
}
