/**
 * Finds restore chains among the backups of a stream, which is the unbroken series of backups that a
 * continuous backup writes.
 *
 * A continuous backup writes a small incremental backup (a segment) each second, and later merges the
 * segments. It also makes full backups without stopping. So an incremental backup can't name its parent: the
 * parent will be merged, and a better base may be finished minutes later. Instead, all backups of a stream
 * share a stream id, and each incremental backup says which log entries it covers. A chain consists of any
 * full backup and any incremental backups that follow it without a gap. The backups may overlap, because a
 * restore skips what it already has.
 */
import {
  backupId,
  type BackupRecord,
  type Manifest,
  type RevisionTimestamp,
  type StreamPosition,
} from "./manifest";

export type InStream<B extends BackupRecord> = B & { readonly stream: StreamPosition };

/**
 * The end of a continuous-backup segment. A restore can reach exactly this state, including its users and
 * leases.
 */
export type SegmentEnd = Required<RevisionTimestamp>;

/** A link in a restore chain: a restorable backup, and the link of the backup that it is based on. */
export interface BackupLink<B extends BackupRecord> {
  readonly backup: B;
  readonly previous: BackupLink<B> | undefined;
  /** The number of backups that a restore needs. */
  readonly length: number;
  /**
   * For a part of a continuous backup: the oldest full backup from which a restore can reach this backup. The
   * chain (`previous`) may begin at a newer full backup, which was taken while this backup's segments were
   * being written. A restore to one of the earlier segments needs the older full backup.
   */
  readonly oldestBase?: B;
}

export function isInStream<B extends BackupRecord>(backup: B): backup is InStream<B> {
  return backup.stream !== undefined;
}

/**
 * Groups backups by the continuous backup (stream) that they belong to. Each group is sorted by applied
 * index.
 */
export function groupByStream<B extends BackupRecord>(backups: readonly B[]): InStream<B>[][] {
  const streams = new Map<string, InStream<B>[]>();
  for (const backup of backups.filter(isInStream)) {
    const streamKey = `${backup.clusterId} ${backup.stream.id}`;
    streams.getOrInsert(streamKey, []).push(backup);
  }
  return [...streams.values()].map((stream) => stream.sort((a, b) => a.appliedIndex - b.appliedIndex));
}

/**
 * Returns the redundant incremental backups, whose log entries another backup also has. Most are segments
 * that were merged. If two backups have the same entries, the id decides which is redundant, so that two
 * agents never remove each other's backup.
 *
 * @param unusableIds The ids of backups whose data can't be used. Such backups make no other backup
 *   redundant.
 */
export function findCoveredBackups<B extends BackupRecord>(
  backups: readonly B[],
  unusableIds: ReadonlySet<string> = new Set(),
): ReadonlySet<B> {
  const coveredBackups = new Set<B>();
  for (const stream of groupByStream(backups)) {
    let highestCoveredIndex = 0;
    const backupsByStartIndex = incrementalsOf(stream).sort(
      (a, b) =>
        a.stream.sinceIndex - b.stream.sinceIndex ||
        b.appliedIndex - a.appliedIndex ||
        (a.id < b.id ? -1 : 1),
    );
    for (const backup of backupsByStartIndex) {
      if (backup.appliedIndex <= highestCoveredIndex) coveredBackups.add(backup);
      else if (!unusableIds.has(backup.id)) highestCoveredIndex = backup.appliedIndex;
    }
  }
  return coveredBackups;
}

export function incrementalsOf<B extends BackupRecord>(stream: readonly B[]): B[] {
  return stream.filter(({ kind }) => kind === "incremental");
}

/**
 * Returns a chain link for each restorable backup of one continuous backup.
 *
 * @param stream A group from {@link groupByStream}, without the backups that a merged backup has replaced.
 */
export function linksInStream<B extends BackupRecord>(stream: readonly InStream<B>[]): BackupLink<B>[] {
  const fullBackups = stream.filter(({ kind }) => kind === "full");
  const links: BackupLink<B>[] = fullBackups.map((backup) => ({ backup, previous: undefined, length: 1 }));
  let previousLink: BackupLink<B> | undefined;
  for (const backup of incrementalsOf(stream)) {
    const { sinceIndex } = backup.stream;
    const firstBasePosition = fullBackups.findIndex(({ appliedIndex }) => appliedIndex >= sinceIndex);
    const lastBasePosition = fullBackups.findLastIndex(
      ({ appliedIndex }) => appliedIndex <= backup.appliedIndex,
    );
    const hasFullBackupAsBase = firstBasePosition >= 0 && firstBasePosition <= lastBasePosition;
    if (previousLink !== undefined && previousLink.backup.appliedIndex < sinceIndex) previousLink = undefined;
    const parentLink = hasFullBackupAsBase ? links[lastBasePosition] : previousLink;
    if (parentLink === undefined) continue;
    previousLink = {
      backup,
      previous: parentLink,
      length: parentLink.length + 1,
      oldestBase: previousLink?.oldestBase ?? fullBackups[firstBasePosition]!,
    };
    links.push(previousLink);
  }
  return links;
}

/**
 * Returns the shortest chain of backups that reaches a log index, or `undefined` if the chain has a gap. The
 * index may lie in the middle of the final backup.
 *
 * @param anyBackupOfStream Any part of the continuous backup (stream) in which to search.
 */
export function chainInStream<B extends BackupRecord>(
  backups: readonly B[],
  anyBackupOfStream: B,
  logIndex: number,
): B[] | undefined {
  const [stream = []] = groupByStream(backups.filter((backup) => isSameStream(backup, anyBackupOfStream)));
  const fullBackup = stream.findLast(({ kind, appliedIndex }) => kind === "full" && appliedIndex <= logIndex);
  if (fullBackup === undefined) return undefined;
  const chain: B[] = [fullBackup];
  for (const backup of incrementalsOf(stream)) {
    const reachedIndex = chain.at(-1)!.appliedIndex;
    if (
      reachedIndex < logIndex &&
      backup.stream.sinceIndex <= reachedIndex &&
      backup.appliedIndex > reachedIndex
    )
      chain.push(backup);
  }
  return chain.at(-1)!.appliedIndex >= logIndex ? chain : undefined;
}

export function isSameStream(first: BackupRecord, second: BackupRecord): boolean {
  return (
    first.stream !== undefined &&
    first.stream.id === second.stream?.id &&
    first.clusterId === second.clusterId
  );
}

/** Returns the ends of all segments of a backup. A backup that was not merged is a single segment. */
export function segmentEndsOf(backup: BackupRecord & Partial<Pick<Manifest, "marks">>): SegmentEnd[] {
  const segmentEnds = (backup.marks ?? []).filter(
    (timestamp): timestamp is SegmentEnd => timestamp.index !== undefined,
  );
  return segmentEnds.length > 0 ? segmentEnds : [endOf(backup)];
}

export function endOf({ createdAt, revision, appliedIndex }: BackupRecord): SegmentEnd {
  return { time: createdAt, revision, index: appliedIndex };
}

/**
 * Returns a backup id for the end of a continuous-backup segment. The id is the same before and after the
 * segment is merged, because members that are restored minutes apart must agree on it.
 */
export function idOfEnd({ time, revision, index }: SegmentEnd): string {
  return backupId("incremental", time, revision, (index % 2 ** 32).toString(16).padStart(8, "0"));
}
