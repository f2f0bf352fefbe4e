import {
  type Allocator,
  copyOf,
  EMPTY_BYTES,
  invariant,
  OWN_MEMORY,
  readUint64,
  writeUint64,
} from "@quorate/base";
import { readLease } from "@quorate/lease";
import { IN_EVENT, LATEST_HEADER_BYTES, readVersion, VERSION_OF_LATEST } from "./latest-row";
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
const ESCAPE = 0xff;
const TERMINATOR = 0x01;
const REVISION_BYTES = 8;
const TERMINATOR_BYTES = 2;

const VERSION = 8;
const LEASE = 16;
const SUPERSEDING = 24;
/** The same size as the header of a `latest` row, so that `historyRowOf` can copy the whole row. */
const HISTORY_HEADER_BYTES = LATEST_HEADER_BYTES;

/** The common prefix of all rows of `key`. It sorts before them and after the rows of all smaller keys. */
export function historyPrefix(key: Uint8Array): Uint8Array {
  return escapeInto(key, 0, OWN_MEMORY);
}

/** The key of the version with mod revision `mod`. A seek to it finds the newest version at or before `mod`. */
export function historyKey(key: Uint8Array, mod: Revision, memory = OWN_MEMORY): Uint8Array {
  const row = escapeInto(key, REVISION_BYTES, memory);
  writeUint64(row, row.length - REVISION_BYTES, Number.MAX_SAFE_INTEGER - mod);
  return row;
}

/** Like `historyKey`, for a prefix that is already known. */
export function historyKeyOfPrefix(prefix: Uint8Array, mod: Revision): Uint8Array {
  const row = new Uint8Array(prefix.length + REVISION_BYTES);
  row.set(prefix);
  writeUint64(row, prefix.length, Number.MAX_SAFE_INTEGER - mod);
  return row;
}

/** A key after every row with this prefix and before the rows of all larger keys. */
export function historyAfterPrefix(prefix: Uint8Array): Uint8Array {
  const after = copyOf(prefix);
  after[after.length - 1] = TERMINATOR + 1;
  return after;
}

export function prefixOfHistoryKey(rowKey: Uint8Array): Uint8Array {
  return rowKey.subarray(0, rowKey.length - REVISION_BYTES);
}

export function modOfHistoryKey(rowKey: Uint8Array): Revision {
  return (Number.MAX_SAFE_INTEGER - readUint64(rowKey, rowKey.length - REVISION_BYTES)) as Revision;
}

/** The user key in a prefix. It is a view unless the key was escaped. */
export function userKeyOfPrefix(prefix: Uint8Array): Uint8Array {
  const escaped = prefix.subarray(0, prefix.length - TERMINATOR_BYTES);
  if (escaped.indexOf(0) === -1) return escaped;
  const key = new Uint8Array(escaped.length);
  let length = 0;
  for (let at = 0; at < escaped.length; at += 1) {
    const byte = escaped[at]!;
    key[length++] = byte;
    if (byte === 0) at += 1;
  }
  return key.subarray(0, length);
}

/** Makes the `history` row of a version from its `latest` row. */
export function historyRowOf(latest: Uint8Array, superseding: Revision, memory: Allocator): Uint8Array {
  invariant(latest.length >= LATEST_HEADER_BYTES, "a latest row has a header", { length: latest.length });
  const row = memory.take(latest.length);
  // One copy of the whole row is faster than one for each part. Only version and lease move.
  row.set(latest);
  for (let at = 0; at < SUPERSEDING - VERSION; at += 1) row[VERSION + at] = latest[VERSION_OF_LATEST + at]!;
  writeUint64(row, SUPERSEDING, superseding);
  return row;
}

/**
 * The size of a superseded version's row, key and value. It is part of the effect hash, so it must not depend on where the value is
 * stored.
 */
export function historyBytesOf(key: Uint8Array, valueBytes: number): number {
  return escapedBytesOf(key) + TERMINATOR_BYTES + REVISION_BYTES + HISTORY_HEADER_BYTES + valueBytes;
}

/** 0 if the value is separate. Then the end row has the revision, and without an end row the version isn't superseded. */
export function supersedingOf(row: Uint8Array): Revision {
  return readUint64(row, SUPERSEDING) as Revision;
}

/** A view into the row, not a copy. */
export function valueOfHistory(row: Uint8Array): Uint8Array {
  return row.length === HISTORY_HEADER_BYTES ? EMPTY_BYTES : row.subarray(HISTORY_HEADER_BYTES);
}

/** True if the value is in `event`. */
export function isReferringHistory(row: Uint8Array): boolean {
  return row[VERSION] === IN_EVENT;
}

/** Everything except the value. */
export function versionFieldsOfHistory(
  row: Uint8Array,
): Pick<KeyValue, "createRevision" | "version" | "lease"> {
  return {
    createRevision: readUint64(row, 0) as Revision,
    version: readVersion(row, VERSION),
    lease: readLease(row, LEASE),
  };
}

/** The escaped key with its terminator, followed by `spare` empty bytes. */
function escapeInto(key: Uint8Array, spare: number, memory: Allocator): Uint8Array {
  const escapedBytes = escapedBytesOf(key);
  const row = memory.take(escapedBytes + TERMINATOR_BYTES + spare);
  row[escapedBytes] = 0;
  row[escapedBytes + 1] = TERMINATOR;
  if (escapedBytes === key.length) {
    row.set(key);
    return row;
  }
  let length = 0;
  for (const byte of key) {
    row[length++] = byte;
    if (byte === 0) row[length++] = ESCAPE;
  }
  return row;
}

function escapedBytesOf(key: Uint8Array): number {
  let bytes = key.length;
  for (let at = 0; at < key.length; at += 1) if (key[at] === 0) bytes += 1;
  return bytes;
}
