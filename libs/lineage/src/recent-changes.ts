/**
 * The newest revisions of a copy, as one hash for the changes of each. They show where two copies of a cluster part. Terms and indexes
 * can't, because after disks have gone back in time, two leaders may have written different entries under the same term and index.
 */
export interface RecentChanges {
  /** The revision of the first hash. The last hash is that of the copy's last revision. */
  readonly fromRevision: number;
  readonly hashes: readonly number[];
}

/** The first revision that two copies don't share. */
export interface Parting {
  readonly revision: number;
  /** False: they differ in the oldest revision that both still know, so they may part even earlier. */
  readonly isFirst: boolean;
  /** Both have this revision, with different changes. Otherwise one of them just ends before it. */
  readonly isConflict: boolean;
}

/** A new store is at revision 1, without any change. */
export const FIRST_CHANGE = 2;

/** @returns `undefined` if the two know no revision in common. */
export function partingOf(
  one: RecentChanges | undefined,
  other: RecentChanges | undefined,
): Parting | undefined {
  if (one === undefined || other === undefined) return undefined;
  const from = Math.max(one.fromRevision, other.fromRevision);
  const end = Math.min(endOf(one), endOf(other));
  if (from >= end && end > FIRST_CHANGE) return undefined;
  for (let revision = from; revision < end; revision += 1)
    if (hashAt(one, revision) !== hashAt(other, revision))
      return { revision, isFirst: revision > from || revision === FIRST_CHANGE, isConflict: true };
  return { revision: end, isFirst: true, isConflict: false };
}

/** Returns the first revision that the copy lacks. */
export function endOf({ fromRevision, hashes }: RecentChanges): number {
  return fromRevision + hashes.length;
}

function hashAt({ fromRevision, hashes }: RecentChanges, revision: number): number | undefined {
  return hashes[revision - fromRevision];
}
