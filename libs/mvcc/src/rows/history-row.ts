import {
  type Allocator,
  copyBytes,
  EMPTY_BYTES,
  invariant,
  UNPOOLED_ALLOCATOR,
  readUint64,
  writeUint64,
} from "@quorate/base";
import { readLease } from "@quorate/lease";
import { VALUE_IN_EVENT_FLAG, LATEST_HEADER_BYTES, readVersion, LATEST_VERSION_OFFSET } from "./latest-row";
import type { KeyValue, Revision } from "../model/types";

/*
 * A row of `history` holds a superseded version.
 *
 *    key    escaped user key, 00 01, 2^53-1 minus the mod revision (8 bytes, big endian)
 *    value  create revision, version, lease, superseding revision (8 bytes each), then the value
 *
 * If the value is in `event`, the row refers to it like the version's row of `latest` did.
 *
 * For separate values and end rows, see `migrations/separate-values.ts`.
 *
 * Escaping turns each 00 into 00 ff, and 00 01 ends the key. So no escaped key is a prefix of another, and escaped keys have the
 * order of the user keys: "a" (61 00 01) < "a\0" (61 00 ff 00 01) < "ab" (61 62 00 01).
 *
 * The revision is inverted, so the newest version of a key comes first. One seek finds the version at any revision.
 */
const ESCAPE_BYTE = 0xff;
/** An escaped user key ends with a zero byte and this byte. */
const TERMINATOR = 0x01;
const REVISION_BYTES = 8;
const TERMINATOR_BYTES = 2;

const VERSION_OFFSET = 8;
const LEASE_OFFSET = 16;
const SUPERSEDING_REVISION_OFFSET = 24;
/** The same size as the header of a `latest` row, so that `toHistoryRow` can copy the whole row. */
const HISTORY_HEADER_BYTES = LATEST_HEADER_BYTES;

/**
 * Returns the common prefix of all `history` row keys of the user key `key`. The prefix sorts before these
 * rows, and after the rows of all smaller user keys.
 */
export function historyPrefix(key: Uint8Array): Uint8Array {
  return allocateEscapedKey(key, 0, UNPOOLED_ALLOCATOR);
}

/**
 * Returns the `history` row key of the version with this mod revision. A seek to the result finds the newest
 * version at or before that revision.
 */
export function historyKey(
  key: Uint8Array,
  modRevision: Revision,
  allocator = UNPOOLED_ALLOCATOR,
): Uint8Array {
  const rowKey = allocateEscapedKey(key, REVISION_BYTES, allocator);
  writeUint64(rowKey, rowKey.length - REVISION_BYTES, Number.MAX_SAFE_INTEGER - modRevision);
  return rowKey;
}

/** Like `historyKey`, for a prefix that is already known. */
export function historyKeyOfPrefix(prefix: Uint8Array, modRevision: Revision): Uint8Array {
  const rowKey = new Uint8Array(prefix.length + REVISION_BYTES);
  rowKey.set(prefix);
  writeUint64(rowKey, prefix.length, Number.MAX_SAFE_INTEGER - modRevision);
  return rowKey;
}

/** A key after every row with this prefix and before the rows of all larger keys. */
export function historyAfterPrefix(prefix: Uint8Array): Uint8Array {
  const keyAfterPrefix = copyBytes(prefix);
  keyAfterPrefix[keyAfterPrefix.length - 1] = TERMINATOR + 1;
  return keyAfterPrefix;
}

export function prefixOfHistoryKey(rowKey: Uint8Array): Uint8Array {
  return rowKey.subarray(0, rowKey.length - REVISION_BYTES);
}

export function modRevisionOfHistoryKey(rowKey: Uint8Array): Revision {
  return (Number.MAX_SAFE_INTEGER - readUint64(rowKey, rowKey.length - REVISION_BYTES)) as Revision;
}

/**
 * Extracts the user key from the prefix of a `history` row key. The result is a view into the prefix, unless
 * the key has zero bytes that had to be unescaped.
 */
