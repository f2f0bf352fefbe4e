import { createHash } from "node:crypto";
import { toSafeCounter, DecodeError, decodeMessage, quorate, unsignedId, wireId } from "@quorate/protocol";
import { partRangeFromWire, type PartRange } from "./chunk-parts";

const wire = quorate.raft.v1;

export interface SnapshotChunkRequest {
  readonly clusterId: bigint;
  /** The id of the snapshot transfer. */
  readonly transfer: number;
  /** The number of the chunk, from 0. */
  readonly sequence: number;
  /** The byte range of the chunk that is requested. Default: the whole chunk. */
  readonly part?: PartRange;
}

/** Rows of one RocksDB column family, ordered by key, with one value per key. */
export interface ColumnRows {
  readonly column: string;
  readonly keys: readonly Uint8Array[];
  readonly values: readonly Uint8Array[];
}

/** The format of a snapshot's rows and chunks. A snapshot without a format number has format 1. */
export const SNAPSHOT_FORMAT = 1;

/**
 * The totals and the final state that the receiver must have after it has stored all chunks of a snapshot.
 */
export interface SnapshotSummary {
  readonly rows: number;
  /** The total size of keys and values. */
  readonly bytes: number;
  /** The index of the last log entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly effectHash: number;
}

export interface SnapshotChunk {
  /** The id of the snapshot transfer. */
  readonly transfer: number;
  /** The number of the chunk, from 0. */
  readonly sequence: number;
  /** The encoded rows of this chunk. */
  readonly rows: Uint8Array;
  /** The chained hash: SHA-256 over the previous chunk's `chain` and this chunk's `rows`. */
  readonly chain: Uint8Array;
  /** The summary of the whole snapshot. Set only in the last chunk. */
  readonly summary: SnapshotSummary | undefined;
}

export function encodeSnapshotChunkRequest(request: SnapshotChunkRequest): Uint8Array {
  return wire.SnapshotChunkRequest.encode({ ...request, clusterId: wireId(request.clusterId) }).finish();
}

/** @throws {DecodeError} */
export function decodeSnapshotChunkRequest(bytes: Uint8Array): SnapshotChunkRequest {
  const { clusterId, transfer, sequence, part } = decodeMessage(
    "SnapshotChunkRequest",
    wire.SnapshotChunkRequest,
    bytes,
  );
  return {
    clusterId: unsignedId(clusterId),
    transfer: toSafeCounter(transfer, "transfer"),
    sequence,
    ...partRangeFromWire(part),
  };
}

export function encodeSnapshotRows(columns: readonly ColumnRows[]): Uint8Array {
  return wire.SnapshotRows.encode({
    columns: columns.map(({ column, keys, values }) => ({ column, keys: [...keys], values: [...values] })),
  }).finish();
}

/**
 * Keys and values are views into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeSnapshotRows(bytes: Uint8Array): ColumnRows[] {
  return decodeMessage("SnapshotRows", wire.SnapshotRows, bytes).columns.map((rows) => {
    const { column = "", keys = [], values = [] } = rows;
    if (keys?.length !== values?.length)
      throw new DecodeError("SnapshotRows", "there is not one value per key");
    return { column: column ?? "", keys: keys ?? [], values: values ?? [] };
  });
}

export function encodeSnapshotChunk(chunk: SnapshotChunk): Uint8Array {
  const { summary, ...otherFields } = chunk;
  const summaryWithFormat = summary && { ...summary, format: SNAPSHOT_FORMAT };
  return wire.SnapshotChunk.encode(
    summaryWithFormat === undefined ? otherFields : { ...otherFields, summary: summaryWithFormat },
  ).finish();
}

/** The response to a request for a transfer that isn't open any more. */
export function encodeSnapshotGone(transferId: number, sequence: number): Uint8Array {
  return wire.SnapshotChunk.encode({ transfer: transferId, sequence }).finish();
}

