/**
 * Merges and reads the pieces of a stream. A merge only puts them behind each other, so each stays a point to which one can restore. In the
 * data of a merged backup, a piece is a chunk with its last log entry (8 bytes), its own chunks, and an empty chunk.
 */
import { EMPTY_BYTES, readUint64, writeUint64 } from "@quorate/base";
import type { BackupRepository } from "./backup-repository";
import type { BackupChain } from "./chain";
import { BackupDamagedError, BackupRemovedError } from "./errors";
import { inParallel } from "./in-parallel";
import {
  backupId,
  MARKS_MAX,
  type BackupKind,
  type BackupRecord,
  type Manifest,
  type RevisionMark,
} from "./manifest";
import { isMergedAgain } from "./merge-plan";
import { Prefetcher } from "./prefetcher";
import { changesIn, endOf, isSameStream, type InStream } from "./stream";

const INDEX_BYTES = 8;

/** A chunk of rows, and the last log entry of its piece. */
interface PieceChunk {
  readonly index: number;
  readonly chunk: Uint8Array;
}

/** Wraps the chunks of one stored backup, for example to end the reading early. */
type Reading = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/**
 * Writes one backup that covers `parts`, and leaves them in place.
 *
 * @param parts From `planMerge`.
 * @param random 8 hexadecimal digits.
 * @throws {BackupDamagedError} A part is corrupt.
 * @throws As {@link BackupRepository.write} does.
 */
export async function mergeBackups(
  repository: BackupRepository,
  parts: readonly InStream<BackupRecord>[],
  random: string,
  reading: Reading = (chunks) => chunks,
): Promise<Manifest> {
  const manifests = await inParallel(parts, (part) => repository.find(part));
  const first = parts[0]!;
  const last = manifests.at(-1)!;
  const marks = marksOf(manifests);
  const pieces = marks.filter(({ index }) => index !== undefined).length;
  const sum = (field: "rows" | "rowBytes"): number => parts.reduce((total, part) => total + part[field], 0);
  const merged = {
    ...last,
    id: backupId("incremental", last.createdAt, last.revision, random),
    sinceRevision: first.sinceRevision,
    stream: { ...first.stream, pieces },
    marks,
    rows: sum("rows"),
    rowBytes: sum("rowBytes"),
  };
  // It keeps the key of its parts, so that one key restores a whole chain.
  const storing = { encryption: last.encryption, awaitsMerge: isMergedAgain(merged) };
  return await repository.write({ ...merged, ...storing }, reading(framed(repository, parts)), () => merged);
}

function marksOf(manifests: readonly Manifest[]): RevisionMark[] {
  let marks = manifests.flatMap((manifest, at) => {
    const reached = manifests[at - 1]?.appliedIndex ?? 0;
    const own = manifest.stream?.pieces === 1 ? [...manifest.marks, endOf(manifest)] : manifest.marks;
    return own.filter(({ index = Infinity }) => index > reached);
  });
  // Only after the target was away for days: the marks of those times then get coarser.
  while (marks.length > MARKS_MAX)
    marks = marks.filter(({ index }, at) => index !== undefined || at % 2 === 1);
  return marks;
}

async function* framed(
  repository: BackupRepository,
  parts: readonly BackupRecord[],
): AsyncGenerator<Uint8Array> {
  let current: number | undefined;
  for (const [at, part] of parts.entries())
    for await (const { index, chunk } of piecesIn(repository, part)) {
      if (index <= (parts[at - 1]?.appliedIndex ?? 0)) continue;
      if (index !== current) {
        if (current !== undefined) yield EMPTY_BYTES;
        const head = new Uint8Array(INDEX_BYTES);
        writeUint64(head, 0, (current = index));
        yield head;
      }
      yield chunk;
    }
  yield EMPTY_BYTES;
}

async function* piecesIn(
  repository: Pick<BackupRepository, "read">,
  backup: BackupRecord,
): AsyncGenerator<PieceChunk> {
  const isMerged = (backup.stream?.pieces ?? 1) > 1;
  let index = isMerged ? undefined : backup.appliedIndex;
  for await (const chunk of repository.read(backup)) {
    if (index === undefined && chunk.length !== INDEX_BYTES)
      throw new BackupDamagedError(backup.id, "a piece of it doesn't say where it ends");
    if (index === undefined) index = readUint64(chunk, 0);
    else if (chunk.length > 0) yield { index, chunk };
    else if (isMerged) index = undefined;
  }
}

/** Returns what a restore reads, the full backup first. All pieces of a stream come as one backup, with an empty chunk between two. */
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
    { kind: "incremental", chunks: readPieces(repository, changes, base.appliedIndex, point.index) },
  ];
}

/** Returns the chunks of the backup or piece with which a restore ends. They have its members and users. */
export function readEnd(
  repository: BackupRepository,
  { chain, index }: BackupChain<BackupRecord>,
): AsyncIterable<Uint8Array> {
  const last = chain.at(-1)!;
  const isPiece = last.stream !== undefined && last.kind === "incremental";
  return isPiece ? readPieces(repository, [last], index - 1, index) : repository.read(last);
}

/** Reads the pieces that end after the entry `after`, up to the first that has the entry `upTo`. The agent may merge them meanwhile. */
async function* readPieces(
  repository: BackupRepository,
  chain: readonly BackupRecord[],
  after: number,
  upTo: number,
): AsyncGenerator<Uint8Array> {
  let known = chain;
  let current = after;
  let prefetcher = new Prefetcher(repository, known);
  const removed = new Map<string, BackupRemovedError>();
  while (current < upTo) {
    const reached = current;
    const next = known.find(
      ({ id, stream, appliedIndex }) =>
        stream!.sinceIndex <= reached && appliedIndex > reached && !removed.has(id),
    );
    if (next === undefined) throw [...removed.values()].at(-1) ?? new BackupRemovedError(chain.at(-1)!.id);
    try {
      // The backup is read to its end in any case, because only then its hash is checked.
      for await (const { index, chunk } of piecesIn(prefetcher, next)) {
        if (index <= reached || (index > current && current >= upTo)) continue;
        if (index > current && current > after) yield EMPTY_BYTES;
        current = index;
        yield chunk;
      }
      if (current === reached) throw new BackupDamagedError(next.id, "its last piece is missing");
    } catch (error) {
      if (!(error instanceof BackupRemovedError) || current > reached) throw error;
      removed.set(next.id, error);
      known = changesIn((await repository.list(() => false)).manifests).filter((backup) =>
        isSameStream(backup, next),
      );
      prefetcher = new Prefetcher(repository, known);
    }
  }
}
