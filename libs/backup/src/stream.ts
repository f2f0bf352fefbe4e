/**
 * Finds restore chains among the backups of a stream.
 *
 * A continuous backup writes a small segment each second, and later merges the segments. It also makes full
 * backups without stopping. So an incremental backup can't name its parent: the parent will be merged, and a
 * better one may be finished minutes later. Instead, all backups of one unbroken history share a stream id,
 * and each incremental one says which log entries it covers. Any full backup and any incremental ones that
 * leave no gap after it make a chain. They may overlap, because a restore skips what it already has.
 */
import {
  backupId,
  type BackupRecord,
  type Manifest,
  type RevisionTimestamp,
  type StreamPosition,
} from "./manifest";

export type InStream<B extends BackupRecord> = B & { readonly stream: StreamPosition };

/** The end of a segment: a state that a restore can reach, including its users and leases. */
export type SegmentEnd = Required<RevisionTimestamp>;

/** A restorable backup and the one before it in its chain. */
export interface BackupLink<B extends BackupRecord> {
  readonly backup: B;
  readonly previous: BackupLink<B> | undefined;
  /** The number of backups that a restore needs. */
  readonly length: number;
  /**
   * In a stream: the oldest full backup from which this backup can be reached. Newer full backups may lie
   * inside a merged backup, whose earlier segments still need this one.
   */
  readonly oldestBase?: B;
}

export function isInStream<B extends BackupRecord>(backup: B): backup is InStream<B> {
  return backup.stream !== undefined;
}

/** Groups backups by stream. Each group is sorted by applied index. */
export function groupByStream<B extends BackupRecord>(backups: readonly B[]): InStream<B>[][] {
  const streams = new Map<string, InStream<B>[]>();
  for (const backup of backups.filter(isInStream)) {
    const name = `${backup.clusterId} ${backup.stream.id}`;
    streams.getOrInsert(name, []).push(backup);
  }
  return [...streams.values()].map((stream) => stream.sort((a, b) => a.appliedIndex - b.appliedIndex));
}

/**
 * Returns the incremental backups whose log entries another backup also has: mostly segments that were
 * merged. Nothing needs them. Between two with the same entries the id decides, so two agents never each
 * remove the other's.
 *
 * @param unusableIds The ids of backups whose data can't be used. They cover nothing.
 */
export function findCoveredBackups<B extends BackupRecord>(
  backups: readonly B[],
  unusableIds: ReadonlySet<string> = new Set(),
): ReadonlySet<B> {
  const covered = new Set<B>();
  for (const stream of groupByStream(backups)) {
    let coveredIndex = 0;
    const widestFirst = incrementalsOf(stream).sort(
      (a, b) =>
        a.stream.sinceIndex - b.stream.sinceIndex ||
        b.appliedIndex - a.appliedIndex ||
        (a.id < b.id ? -1 : 1),
    );
    for (const backup of widestFirst) {
      if (backup.appliedIndex <= coveredIndex) covered.add(backup);
      else if (!unusableIds.has(backup.id)) coveredIndex = backup.appliedIndex;
    }
  }
  return covered;
}

export function incrementalsOf<B extends BackupRecord>(stream: readonly B[]): B[] {
  return stream.filter(({ kind }) => kind === "incremental");
}

/**
 * The links of the restorable backups of one stream.
 *
 * @param stream From {@link groupByStream}, without covered backups.
 */
export function linksInStream<B extends BackupRecord>(stream: readonly InStream<B>[]): BackupLink<B>[] {
  const fulls = stream.filter(({ kind }) => kind === "full");
  const links: BackupLink<B>[] = fulls.map((backup) => ({ backup, previous: undefined, length: 1 }));
  let previous: BackupLink<B> | undefined;
  for (const backup of incrementalsOf(stream)) {
    const { sinceIndex } = backup.stream;
    const first = fulls.findIndex(({ appliedIndex }) => appliedIndex >= sinceIndex);
    const last = fulls.findLastIndex(({ appliedIndex }) => appliedIndex <= backup.appliedIndex);
    const hasBase = first >= 0 && first <= last;
    if (previous !== undefined && previous.backup.appliedIndex < sinceIndex) previous = undefined;
    const before = hasBase ? links[last] : previous;
    if (before === undefined) continue;
    previous = {
      backup,
      previous: before,
      length: before.length + 1,
      oldestBase: previous?.oldestBase ?? fulls[first]!,
    };
    links.push(previous);
  }
  return links;
}

/**
 * Returns the shortest chain to a log entry, which may lie within its last backup; `undefined` if it has a
 * hole.
 *
 * @param anyOfStream Any backup of the stream.
 */
export function chainInStream<B extends BackupRecord>(
  backups: readonly B[],
  anyOfStream: B,
  index: number,
): B[] | undefined {
  const [stream = []] = groupByStream(backups.filter((backup) => isSameStream(backup, anyOfStream)));
  const base = stream.findLast(({ kind, appliedIndex }) => kind === "full" && appliedIndex <= index);
  if (base === undefined) return undefined;
  const chain: B[] = [base];
  for (const backup of incrementalsOf(stream)) {
    const reachedIndex = chain.at(-1)!.appliedIndex;
    if (
      reachedIndex < index &&
      backup.stream.sinceIndex <= reachedIndex &&
      backup.appliedIndex > reachedIndex
    )
      chain.push(backup);
  }
  return chain.at(-1)!.appliedIndex >= index ? chain : undefined;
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
  const ends = (backup.marks ?? []).filter((mark): mark is SegmentEnd => mark.index !== undefined);
  return ends.length > 0 ? ends : [endOf(backup)];
}

export function endOf({ createdAt, revision, appliedIndex }: BackupRecord): SegmentEnd {
  return { time: createdAt, revision, index: appliedIndex };
}

/**
 * Returns an id for the end of a segment that is the same before and after a merge. Members that are restored
 * minutes apart must agree on it.
 */
export function idOfEnd({ time, revision, index }: SegmentEnd): string {
  return backupId("incremental", time, revision, (index % 2 ** 32).toString(16).padStart(8, "0"));
}
