import { NoSuchBackupError } from "./errors";
import { parseBackupId, type BackupRecord, type Manifest, type RevisionTimestamp } from "./manifest";
import {
  chainInStream,
  endOf,
  idOfEnd,
  isInStream,
  linksInStream,
  segmentEndsOf,
  groupByStream,
  type BackupLink,
  type SegmentEnd,
} from "./stream";
import { Timeline } from "./timeline";

/** The revision or time to which a cluster will be restored. */
export type RestoreTarget =
  | { readonly revision: number }
  /** Milliseconds since 1970. The target is the last revision known to exist at that time. */
  | { readonly time: number }
  | "newest";

/** The backups to restore in order, the full one first. */
export interface BackupChain<B extends BackupRecord = Manifest> {
  readonly chain: readonly B[];
  /** The revision at which the restore stops. The last backup may go further. */
  readonly revision: number;
  /**
   * The Raft log index at which the restore ends. Normally it is the last index of the chain's final backup.
   * If that backup was merged from segments, it is the last index of the segment at which the restore stops.
   */
  readonly index: number;
  /**
   * The id of the backup or segment at which the restore stops. The id can be given to a later restore to
   * select the same point, even after the segment has been merged.
   */
  readonly id: string;
  /** When the final backup or segment was made, in milliseconds since 1970. */
  readonly createdAt: number;
}

/** A chain of backups to restore, together with the time of the revision at which the restore stops. */
export interface RestorePoint extends BackupChain {
  /** The revision was written at this time or before, in milliseconds since 1970. */
  readonly time: number;
  /**
   * For a restore to a time: the first revision that is known to be later than that time. The revisions
   * between `revision` and this revision may have been written before or after that time. `undefined` if no
   * backup covers the time.
   */
  readonly next: RevisionTimestamp | undefined;
  /**
   * For a restore to a time: true if `revision` was read from a member that had no leader. The cluster may
   * then have had a later revision at `time`.
   */
  readonly isLeaderless?: boolean | undefined;
}

/** A state at which a restore can end: the end of a backup, or of one segment of a merged backup. */
export interface RestorableEnd<B extends BackupRecord> extends SegmentEnd {
  /** The backup in which the state lies, linked to the earlier backups that a restore needs. */
  readonly link: BackupLink<B>;
}

/**
 * The maximum time difference when a backup id is looked up among the segments of a merged backup. The times
 * need not be equal, because the agent's next segment may replace a manual backup. The id of the manual
 * backup must then select that segment.
 */
export const SEGMENT_MATCH_TOLERANCE_MS = 60_000;

/** The maximum number of revision ranges in an error message. The newest ones are shown. */
const REVISION_RANGES_SHOWN_MAX = 8;

/**
 * Finds the chain of backups that restores a target revision or time. Users, roles and leases can only be
 * restored as they were at the end of a backup, because they have no old revisions. So the chain ends with
 * the backup that is nearest to the target.
 *
 * @param manifests The manifests of one cluster history, oldest first. `planRestore` chooses the history.
 * @throws {NoSuchBackupError} There is no such chain. The message lists the available revisions.
 */
export function findChainToTarget(manifests: readonly Manifest[], target: RestoreTarget): RestorePoint {
  const links = [...chainLinksById(manifests).values()];
  const newestBackup = links.at(-1)?.backup;
  if (newestBackup === undefined) throw new NoSuchBackupError(noBackupsMessage(manifests));
  if (target !== "newest" && "time" in target) {
    const revisionAtTime = timelineOfLinks(links).at(target.time);
    if (revisionAtTime === undefined) throw new NoSuchBackupError(noBackupBeforeMessage(links, target.time));
    return { ...nearestChain(links, revisionAtTime.revision, target.time), ...revisionAtTime };
  }
  const chain = nearestChain(links, target === "newest" ? newestBackup.revision : target.revision);
  return {
    ...chain,
    time: timelineOfLinks(links).writtenBy(chain.revision) ?? chain.createdAt,
    next: undefined,
  };
}

