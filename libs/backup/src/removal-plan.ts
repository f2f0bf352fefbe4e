/**
 * Decides which backups may be deleted from a target that may hold several histories. Nothing is deleted on a
 * guess.
 */
import { isSameCluster, supersedes } from "@quorate/lineage";
import { chainLinksById } from "./chain";
import { lastBackupTime, type History } from "./histories";
import type { BackupRecord } from "./manifest";
import { planRetention, type RetentionPolicy } from "./retention";

/**
 * The time after which the original of a copied cluster is assumed to be gone. A cluster that was restored or
 * started from an old disk is such a copy, and its original may still be running. A running original makes a
 * backup within minutes of seeing the copy's backups. The rest of this time allows for an outage of the
 * original's agent.
 */
const SOURCE_GONE_AFTER_MS = 24 * 60 * 60 * 1000;

/** The backups that a listing has found in a backup target. */
export interface TargetContents<B extends BackupRecord> {
  /** The histories of all backups whose manifests could be read. */
  readonly histories: readonly History<B>[];
  /** The backups that can't be used. `manifest` is set if the problem is only in the data. */
  readonly problems: readonly {
    readonly id: string;
    readonly error: { readonly code: string };
    readonly manifest?: BackupRecord | undefined;
  }[];
}

/** Returns the ids of the backups whose manifests are intact, but whose data can't be used. */
export function unusableBackupIds({ problems }: Pick<TargetContents<BackupRecord>, "problems">): Set<string> {
  return new Set(problems.flatMap(({ id, manifest }) => (manifest === undefined ? [] : [id])));
}

/**
 * Returns the backups of a history that the retention policy drops, oldest first. The caller must remove them
 * newest first, so that no backup loses its parent.
 *
 * @param now Milliseconds since 1970.
 */
export function planExpiry<B extends BackupRecord>(
  contents: TargetContents<B>,
  ownHistory: History<B>,
  policy: RetentionPolicy,
  now: number,
): B[] {
  const unusableIds = unusableBackupIds(contents);
  const usableBackups = ownHistory.backups.filter(({ id }) => !unusableIds.has(id));
  // An unusable backup must not cause a usable backup to expire. But an unusable backup may become usable
  // again, for example when it returns from an archive storage class. So a backup expires only if the policy
  // drops it both with and without the unusable backups.
  const retainedBackups = new Set(planRetention(usableBackups, policy, now).keep.map(({ backup }) => backup));
  const expired = planRetention(ownHistory.backups, policy, now).drop.filter(
    (backup) => !retainedBackups.has(backup),
  );
  const isProtected = protectionPredicate(contents, ownHistory, unusableIds);
  return withoutNeededParents(contents, new Set(expired.filter((backup) => !isProtected(backup))));
}

/**
 * Returns the backups to delete when an operator discards some histories, oldest first. Backups that other
 * histories inherit or need stay.
 */
export function planDiscard<B extends BackupRecord>(
  contents: TargetContents<B>,
  discardedHistories: readonly History<B>[],
): B[] {
  const remainingHistories = contents.histories.filter((history) => !discardedHistories.includes(history));
  const backupsOfRemainingHistories = new Set(remainingHistories.flatMap(({ backups }) => backups));
  const candidates = discardedHistories.flatMap((history) => history.ownBackups);
  return withoutNeededParents(
    contents,
    new Set(candidates.filter((backup) => !backupsOfRemainingHistories.has(backup))),
  );
}

/** Returns a predicate for the backups that must stay even though the retention policy drops them. */
function protectionPredicate<B extends BackupRecord>(
  { histories, problems }: TargetContents<B>,
  ownHistory: History<B>,
  unusableIds: ReadonlySet<string>,
): (backup: B) => boolean {
  // Backups shared with another cluster that may still be running are protected, because that cluster has its
  // own retention policy.
  const possiblyRunningHistories = histories.filter(
    (history) => history !== ownHistory && !history.isReplaced,
  );
  const protectedBackups = new Set(possiblyRunningHistories.flatMap(({ backups }) => backups));
  // Walk through the clusters that this cluster began from. Only a recovery proves that the earlier cluster
  // is gone. After a restore or a start from an old disk, the earlier cluster may still be running, and just
  // have made no backup yet.
  // In each iteration, `descendant` is the newer of two histories, and `descendant.source` is where it began.
  for (let descendant = ownHistory; descendant.source !== undefined; descendant = descendant.source.history) {
    const { lineage: sourceLineage, ownBackups: sourceBackups } = descendant.source.history;
    const isSourceGone =
      supersedes(descendant.lineage, sourceLineage) ||
      lastBackupTime(ownHistory) - descendant.branch.since > SOURCE_GONE_AFTER_MS;
    if (!isSourceGone || ownHistory.ownBackups.length === 0)
      for (const backup of descendant.source.history.backups) protectedBackups.add(backup);
    if (isSameCluster(descendant.lineage, sourceLineage)) continue;
    // Protect the backups that the earlier cluster made after it was replaced. That cluster may still be
    // running without any writes. It would then back up the same state again each time that backup is
    // removed.
    for (const backup of sourceBackups)
      if (backup.createdAt > descendant.branch.since) protectedBackups.add(backup);
    if (supersedes(descendant.lineage, sourceLineage)) continue;
    const lastRestorableLink = [
      ...chainLinksById(sourceBackups.filter(({ id }) => !unusableIds.has(id))).values(),
    ].at(-1);
    if (lastRestorableLink !== undefined) protectedBackups.add(lastRestorableLink.backup);
  }
  const unreadableBackups = problems.filter(
    ({ error, manifest }) => error.code === "backup-unreadable" && !manifest,
  );
  const links = unreadableBackups.length === 0 ? undefined : chainLinksById(ownHistory.backups);
  const isClusterIdShared = ({ clusterId }: B): boolean =>
    new Set(histories.flatMap(({ lineage }) => (lineage.clusterId === clusterId ? [lineage.mark] : [])))
      .size > 1;
  return (backup) =>
    protectedBackups.has(backup) ||
    // What seems to be a gap in this backup's chain may be a backup that this process can't read.
    links?.has(backup.id) === false ||
    // The cluster identity of this backup is unknown, so the backup may belong to another cluster.
    unreadableBackups.some(({ id }) => id === backup.id) ||
    ((backup.lineage ?? backup.label)?.mark === undefined && isClusterIdShared(backup));
}

/**
 * Returns the removal candidates, except those that the chain of a remaining backup needs. Chains are
 * computed both with and without the unusable backups.
 */
function withoutNeededParents<B extends BackupRecord>(
  contents: TargetContents<B>,
  removalCandidates: Set<B>,
): B[] {
  const allBackups = contents.histories.flatMap(({ ownBackups }) => ownBackups);
  const unusableIds = unusableBackupIds(contents);
  const remainingBackups = allBackups.filter((backup) => !removalCandidates.has(backup));
  for (const links of [
    chainLinksById(allBackups),
    chainLinksById(allBackups.filter(({ id }) => !unusableIds.has(id))),
  ]) {
    const visitedBackups = new Set<B>();
    for (const { id } of remainingBackups)
      for (
        let link = links.get(id);
        link !== undefined && !visitedBackups.has(link.backup);
        link = link.previous
      ) {
        visitedBackups.add(link.backup);
        removalCandidates.delete(link.backup);
      }
  }
  return [...removalCandidates];
}
