/**
 * Merges and reads the segments of a stream. A merge only concatenates them, so each segment stays a restore
 * point. In the data of a merged backup, a segment is a chunk with its last log index (8 bytes), then its own
 * chunks, then an empty chunk.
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

const INDEX_BYTES = 8;

/** A chunk of rows, and the last log index of its segment. */
interface SegmentChunk {
  readonly index: number;
  readonly chunk: Uint8Array;
}

/** Wraps the chunks of one stored backup, for example to end the reading early. */
type ChunkFilter = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/**
 * Writes one backup that covers `parts`, and leaves them in place.
 *
 * @param parts From `planMerge`.
 * @param random 8 hexadecimal digits.
 * @throws {BackupCorruptError} A part is corrupt.
 * @throws As {@link BackupRepository.write} does.
 */
export async function mergeBackups(
  repository: BackupRepository,
  parts: readonly InStream<BackupRecord>[],
  random: string,
  filterChunks: ChunkFilter = (chunks) => chunks,
): Promise<Manifest> {
  const manifests = await inParallel(parts, (part) => repository.find(part));
  const first = parts[0]!;
  const last = manifests.at(-1)!;
  const timestamps = mergeTimestamps(manifests);
  const segmentCount = timestamps.filter(({ index }) => index !== undefined).length;
  const sum = (field: "rows" | "rowBytes"): number => parts.reduce((total, part) => total + part[field], 0);
  const merged = {
    ...last,
    id: backupId("incremental", last.createdAt, last.revision, random),
    sinceRevision: first.sinceRevision,
    stream: { ...first.stream, pieces: segmentCount },
    marks: timestamps,
    rows: sum("rows"),
    rowBytes: sum("rowBytes"),
  };
  // It keeps the key of its parts, so that one key restores a whole chain.
  const storageOptions = { encryption: last.encryption, awaitsMerge: willBeMergedAgain(merged) };
  return await repository.write(
    { ...merged, ...storageOptions },
    filterChunks(concatenateSegments(repository, parts)),
    () => merged,
  );
}

function mergeTimestamps(manifests: readonly Manifest[]): RevisionTimestamp[] {
  let timestamps = manifests.flatMap((manifest, position) => {
    const reached = manifests[position - 1]?.appliedIndex ?? 0;
    const own = manifest.stream?.pieces === 1 ? [...manifest.marks, endOf(manifest)] : manifest.marks;
    return own.filter(({ index = Infinity }) => index > reached);
  });
  // Too many timestamps occur only after the target was unreachable for days. They are then thinned out.
  while (timestamps.length > TIMESTAMPS_MAX)
    timestamps = timestamps.filter(({ index }, position) => index !== undefined || position % 2 === 1);
  return timestamps;
}

async function* concatenateSegments(
  repository: BackupRepository,
  parts: readonly BackupRecord[],
): AsyncGenerator<Uint8Array> {
  let current: number | undefined;
  for (const [position, part] of parts.entries())
    for await (const { index, chunk } of readSegmentChunks(repository, part)) {
      if (index <= (parts[position - 1]?.appliedIndex ?? 0)) continue;
      if (index !== current) {
        if (current !== undefined) yield EMPTY_BYTES;
        const head = new Uint8Array(INDEX_BYTES);
        current = index;
        writeUint64(head, 0, index);
        yield head;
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
  let index = isMerged ? undefined : backup.appliedIndex;
  for await (const chunk of repository.read(backup)) {
    if (index === undefined && chunk.length !== INDEX_BYTES)
      throw new BackupCorruptError(backup.id, "a piece of it doesn't say where it ends");
    if (index === undefined) index = readUint64(chunk, 0);
    else if (chunk.length > 0) yield { index, chunk };
    else if (isMerged) index = undefined;
  }
}

/**
 * Returns what a restore reads, the full backup first. All segments of a stream come as one backup, separated
 * by empty chunks.
 */
export function readChain(
  repository: BackupRepository,
  point: Pick<BackupChain<BackupRecord>, "chain" | "index">,
): { readonly kind: BackupKind; readonly chunks: AsyncIterable<Uint8Array> }[] {
  const [base, ...changes] = point.chain as readonly [BackupRecord, ...BackupRecord[]];
  if (base.stream === undefined || changes.length === 0) {
    const prefetcher = new Prefetcher(repository, point.chain);
    return point.chain.map((backup) => ({ kind: backup.kind, chunks: prefetcher.read(backup) }));
  }
  return [
    { kind: "full", chunks: repository.read(base) },
    { kind: "incremental", chunks: readSegments(repository, changes, base.appliedIndex, point.index) },
  ];
}

/** Returns the chunks of the last backup or segment of a restore. They hold its members and users. */
export function readLastOfChain(
  repository: BackupRepository,
  { chain, index }: BackupChain<BackupRecord>,
): AsyncIterable<Uint8Array> {
  const last = chain.at(-1)!;
  const isSegment = last.stream !== undefined && last.kind === "incremental";
  return isSegment ? readSegments(repository, [last], index - 1, index) : repository.read(last);
}

/**
 * Reads the segments that end after log index `after`, up to the first that contains `upTo`. The agent may
 * merge them meanwhile.
 */
async function* readSegments(
  repository: BackupRepository,
  chain: readonly BackupRecord[],
  after: number,
  upTo: number,
): AsyncGenerator<Uint8Array> {
  let backups = chain;
  let current = after;
  let prefetcher = new Prefetcher(repository, backups);
  const removed = new Map<string, BackupRemovedError>();
  while (current < upTo) {
    const reached = current;
    const next = backups.find(
      ({ id, stream, appliedIndex }) =>
        stream!.sinceIndex <= reached && appliedIndex > reached && !removed.has(id),
    );
    if (next === undefined) throw [...removed.values()].at(-1) ?? new BackupRemovedError(chain.at(-1)!.id);
    try {
      // The backup is read to its end in any case, because only then its hash is checked.
      for await (const { index, chunk } of readSegmentChunks(prefetcher, next)) {
        if (index <= reached || (index > current && current >= upTo)) continue;
        if (index > current && current > after) yield EMPTY_BYTES;
        current = index;
        yield chunk;
      }
      if (current === reached) throw new BackupCorruptError(next.id, "its last piece is missing");
    } catch (error) {
      if (!(error instanceof BackupRemovedError) || current > reached) throw error;
      removed.set(next.id, error);
      backups = incrementalsOf((await repository.list(() => false)).manifests).filter((backup) =>
        isSameStream(backup, next),
      );
      prefetcher = new Prefetcher(repository, backups);
    }
  }
}