/**
 * The chain that ends with this backup.
 *
 * @throws {NoSuchBackupError} The backup or a part of its chain is missing.
 */
export function requireChain<B extends BackupRecord>(backups: readonly B[], id: string): BackupChain<B> {
  const chain = findChain(backups, id);
  if (chain === undefined) throw new NoSuchBackupError(`There is no backup ${id}`);
  return chain;
}

/**
 * Returns the chain of backups that ends with this backup id, or `undefined` if there is no such backup. The
 * id of a continuous-backup segment stays valid after the segment is merged, provided that `backups` include
 * their timestamps.
 *
 * @throws {NoSuchBackupError} A part of the chain is missing.
 */
export function findChain<B extends BackupRecord>(
  backups: readonly B[],
  id: string,
): BackupChain<B> | undefined {
  const finalBackup = backups.find((backup) => backup.id === id);
  const links = chainLinksById(backups);
  if (finalBackup === undefined) return chainToMergedSegment(backups, [...links.values()], id);
  const link = links.get(id);
  if (link !== undefined) return chainToEnd(backups, { ...endOf(finalBackup), link }, finalBackup.revision);
  const reason = finalBackup.parent
    ? `its parent ${finalBackup.parent.id} is missing, or its chain is incomplete`
    : "a backup before it is missing, or its full backup is not complete yet";
  throw new NoSuchBackupError(`Backup ${id} can't be restored: ${reason}`);
}

/**
 * Finds the chain to a continuous-backup segment that has since been merged into a larger backup. The segment
 * is identified by the time and the revision in its id.
 */
function chainToMergedSegment<B extends BackupRecord>(
  backups: readonly B[],
  links: readonly BackupLink<B>[],
  id: string,
): BackupChain<B> | undefined {
  const { time, revision } = parseBackupId(id) ?? {};
  if (time === undefined || revision === undefined || id.includes("-full-")) return undefined;
  const timeDistanceMs = (end: SegmentEnd): number => Math.abs(Math.floor(end.time / 1000) * 1000 - time);
  const candidates = findEndsContainingRevision(
    links.filter(({ oldestBase }) => oldestBase !== undefined),
    revision,
  )
    .filter((segmentEnd) => timeDistanceMs(segmentEnd) <= SEGMENT_MATCH_TOLERANCE_MS)
    .reverse()
    .sort((a, b) => timeDistanceMs(a) - timeDistanceMs(b));
  const segmentEnd =
    candidates.find((candidate) => idOfEnd({ ...candidate, revision }) === id) ?? candidates[0];
  return segmentEnd && chainToEnd(backups, segmentEnd, revision);
}

/**
 * Returns all states at which a restore can end, oldest first.
 *
 * @param backups The backups of one cluster history.
 */
export function restorableEnds<B extends BackupRecord>(backups: readonly B[]): RestorableEnd<B>[] {
  return [...chainLinksById(backups).values()]
    .flatMap(restorableEndsOfLink)
    .sort((a, b) => a.revision - b.revision || a.index - b.index);
}

function restorableEndsOfLink<B extends BackupRecord>(link: BackupLink<B>): RestorableEnd<B>[] {
  return segmentEndsOf(link.backup)
    .filter(({ index }) => index >= (link.oldestBase?.appliedIndex ?? 0))
    .map((end) => ({ ...end, link }));
}

/**
 * Returns the restore points (ends of backups or of their segments) that contain this revision, in the order
 * of `links`.
 */
function findEndsContainingRevision<B extends BackupRecord>(
  links: readonly BackupLink<B>[],
  revision: number,
): RestorableEnd<B>[] {
  return links.flatMap((link) => {
    const { backup } = link;
    if (revision > backup.revision || revision < Math.min(baseRevisionOf(link), backup.revision)) return [];
    const restorePoints = restorableEndsOfLink(link);
    // The last revision of a backup can always be restored. A full backup also has all earlier revisions that
    // weren't compacted.
    return restorePoints.filter(
      (end, position) =>
        end.revision === revision ||
        (end.revision > revision &&
          revision > (restorePoints[position - 1]?.revision ?? baseRevisionOf(link))),
    );
  });
}

