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
   * The last log index of the backup with which the restore ends, or of the segment if that backup is a
   * merged one.
   */
  readonly index: number;
  /** An id that selects this backup or segment again, even after a merge. */
  readonly id: string;
  /** When it was made, in milliseconds since 1970. */
  readonly createdAt: number;
}

/** A chain with the time of its revision. */
export interface RestorePoint extends BackupChain {
  /** The revision was written at this time or before, in milliseconds since 1970. */
  readonly time: number;
  /**
   * For a target time: the next known revision after it. The revisions between the two may have been written
   * before or after that time. `undefined`: no backup covers the time.
   */
  readonly next: RevisionTimestamp | undefined;
  /**
   * For a target time: `revision` was read from a member without a leader, so the cluster may have had a
   * later one at `time`.
   */
  readonly isLeaderless?: boolean | undefined;
}

/** A state at which a restore can end: the end of a backup, or of one segment of a merged backup. */
export interface RestorableEnd<B extends BackupRecord> extends SegmentEnd {
  readonly link: BackupLink<B>;
}

/**
 * How far a segment's time may be from the time in the id that selects it. The agent's next segment may cover
 * a manual backup, whose id must then still select a segment.
 */
export const SEGMENT_MATCH_MS = 60_000;

/** The maximum number of revision ranges in an error message. The newest ones are shown. */
const SPANS_SHOWN_MAX = 8;

/**
 * Finds the backups for a target. Users, roles and leases have no history, so the chain ends with the backup
 * that is nearest to the target.
 *
 * @param manifests Of one history, oldest first. `planRestore` chooses it.
 * @throws {NoSuchBackupError} There is no such chain. The text lists the available revisions.
 */
