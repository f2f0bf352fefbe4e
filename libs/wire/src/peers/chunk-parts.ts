// Transferring one chunk of a snapshot or backup can take seconds on a slow link. So the receiver may request
// a chunk in smaller parts.
import { DecodeError, decodeMessage, quorate } from "@quorate/protocol";

/** A byte range within an encoded chunk of a snapshot or backup. */
export interface PartRange {
  readonly offset: number;
  /** The length of the range. */
  readonly bytes: number;
}

/** The response to a request for less than a whole chunk. */
export interface ChunkPart {
  readonly bytes: Uint8Array;
  /** The size of the whole encoded chunk. */
  readonly chunkBytes: number;
  readonly isOfLastChunk: boolean;
}

/** The maximum size of a snapshot or backup chunk. No database row comes near this size. */
const CHUNK_BYTES_MAX = 2 ** 30;
const READ_TIME_HEADER = "Quorate-Reading-Ms";

/**
 * Encodes the response to a request for a byte range of a chunk. Returns the chunk unchanged if `range`
 * covers all of it, or is `undefined`.
 */
export function encodeChunkPart(
  chunk: Uint8Array,
  range: PartRange | undefined,
  isOfLastChunk: boolean,
): Uint8Array {
  if (range === undefined || (range.offset === 0 && range.bytes >= chunk.length)) return chunk;
  const bytes = chunk.subarray(range.offset, range.offset + range.bytes);
  const part = { bytes, chunkBytes: chunk.length, isOfLastChunk };
  return quorate.raft.v1.SnapshotChunk.encode({ part }).finish();
}

/**
 * Decodes a response that contains a part of a chunk. The returned `bytes` is a view into the response.
 *
 * @returns `undefined` if the response is a whole chunk.
 * @throws {DecodeError}
 */
export function decodeChunkPart(response: Uint8Array): ChunkPart | undefined {
  const { part } = decodeMessage("SnapshotChunk", quorate.raft.v1.SnapshotChunk, response);
  if (part == null) return undefined;
  const chunkBytes = part.chunkBytes ?? 0;
  if (part.bytes == null || chunkBytes > CHUNK_BYTES_MAX)
    throw new DecodeError("ChunkPart", "it is empty or too large");
  return { bytes: part.bytes, chunkBytes, isOfLastChunk: part.isOfLastChunk === true };
}

/** Reads the field `part` of a request. */
export function partRangeFromWire(field: quorate.raft.v1.PartRange.$Properties | null | undefined): {
  readonly part?: PartRange;
} {
  return field == null ? {} : { part: { offset: field.offset ?? 0, bytes: field.bytes ?? 0 } };
}

/**
 * Returns a header that says how long the sender took to read the response from its disk. Without this
 * header, the receiver would mistake a slow disk for a congested link.
 */
export function readTimeHeaders(readTimeMs: number): Record<string, string> {
  return { [READ_TIME_HEADER]: String(Math.floor(readTimeMs)) };
}

export function parseReadTimeMs(headers: Readonly<Record<string, string>> | undefined): number {
  return Number(headers?.[READ_TIME_HEADER]) || 0;
}
