/**
 * Merges and reads the segments (small incremental backups) of a continuous backup. A merge only concatenates
 * the segments, so each segment stays a restore point. In the data of a merged backup, each segment consists
 * of a chunk with its last log index (8 bytes), its own chunks, and an empty chunk.
 */
import { EMPTY_BYTES, readUint64, writeUint64 } from "@quorate/base";
import type { BackupRepository } from "./backup-repository";
import type { BackupChain } from "./chain";
import { BackupCorruptError, BackupRemovedError } from "./errors";
import { inParallel } from "./in-parallel";
import {
  backupId,
  TIMESTAMPS_MAX,
  type BackupKind,
  type BackupRecord,
  type Manifest,
  type RevisionTimestamp,
} from "./manifest";
import { willBeMergedAgain } from "./merge-plan";
import { Prefetcher } from "./prefetcher";
import { incrementalsOf, endOf, isSameStream, type InStream } from "./stream";

const LOG_INDEX_BYTES = 8;

/** A chunk of rows, and the last log index of its segment. */
interface SegmentChunk {
  readonly index: number;
  readonly chunk: Uint8Array;
}

/** Wraps the chunks of one stored backup, for example to end the reading early. */
type ChunkFilter = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/**
 * Writes one merged backup with the content of all `backupsToMerge`, which are not removed.
 *
 * @param backupsToMerge Consecutive backups, as `planMerge` returns them.
 * @param randomSuffix 8 hexadecimal digits for the new backup's id.
 * @throws {BackupCorruptError} One of the backups is corrupt.
 * @throws The errors of {@link BackupRepository.write}.
 */
export async function mergeBackups(
  repository: BackupRepository,
  backupsToMerge: readonly InStream<BackupRecord>[],
  randomSuffix: string,
  filterChunks: ChunkFilter = (chunks) => chunks,
): Promise<Manifest> {
  const manifests = await inParallel(backupsToMerge, (part) => repository.find(part));
  const firstPart = backupsToMerge[0]!;
  const lastManifest = manifests.at(-1)!;
  const timestamps = mergeTimestamps(manifests);
  const segmentCount = timestamps.filter(({ index }) => index !== undefined).length;
  const sum = (field: "rows" | "rowBytes"): number =>
    backupsToMerge.reduce((total, part) => total + part[field], 0);
  const mergedManifest = {
    ...lastManifest,
    id: backupId("incremental", lastManifest.createdAt, lastManifest.revision, randomSuffix),
    sinceRevision: firstPart.sinceRevision,
    stream: { ...firstPart.stream, pieces: segmentCount },
    marks: timestamps,
    rows: sum("rows"),
    rowBytes: sum("rowBytes"),
  };
  // The merged backup is encrypted with the same key as its parts, so that one key restores a whole chain.
  const storageOptions = {
    encryption: lastManifest.encryption,
    awaitsMerge: willBeMergedAgain(mergedManifest),
  };
  return await repository.write(
    { ...mergedManifest, ...storageOptions },
    filterChunks(concatenateSegments(repository, backupsToMerge)),
    () => mergedManifest,
  );
}

function mergeTimestamps(manifests: readonly Manifest[]): RevisionTimestamp[] {
  let timestamps = manifests.flatMap((manifest, position) => {
    const previousAppliedIndex = manifests[position - 1]?.appliedIndex ?? 0;
    const ownTimestamps =
      manifest.stream?.pieces === 1 ? [...manifest.marks, endOf(manifest)] : manifest.marks;
    return ownTimestamps.filter(({ index = Infinity }) => index > previousAppliedIndex);
  });
  // The timestamps exceed the limit only if the backup target was unreachable for days. Every other timestamp
  // is then dropped, except for those that mark the end of a segment.
  while (timestamps.length > TIMESTAMPS_MAX)
    timestamps = timestamps.filter(({ index }, position) => index !== undefined || position % 2 === 1);
  return timestamps;
}

async function* concatenateSegments(
  repository: BackupRepository,
  backupsToMerge: readonly BackupRecord[],
): AsyncGenerator<Uint8Array> {
  let lastLogIndexOfSegment: number | undefined;
  for (const [position, part] of backupsToMerge.entries())
    for await (const { index, chunk } of readSegmentChunks(repository, part)) {
      if (index <= (backupsToMerge[position - 1]?.appliedIndex ?? 0)) continue;
      if (index !== lastLogIndexOfSegment) {
        if (lastLogIndexOfSegment !== undefined) yield EMPTY_BYTES;
        const segmentHeader = new Uint8Array(LOG_INDEX_BYTES);
        lastLogIndexOfSegment = index;
        writeUint64(segmentHeader, 0, index);
        yield segmentHeader;
      }
      yield chunk;
    }
  yield EMPTY_BYTES;
}