export function chainTo(manifests: readonly Manifest[], target: RestoreTarget): RestorePoint {
  const links = [...chainLinksById(manifests).values()];
  const newest = links.at(-1)?.backup;
  if (newest === undefined) throw new NoSuchBackupError(noBackupsMessage(manifests));
  if (target !== "newest" && "time" in target) {
    const moment = timelineOfLinks(links).at(target.time);
    if (moment === undefined) throw new NoSuchBackupError(noBackupBeforeMessage(links, target.time));
    return { ...nearestChain(links, moment.revision, target.time), ...moment };
  }
  const chain = nearestChain(links, target === "newest" ? newest.revision : target.revision);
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
 * Returns the chain that ends with this backup, or `undefined` if there is no such backup. A segment's id
 * stays valid after a merge, if `backups` include their timestamps.
 *
 * @throws {NoSuchBackupError} A part of the chain is missing.
 */
export function findChain<B extends BackupRecord>(
  backups: readonly B[],
  id: string,
): BackupChain<B> | undefined {
  const last = backups.find((backup) => backup.id === id);
  const links = chainLinksById(backups);
  if (last === undefined) return chainToMergedSegment(backups, [...links.values()], id);
  const link = links.get(id);
  if (link !== undefined) return chainToEnd(backups, { ...endOf(last), link }, last.revision);
  const why = last.parent
    ? `its parent ${last.parent.id} is missing, or its chain is incomplete`
    : "a backup before it is missing, or its full backup is not complete yet";
  throw new NoSuchBackupError(`Backup ${id} can't be restored: ${why}`);
}

/** Finds the chain to a segment that was merged, by the time and the revision in its id. */
function chainToMergedSegment<B extends BackupRecord>(
  backups: readonly B[],
  links: readonly BackupLink<B>[],
  id: string,
): BackupChain<B> | undefined {
  const { time, revision } = parseBackupId(id) ?? {};
  if (time === undefined || revision === undefined || id.includes("-full-")) return undefined;
  const distance = (end: SegmentEnd): number => Math.abs(Math.floor(end.time / 1000) * 1000 - time);
  const candidates = endsReaching(
    links.filter(({ oldestBase }) => oldestBase !== undefined),
    revision,
  )
    .filter((end) => distance(end) <= SEGMENT_MATCH_MS)
    .reverse()
    .sort((a, b) => distance(a) - distance(b));
  const end = candidates.find((candidate) => idOfEnd({ ...candidate, revision }) === id) ?? candidates[0];
  return end && chainToEnd(backups, end, revision);
}

/**
 * All states with which a restore can end, oldest first.
 *
 * @param backups Of one history.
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

/** The ends from which a restore can reach this revision, in the order of `links`. */
function endsReaching<B extends BackupRecord>(
  links: readonly BackupLink<B>[],
  revision: number,
): RestorableEnd<B>[] {
  return links.flatMap((link) => {
    const { backup } = link;
    if (revision > backup.revision || revision < Math.min(baseRevisionOf(link), backup.revision)) return [];
    const ends = restorableEndsOfLink(link);
    // The last revision of a backup is always available. A full backup also has the earlier ones that aren't
    // compacted.
    return ends.filter(
      (end, position) =>
        end.revision === revision ||
        (end.revision > revision && revision > (ends[position - 1]?.revision ?? baseRevisionOf(link))),
    );
  });
}

/** Returns the chain that restores `revision` from this end, which must contain that revision. */
export function chainToEnd<B extends BackupRecord>(
  backups: readonly B[],
  end: RestorableEnd<B>,
  revision: number,
): BackupChain<B> {
  const { link, index, time: createdAt } = end;
  const { backup } = link;
  if (link.oldestBase === undefined)
    return { chain: linkToChain(link), revision, index, createdAt, id: backup.id };
  return {
    chain: chainInStream(backups, backup, index)!,
    revision,
    index,
    createdAt,
    id: idOfEnd({ ...end, revision }),
  };
}

/**
 * Returns the id under which a list shows the end of this chain. A point inside a backup is in no list, and
 * keeps its own id.
 */
export function listedIdOf({ chain, id }: BackupChain<BackupRecord>): string {
  const last = chain.at(-1)!;
  return id === idOfEnd(endOf(last)) ? last.id : id;
}

/** The backups that have a complete chain, by id. The map has the order of `backups`. */
export function chainLinksById<B extends BackupRecord>(
  backups: readonly B[],
): ReadonlyMap<string, BackupLink<B>> {
  const byId = new Map(backups.map((backup) => [backup.id, backup]));
  const links = new Map<string, BackupLink<B> | undefined>();
  for (const link of groupByStream(backups).flatMap(linksInStream)) links.set(link.backup.id, link);
  for (const backup of backups.filter((candidate) => !isInStream(candidate))) {
    const path: B[] = [];
    for (
      let current: B | undefined = backup;
      current !== undefined && !links.has(current.id);
      current = findParent(byId, current)
    ) {
      links.set(current.id, undefined); // stops at a cycle, which never leads to a full backup
      path.push(current);
    }
    for (const step of path.toReversed()) {
      const before = links.get(findParent(byId, step)?.id ?? "");
      if (step.parent === undefined || before !== undefined)
        links.set(step.id, { backup: step, previous: before, length: (before?.length ?? 0) + 1 });
    }
  }
  const completeLinks = backups.flatMap(({ id }) => links.get(id) ?? []);
  return new Map(completeLinks.map((link) => [link.backup.id, link]));
}

/**
 * @returns `undefined` if the parent is missing, or if its hash, revision or cluster isn't the expected one.
 */
function findParent<B extends BackupRecord>(byId: ReadonlyMap<string, B>, backup: B): B | undefined {
  const { parent, sinceRevision, clusterId } = backup;
  const before = parent && byId.get(parent.id);
  if (before === undefined || before.data.sha256 !== parent?.sha256) return undefined;
  return before.revision === sinceRevision && before.clusterId === clusterId ? before : undefined;
}

function linkToChain<B extends BackupRecord>(last: BackupLink<B>): readonly B[] {
  const chain: B[] = [];
  for (let link: BackupLink<B> | undefined = last; link !== undefined; link = link.previous)
    chain.push(link.backup);
  return chain.reverse();
}

/**
 * Chooses the chain for a revision. Among the backups that end at the revision, it takes the last one made by
 * `time`. If there is none, it takes the first that contains the revision. Among backups of the same state,
 * the shortest chain wins.
 */
function nearestChain(
  links: readonly BackupLink<Manifest>[],
  revision: number,
  time = Infinity,
): BackupChain {
  const ends = endsReaching(links, revision);
  // A restored or recovered cluster shares revisions with its source, but has other users and leases.
  const cluster = ends.at(-1)?.link.backup.clusterId;
  const clusterEnds = ends
    .filter(({ link }) => link.backup.clusterId === cluster)
    .sort((a, b) => a.revision - b.revision || a.index - b.index);
  const nearest =
    clusterEnds.findLast((end) => end.revision === revision && end.time <= time) ?? clusterEnds[0];
  const [best] = clusterEnds
    .filter((end) => end.revision === nearest?.revision && end.index === nearest.index)
    .toReversed()
    .toSorted((a, b) => a.link.length - b.link.length);
  if (best === undefined)
    throw new NoSuchBackupError(`No backup has revision ${revision}. ${describeAvailableRevisions(links)}`);
  return chainToEnd(
    links.map(({ backup }) => backup),
    best,
    revision,
  );
}

/** The times of the revisions that these backups of one history can restore. */
export function timelineOf(manifests: readonly Manifest[]): Timeline {
  return timelineOfLinks([...chainLinksById(manifests).values()]);
}

function timelineOfLinks(links: readonly BackupLink<Manifest>[]): Timeline {
  // The first segments of a merged backup may have lost their full backup.
  return new Timeline(
    links.map(({ backup, oldestBase }) =>
      oldestBase
        ? { ...backup, marks: backup.marks.filter(({ revision }) => revision >= oldestBase.revision) }
        : backup,
    ),
  );
}

/**
 * The revision after which a backup has changes that can be restored. A full backup has them since its
 * compact revision.
 */
function baseRevisionOf({ backup, oldestBase }: BackupLink<BackupRecord>): number {
  const { kind, compactRevision, sinceRevision } = backup;
  if (oldestBase !== undefined) return Math.max(sinceRevision, oldestBase.revision);
  return kind === "full" ? compactRevision : Math.max(sinceRevision, compactRevision);
}

/**
 * Describes the revisions that can be restored. Adjacent ranges are joined, because the backups of a year
 * have tens of thousands.
 */
function describeAvailableRevisions(links: readonly BackupLink<Manifest>[]): string {
  const spans: { from: number; to: number }[] = [];
  for (const span of links
    .map((link) => ({
      from: Math.min(baseRevisionOf(link) + 1, link.backup.revision),
      to: link.backup.revision,
    }))
    .toSorted((a, b) => a.from - b.from)) {
    const last = spans.at(-1);
    if (last === undefined || span.from > last.to + 1) spans.push(span);
    else last.to = Math.max(last.to, span.to);
  }
  const texts = spans
    .slice(-SPANS_SHOWN_MAX)
    .map(({ from, to }) => (from === to ? `${to}` : `${from} to ${to}`));
  return `Available: ${spans.length > SPANS_SHOWN_MAX ? "…, " : ""}${texts.join(", ")}`;
}

function noBackupBeforeMessage(links: readonly BackupLink<Manifest>[], time: number): string {
  const first = links.reduce((least, { backup }) => Math.min(least, backup.createdAt), Infinity);
  return `No backup covers ${new Date(time).toISOString()}: the first one was made at ${new Date(first).toISOString()}`;
}

function noBackupsMessage(manifests: readonly Manifest[]): string {
  return manifests.length === 0
    ? "There are no backups"
    : "There is no full backup, so nothing can be restored";
}