/**
 * Returns the chain of backups that restores `revision`. `restorePoint` is the end of the backup or segment
 * that contains the revision.
 */
export function chainToEnd<B extends BackupRecord>(
  backups: readonly B[],
  restorePoint: RestorableEnd<B>,
  revision: number,
): BackupChain<B> {
  const { link, index, time: createdAt } = restorePoint;
  const { backup } = link;
  if (link.oldestBase === undefined)
    return { chain: linkToChain(link), revision, index, createdAt, id: backup.id };
  return {
    chain: chainInStream(backups, backup, index)!,
    revision,
    index,
    createdAt,
    id: idOfEnd({ ...restorePoint, revision }),
  };
}

/**
 * Returns the id by which the list of backups refers to the end of this chain. If the chain stops at the end
 * of its final backup, that is the backup's id. If it stops in the middle of that backup, the list has no
 * such entry, so the chain's own id is returned.
 */
export function listedIdOf({ chain, id }: BackupChain<BackupRecord>): string {
  const finalBackup = chain.at(-1)!;
  return id === idOfEnd(endOf(finalBackup)) ? finalBackup.id : id;
}

/**
 * Returns a link for each backup that has a complete chain back to a full backup. A link is a node of a
 * linked list: it holds a backup and points to the previous link of the chain. The map is keyed by backup id,
 * and has the order of `backups`.
 */
export function chainLinksById<B extends BackupRecord>(
  backups: readonly B[],
): ReadonlyMap<string, BackupLink<B>> {
  const backupsById = new Map(backups.map((backup) => [backup.id, backup]));
  const links = new Map<string, BackupLink<B> | undefined>();
  for (const link of groupByStream(backups).flatMap(linksInStream)) links.set(link.backup.id, link);
  for (const backup of backups.filter((candidate) => !isInStream(candidate))) {
    const ancestorsWithoutLink: B[] = [];
    for (
      let current: B | undefined = backup;
      current !== undefined && !links.has(current.id);
      current = findParent(backupsById, current)
    ) {
      // Marks the backup as visited, so that the loop ends if the parents form a cycle.
      links.set(current.id, undefined);
      ancestorsWithoutLink.push(current);
    }
    for (const chainBackup of ancestorsWithoutLink.toReversed()) {
      const parentLink = links.get(findParent(backupsById, chainBackup)?.id ?? "");
      if (chainBackup.parent === undefined || parentLink !== undefined)
        links.set(chainBackup.id, {
          backup: chainBackup,
          previous: parentLink,
          length: (parentLink?.length ?? 0) + 1,
        });
    }
  }
  const completeLinks = backups.flatMap(({ id }) => links.get(id) ?? []);
  return new Map(completeLinks.map((link) => [link.backup.id, link]));
}

/**
 * Returns the parent of an incremental backup. The result is `undefined` if the parent is missing, or has an
 * unexpected hash, revision or cluster id.
 */
function findParent<B extends BackupRecord>(backupsById: ReadonlyMap<string, B>, backup: B): B | undefined {
  const { parent, sinceRevision, clusterId } = backup;
  const parentBackup = parent && backupsById.get(parent.id);
  if (parentBackup === undefined || parentBackup.data.sha256 !== parent?.sha256) return undefined;
  return parentBackup.revision === sinceRevision && parentBackup.clusterId === clusterId
    ? parentBackup
    : undefined;
}

function linkToChain<B extends BackupRecord>(finalLink: BackupLink<B>): readonly B[] {
  const chain: B[] = [];
  for (let link: BackupLink<B> | undefined = finalLink; link !== undefined; link = link.previous)
    chain.push(link.backup);
  return chain.reverse();
}

/**
 * Chooses the chain of backups for a revision. The first choice is the last backup that ends exactly at the
 * revision and was made by `time`. The second choice is the first backup that contains the revision. Among
 * backups of the same state, the shortest chain wins.
 */