async function* readSegmentChunks(
  repository: Pick<BackupRepository, "read">,
  backup: BackupRecord,
): AsyncGenerator<SegmentChunk> {
  const isMerged = (backup.stream?.pieces ?? 1) > 1;
  let lastLogIndexOfSegment = isMerged ? undefined : backup.appliedIndex;
  for await (const chunk of repository.read(backup)) {
    if (lastLogIndexOfSegment === undefined && chunk.length !== LOG_INDEX_BYTES)
      throw new BackupCorruptError(backup.id, "a piece of it doesn't say where it ends");
    if (lastLogIndexOfSegment === undefined) lastLogIndexOfSegment = readUint64(chunk, 0);
    else if (chunk.length > 0) yield { index: lastLogIndexOfSegment, chunk };
    else if (isMerged) lastLogIndexOfSegment = undefined;
  }
}

/**
 * Returns the data that a restore reads, the full backup first. All segments of a continuous backup are
 * returned as one incremental backup, with an empty chunk between segments.
 */
export function readChain(
  repository: BackupRepository,
  point: Pick<BackupChain<BackupRecord>, "chain" | "index">,
): { readonly kind: BackupKind; readonly chunks: AsyncIterable<Uint8Array> }[] {
  const [fullBackup, ...incrementalBackups] = point.chain as readonly [BackupRecord, ...BackupRecord[]];
  if (fullBackup.stream === undefined || incrementalBackups.length === 0) {
    const prefetcher = new Prefetcher(repository, point.chain);
    return point.chain.map((backup) => ({ kind: backup.kind, chunks: prefetcher.read(backup) }));
  }
  return [
    { kind: "full", chunks: repository.read(fullBackup) },
    {
      kind: "incremental",
      chunks: readSegments(repository, incrementalBackups, fullBackup.appliedIndex, point.index),
    },
  ];
}

/**
 * Returns the chunks of the final backup or segment of a restore. These chunks hold the cluster's members and
 * users at the restore point.
 */
export function readLastOfChain(
  repository: BackupRepository,
  { chain, index }: BackupChain<BackupRecord>,
): AsyncIterable<Uint8Array> {
  const finalBackup = chain.at(-1)!;
  const isSegment = finalBackup.stream !== undefined && finalBackup.kind === "incremental";
  return isSegment ? readSegments(repository, [finalBackup], index - 1, index) : repository.read(finalBackup);
}

/**
 * Reads the continuous-backup segments that end after the log index `afterIndex`, up to the first segment
 * that contains `upToIndex`. The agent may merge these segments meanwhile, and they are then read from the
 * merged backup.
 */
async function* readSegments(
  repository: BackupRepository,
  chain: readonly BackupRecord[],
  afterIndex: number,
  upToIndex: number,
): AsyncGenerator<Uint8Array> {
  let backups = chain;
  let reachedLogIndex = afterIndex;
  let prefetcher = new Prefetcher(repository, backups);
  const removalErrorsById = new Map<string, BackupRemovedError>();
  while (reachedLogIndex < upToIndex) {
    const indexBeforeBackup = reachedLogIndex;
    const nextBackup = backups.find(
      ({ id, stream, appliedIndex }) =>
        stream!.sinceIndex <= indexBeforeBackup &&
        appliedIndex > indexBeforeBackup &&
        !removalErrorsById.has(id),
    );
    if (nextBackup === undefined)
      throw [...removalErrorsById.values()].at(-1) ?? new BackupRemovedError(chain.at(-1)!.id);
    try {
      // The backup is always read to its end, because its hash is checked only then.
      for await (const { index, chunk } of readSegmentChunks(prefetcher, nextBackup)) {
        if (index <= indexBeforeBackup || (index > reachedLogIndex && reachedLogIndex >= upToIndex)) continue;
        if (index > reachedLogIndex && reachedLogIndex > afterIndex) yield EMPTY_BYTES;
        reachedLogIndex = index;
        yield chunk;
      }
      if (reachedLogIndex === indexBeforeBackup)
        throw new BackupCorruptError(nextBackup.id, "its last piece is missing");
    } catch (error) {
      if (!(error instanceof BackupRemovedError) || reachedLogIndex > indexBeforeBackup) throw error;
      removalErrorsById.set(nextBackup.id, error);
      backups = incrementalsOf((await repository.list(() => false)).manifests).filter((backup) =>
        isSameStream(backup, nextBackup),
      );
      prefetcher = new Prefetcher(repository, backups);
    }
  }
}
