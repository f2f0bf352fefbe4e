// A chunk of a snapshot or a backup takes seconds on a slow link. So its receiver may ask for it in parts.
import { DecodeError, decodeMessage, quorate } from "@quorate/protocol";

/** Some bytes of an encoded chunk. */
export interface PartRange {
  readonly offset: number;
  readonly bytes: number;
}

/** The response to a request for less than a whole chunk. */
export interface ChunkPart {
  readonly bytes: Uint8Array;
  /** The size of the whole encoded chunk. */
  readonly chunkBytes: number;
  readonly isOfLastChunk: boolean;
}

/** The size limit of a chunk. No row is nearly as large. */
const CHUNK_BYTES_MAX = 2 ** 30;
const READ_TIME_HEADER = "Quorate-Reading-Ms";

/**
 * Returns the response to a request for `range`. That is the chunk itself if the range covers it, or if the
 * request names none.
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
 * @returns `undefined` for a whole chunk. `bytes` is a view into the response.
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
 * Returns the header that says how long the sender needed to read its response. Without it, the receiver
 * would take a slow disk for a congested link.
 */
export function readTimeHeaders(ms: number): Record<string, string> {
  return { [READ_TIME_HEADER]: String(Math.floor(ms)) };
}

export function parseReadTimeMs(headers: Readonly<Record<string, string>> | undefined): number {
  return Number(headers?.[READ_TIME_HEADER]) || 0;
}