function nearestChain(
  links: readonly BackupLink<Manifest>[],
  revision: number,
  time = Infinity,
): BackupChain {
  const restorePoints = findEndsContainingRevision(links, revision);
  // Use the backups of only one cluster. A restored or recovered cluster shares revisions with the cluster
  // that it came from, but has other users and leases.
  const newestClusterId = restorePoints.at(-1)?.link.backup.clusterId;
  const pointsOfNewestCluster = restorePoints
    .filter(({ link }) => link.backup.clusterId === newestClusterId)
    .sort((a, b) => a.revision - b.revision || a.index - b.index);
  const nearestPoint =
    pointsOfNewestCluster.findLast((end) => end.revision === revision && end.time <= time) ??
    pointsOfNewestCluster[0];
  const [pointWithShortestChain] = pointsOfNewestCluster
    .filter((end) => end.revision === nearestPoint?.revision && end.index === nearestPoint.index)
    .toReversed()
    .toSorted((a, b) => a.link.length - b.link.length);
  if (pointWithShortestChain === undefined)
    throw new NoSuchBackupError(`No backup has revision ${revision}. ${describeAvailableRevisions(links)}`);
  return chainToEnd(
    links.map(({ backup }) => backup),
    pointWithShortestChain,
    revision,
  );
}

/**
 * Returns a timeline that maps between times and the restorable revisions, for the backups of one cluster
 * history.
 */
export function timelineOf(manifests: readonly Manifest[]): Timeline {
  return timelineOfLinks([...chainLinksById(manifests).values()]);
}

function timelineOfLinks(links: readonly BackupLink<Manifest>[]): Timeline {
  // Drop the timestamps from before the oldest full backup. The first segments of a merged backup can't be
  // restored if the full backup that they were based on is gone.
  return new Timeline(
    links.map(({ backup, oldestBase }) =>
      oldestBase
        ? { ...backup, marks: backup.marks.filter(({ revision }) => revision >= oldestBase.revision) }
        : backup,
    ),
  );
}

/**
 * Returns the revision after which a backup's changes can be restored. For a full backup, that is its compact
 * revision.
 */
function baseRevisionOf({ backup, oldestBase }: BackupLink<BackupRecord>): number {
  const { kind, compactRevision, sinceRevision } = backup;
  if (oldestBase !== undefined) return Math.max(sinceRevision, oldestBase.revision);
  return kind === "full" ? compactRevision : Math.max(sinceRevision, compactRevision);
}

/**
 * Describes the revisions that can be restored. Adjacent ranges are joined, because a year of backups has
 * tens of thousands of ranges.
 */
function describeAvailableRevisions(links: readonly BackupLink<Manifest>[]): string {
  const revisionRanges: { from: number; to: number }[] = [];
  for (const rangeOfBackup of links
    .map((link) => ({
      from: Math.min(baseRevisionOf(link) + 1, link.backup.revision),
      to: link.backup.revision,
    }))
    .toSorted((a, b) => a.from - b.from)) {
    const lastRange = revisionRanges.at(-1);
    if (lastRange === undefined || rangeOfBackup.from > lastRange.to + 1) revisionRanges.push(rangeOfBackup);
    else lastRange.to = Math.max(lastRange.to, rangeOfBackup.to);
  }
  const rangeTexts = revisionRanges
    .slice(-REVISION_RANGES_SHOWN_MAX)
    .map(({ from, to }) => (from === to ? `${to}` : `${from} to ${to}`));
  return `Available: ${revisionRanges.length > REVISION_RANGES_SHOWN_MAX ? "…, " : ""}${rangeTexts.join(", ")}`;
}

function noBackupBeforeMessage(links: readonly BackupLink<Manifest>[], time: number): string {
  const firstBackupTime = links.reduce(
    (earliest, { backup }) => Math.min(earliest, backup.createdAt),
    Infinity,
  );
  return `No backup covers ${new Date(time).toISOString()}: the first one was made at ${new Date(firstBackupTime).toISOString()}`;
}

function noBackupsMessage(manifests: readonly Manifest[]): string {
  return manifests.length === 0
    ? "There are no backups"
    : "There is no full backup, so nothing can be restored";
}