/**
 * Decodes a chunk. Returns "gone" if the sender has closed the transfer. Byte fields are views into `bytes`.
 *
 * @throws {DecodeError} Also for a summary with an unknown format.
 */
export function decodeSnapshotChunk(bytes: Uint8Array): SnapshotChunk | "gone" {
  const { transfer, sequence, rows, chain, summary } = decodeMessage(
    "SnapshotChunk",
    wire.SnapshotChunk,
    bytes,
  );
  if (chain.length === 0) return "gone";
  return {
    transfer: toSafeCounter(transfer, "transfer"),
    sequence,
    rows,
    chain,
    summary: summary == null ? undefined : decodeSummary(summary),
  };
}

function decodeSummary(summary: quorate.raft.v1.SnapshotSummary.$Properties): SnapshotSummary {
  const { format } = summary;
  if (format != null && format > SNAPSHOT_FORMAT) {
    throw new DecodeError("SnapshotSummary", `a newer version sends format ${format}`, { unknownKind: true });
  }
  return {
    rows: toSafeCounter(summary.rows, "rows"),
    bytes: toSafeCounter(summary.bytes, "bytes"),
    index: toSafeCounter(summary.index, "index"),
    term: toSafeCounter(summary.term, "term"),
    revision: toSafeCounter(summary.revision, "revision"),
    effectHash: summary.effectHash ?? 0,
  };
}

/**
 * Computes the chained hash of a snapshot chunk from its rows and the previous chunk's hash. If sender and
 * receiver get the same hash, they saw the same chunks in the same order.
 */
export function chainChunk(previousHash: Uint8Array, rows: Uint8Array): Uint8Array {
  return createHash("sha256").update(previousHash).update(rows).digest();
}

/** Asks for chunk `sequence` (from 0) of a member's state, or ends the transfer. */
export type BackupRequest =
  | {
      readonly kind: "read";
      /** The id of the transfer. */
      readonly transfer: number;
      readonly sequence: number;
      /**
       * Requests only the changes after this revision, or everything if it is 0. Used only in the request for
       * the first chunk.
       */
      readonly since: number;
      /**
       * For an incremental backup (`since` above 0): requests only the leases that have changed after this
       * log index.
       */
      readonly sinceIndex?: number | undefined;
      /** The byte range of the chunk that is requested. Default: the whole chunk. */
      readonly part?: PartRange;
    }
  | { readonly kind: "close"; readonly transfer: number };

/**
 * Encodes a backup request to a member. A member that can't serve the request responds with
 * {@link encodeSnapshotGone}. For the first chunk, that response means that the member has too many open
 * transfers. For a later chunk, it means that the transfer was closed.
 */
export function encodeBackupRequest(request: BackupRequest): Uint8Array {
  const { transfer: transferId } = request;
  if (request.kind === "close")
    return quorate.internal.v1.BackupRequest.encode({ transfer: transferId, close: true }).finish();
  const { sequence, since, sinceIndex = null, part = null } = request;
  return quorate.internal.v1.BackupRequest.encode({
    transfer: transferId,
    sequence,
    sinceRevision: since,
    sinceIndex,
    part,
  }).finish();
}

/** @throws {DecodeError} */
export function decodeBackupRequest(bytes: Uint8Array): BackupRequest {
  const message = decodeMessage("BackupRequest", quorate.internal.v1.BackupRequest, bytes);
  const transferId = toSafeCounter(message.transfer, "transfer");
  if (message.close) return { kind: "close", transfer: transferId };
  const sinceRevision = toSafeCounter(message.sinceRevision, "since_revision");
  const sinceIndex = toSafeCounter(message.sinceIndex, "since_index");
  const readFields = {
    transfer: transferId,
    sequence: message.sequence,
    since: sinceRevision,
    ...(sinceIndex > 0 && { sinceIndex }),
  };
  return { kind: "read", ...readFields, ...partRangeFromWire(message.part) };
}