export function userKeyOfPrefix(prefix: Uint8Array): Uint8Array {
  const escapedKey = prefix.subarray(0, prefix.length - TERMINATOR_BYTES);
  if (escapedKey.indexOf(0) === -1) return escapedKey;
  const key = new Uint8Array(escapedKey.length);
  let length = 0;
  for (let offset = 0; offset < escapedKey.length; offset += 1) {
    const byte = escapedKey[offset]!;
    key[length++] = byte;
    if (byte === 0) offset += 1;
  }
  return key.subarray(0, length);
}

/** Makes the `history` row of a version from its `latest` row. */
export function toHistoryRow(
  latestRow: Uint8Array,
  supersedingRevision: Revision,
  allocator: Allocator,
): Uint8Array {
  invariant(latestRow.length >= LATEST_HEADER_BYTES, "a latest row has a header", {
    length: latestRow.length,
  });
  const row = allocator.allocate(latestRow.length);
  // One copy of the whole row is faster than one for each field. Only the version and the lease have other
  // offsets in a `history` row, so they are copied again.
  row.set(latestRow);
  for (let offset = 0; offset < SUPERSEDING_REVISION_OFFSET - VERSION_OFFSET; offset += 1)
    row[VERSION_OFFSET + offset] = latestRow[LATEST_VERSION_OFFSET + offset]!;
  writeUint64(row, SUPERSEDING_REVISION_OFFSET, supersedingRevision);
  return row;
}

/**
 * Returns the size (key and value) that a superseded version's `history` row has with its value inline. The
 * size goes into the hash by which members compare their applied changes, so it must not depend on where the
 * value is really stored.
 */
export function historyRowBytes(key: Uint8Array, valueBytes: number): number {
  return escapedLength(key) + TERMINATOR_BYTES + REVISION_BYTES + HISTORY_HEADER_BYTES + valueBytes;
}

/**
 * Returns the revision that superseded the version in a row of `history`. The result is 0 for a large value
 * of state format 2. That format stores the revision in an extra "end row", which is absent while the version
 * is current.
 */
export function readSupersedingRevision(row: Uint8Array): Revision {
  return readUint64(row, SUPERSEDING_REVISION_OFFSET) as Revision;
}

/** Returns the inline value of a row of `history`, as a view and not a copy. */
export function valueOfHistory(row: Uint8Array): Uint8Array {
  return row.length === HISTORY_HEADER_BYTES ? EMPTY_BYTES : row.subarray(HISTORY_HEADER_BYTES);
}

/** True if this row of `history` has a reference to a value in `event`. */
export function historyHasValueReference(row: Uint8Array): boolean {
  return row[VERSION_OFFSET] === VALUE_IN_EVENT_FLAG;
}

/** Decodes the create revision, version and lease of a row of `history`. */
export function versionFieldsOfHistory(
  row: Uint8Array,
): Pick<KeyValue, "createRevision" | "version" | "lease"> {
  return {
    createRevision: readUint64(row, 0) as Revision,
    version: readVersion(row, VERSION_OFFSET),
    lease: readLease(row, LEASE_OFFSET),
  };
}

/** The escaped key with its terminator, followed by `extraBytes` empty bytes. */
function allocateEscapedKey(key: Uint8Array, extraBytes: number, allocator: Allocator): Uint8Array {
  const escapedBytes = escapedLength(key);
  const rowKey = allocator.allocate(escapedBytes + TERMINATOR_BYTES + extraBytes);
  rowKey[escapedBytes] = 0;
  rowKey[escapedBytes + 1] = TERMINATOR;
  if (escapedBytes === key.length) {
    rowKey.set(key);
    return rowKey;
  }
  let length = 0;
  for (const byte of key) {
    rowKey[length++] = byte;
    if (byte === 0) rowKey[length++] = ESCAPE_BYTE;
  }
  return rowKey;
}

function escapedLength(key: Uint8Array): number {
  let bytes = key.length;
  for (let offset = 0; offset < key.length; offset += 1) if (key[offset] === 0) bytes += 1;
  return bytes;
}
