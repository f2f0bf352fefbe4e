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
 * After a copy has run this long, its source is assumed to be gone. A source that is still running makes a
 * backup within minutes of seeing its copy. This time also allows for an outage of its agent.
 */
const SOURCE_GONE_AFTER_MS = 24 * 60 * 60 * 1000;

/** What is known about a target. */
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
 * Returns the backups of a history that its retention policy drops, oldest first. Remove them in the opposite
 * order.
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
  const usable = ownHistory.backups.filter(({ id }) => !unusableIds.has(id));
  // An unusable backup must not make a usable one expire. But it may become usable again, for example from an
  // archive storage class, so it still counts for the policy.
  const kept = new Set(planRetention(usable, policy, now).keep.map(({ backup }) => backup));
  const expired = planRetention(ownHistory.backups, policy, now).drop.filter((backup) => !kept.has(backup));
  const isProtected = protectionPredicate(contents, ownHistory, unusableIds);
  return withoutNeededParents(contents, new Set(expired.filter((backup) => !isProtected(backup))));
}

/**
 * Returns the backups to delete when an operator discards some histories, oldest first. Backups that other
 * histories inherit or need stay.
 */
export function planDiscard<B extends BackupRecord>(
  contents: TargetContents<B>,
  discarded: readonly History<B>[],
): B[] {
  const staying = contents.histories.filter((history) => !discarded.includes(history));
  const kept = new Set(staying.flatMap(({ backups }) => backups));
  const candidates = discarded.flatMap((history) => history.ownBackups);
  return withoutNeededParents(contents, new Set(candidates.filter((backup) => !kept.has(backup))));
}

/** Returns a predicate for the backups that must stay even though the retention policy drops them. */
function protectionPredicate<B extends BackupRecord>(
  { histories, problems }: TargetContents<B>,
  ownHistory: History<B>,
  unusableIds: ReadonlySet<string>,
): (backup: B) => boolean {
  // A cluster that may still run has a policy of its own for what it shares with this one.
  const possiblyRunning = histories.filter((history) => history !== ownHistory && !history.isReplaced);
  const protectedBackups = new Set(possiblyRunning.flatMap(({ backups }) => backups));
  // Only a recovery proves that its source is gone. The source of a restore or of an old disk may still run,
  // and just have made no backup yet.
  for (let current = ownHistory; current.source !== undefined; current = current.source.history) {
    const { lineage, ownBackups: made } = current.source.history;
    const isSourceGone =
      supersedes(current.lineage, lineage) ||
      lastBackupTime(ownHistory) - current.branch.since > SOURCE_GONE_AFTER_MS;
    if (!isSourceGone || ownHistory.ownBackups.length === 0)
      for (const backup of current.source.history.backups) protectedBackups.add(backup);
    if (isSameCluster(current.lineage, lineage)) continue;
    // An idle site that a recovery has abandoned backs up the state of the fork, and would do so again after
    // each removal.
    for (const backup of made) if (backup.createdAt > current.branch.since) protectedBackups.add(backup);
    if (supersedes(current.lineage, lineage)) continue;
    const last = [...chainLinksById(made.filter(({ id }) => !unusableIds.has(id))).values()].at(-1);
    if (last !== undefined) protectedBackups.add(last.backup);
  }
  const unreadable = problems.filter(
    ({ error, manifest }) => error.code === "backup-unreadable" && !manifest,
  );
  const links = unreadable.length === 0 ? undefined : chainLinksById(ownHistory.backups);
  const isClusterIdShared = ({ clusterId }: B): boolean =>
    new Set(histories.flatMap(({ lineage }) => (lineage.clusterId === clusterId ? [lineage.mark] : [])))
      .size > 1;
  return (backup) =>
    protectedBackups.has(backup) ||
    // What seems to be a gap in its chain may be a backup that this process can't read.
    links?.has(backup.id) === false ||
    // Its lineage is unknown, so it may be another cluster's.
    unreadable.some(({ id }) => id === backup.id) ||
    ((backup.lineage ?? backup.label)?.mark === undefined && isClusterIdShared(backup));
}

/**
 * Returns `unwanted` without the backups that a remaining backup's chain needs, whether or not the unusable
 * backups are counted.
 */
function withoutNeededParents<B extends BackupRecord>(contents: TargetContents<B>, unwanted: Set<B>): B[] {
  const all = contents.histories.flatMap(({ ownBackups: made }) => made);
  const unusableIds = unusableBackupIds(contents);
  const staying = all.filter((backup) => !unwanted.has(backup));
  for (const links of [chainLinksById(all), chainLinksById(all.filter(({ id }) => !unusableIds.has(id)))]) {
    const seen = new Set<B>();
    for (const { id } of staying)
      for (let link = links.get(id); link !== undefined && !seen.has(link.backup); link = link.previous) {
        seen.add(link.backup);
        unwanted.delete(link.backup);
      }
  }
  return [...unwanted];
}
