import {
  type Allocator,
  EMPTY_BYTES,
  invariant,
  readUint32,
  readUint64,
  writeUint32,
  writeUint64,
} from "@quorate/base";
import { readLease, writeLease } from "@quorate/lease";
import type { KeyValue, LeaseId, Revision } from "../model/types";
import { hasSeparateValue, separateValueBytes } from "../migrations/separate-values";

/*
 * A row of `latest`: create revision, mod revision, version, lease (8 bytes each, big endian), then the value. The header has a
 * fixed size, so one field can be read, or the row copied to `history`, without decoding the rest.
 *
 * A large value is not in the row. The first byte of the version field, which is 0 otherwise, tells where it is:
 *
 *    40    in the version's row of `event`. The header is followed by the length of the value, the size of that row (key and value),
 *          and the sub revision of the event (4 bytes each).
 *    80    in the version's row of `history`: see `migrations/separate-values.ts`.
 */
export const LATEST_HEADER_BYTES = 32;
const MOD_REVISION_OFFSET = 8;
export const LATEST_VERSION_OFFSET = 16;
const LEASE_OFFSET = 24;
/** In the first byte of the version field, this marks a row whose large value is in the `event` column. */
export const VALUE_IN_EVENT_FLAG = 0x40;
/** The size of the reference that a row stores in place of a large value. */
export const REFERENCE_BYTES = 12;
const EVENT_ROW_SIZE_OFFSET = LATEST_HEADER_BYTES + 4;
const SUB_REVISION_OFFSET = LATEST_HEADER_BYTES + 8;
const TWO_TO_32 = 2 ** 32;

/** A pointer to a large value in `event`. A row of `latest` or `history` stores it in place of the value. */
export interface EventReference {
  readonly valueBytes: number;
  /** Size of the event row, key and value. */
  readonly rowBytes: number;
  /** Sub revision of the event. Its main revision is the mod revision of the version. */
  readonly sub: number;
}

/** The metadata of one state of a key: its create revision, mod revision, version counter and lease. */
type VersionFields = Omit<KeyValue, "key" | "value">;

export function encodeLatest(
  createRevision: Revision,
  modRevision: Revision,
  version: number,
  lease: LeaseId,
  value: Uint8Array,
  allocator: Allocator,
): Uint8Array {
  const row = allocator.allocate(LATEST_HEADER_BYTES + value.length);
  writeUint64(row, 0, createRevision);
  writeUint64(row, MOD_REVISION_OFFSET, modRevision);
  writeUint64(row, LATEST_VERSION_OFFSET, version);
  writeLease(row, LEASE_OFFSET, lease);
  row.set(value, LATEST_HEADER_BYTES);
  return row;
}

/** The row of a version whose value is in `event`. */
export function encodeLatestWithReference(
  { createRevision, modRevision, version, lease }: VersionFields,
  { valueBytes, rowBytes, sub }: EventReference,
  allocator: Allocator,
): Uint8Array {
  invariant(rowBytes < TWO_TO_32, "the size of a value fits into four bytes", { rowBytes });
  const row = encodeLatest(createRevision, modRevision, version, lease, ZEROED_REFERENCE, allocator);
  row[LATEST_VERSION_OFFSET] = VALUE_IN_EVENT_FLAG;
  writeUint32(row, LATEST_HEADER_BYTES, valueBytes);
  writeUint32(row, EVENT_ROW_SIZE_OFFSET, rowBytes);
  writeUint32(row, SUB_REVISION_OFFSET, sub);
  return row;
}

const ZEROED_REFERENCE = new Uint8Array(REFERENCE_BYTES);

/** True if this row of `latest` has a reference to a value in `event`. */
export function hasValueReference(row: Uint8Array): boolean {
  return row[LATEST_VERSION_OFFSET] === VALUE_IN_EVENT_FLAG;
}

/**
 * Decodes the reference to a large value in the `event` column from a row of `latest` or `history`. The
 * reference has the same offset in both kinds of row.
 */
export function readValueReference(row: Uint8Array): EventReference {
  return {
    valueBytes: readUint32(row, LATEST_HEADER_BYTES),
    rowBytes: readUint32(row, EVENT_ROW_SIZE_OFFSET),
    sub: subRevisionOfLatest(row),
  };
}

/**
 * Returns the sub-revision of the event that holds the row's large value. The row must have a reference to
 * such a value.
 */
export function subRevisionOfLatest(row: Uint8Array): number {
  return readUint32(row, SUB_REVISION_OFFSET);
}

/** Returns the length of the value of a `latest` row, whether the value is inline or stored elsewhere. */
export function valueBytesOfLatest(row: Uint8Array): number {
  if (hasValueReference(row)) return readUint32(row, LATEST_HEADER_BYTES);
  return hasSeparateValue(row) ? separateValueBytes(row) : row.length - LATEST_HEADER_BYTES;
}

/** The bytes of a key and its current value; 0 without a row. */
export function liveKeyValueBytes(key: Uint8Array, row: Uint8Array | undefined): number {
  return row === undefined ? 0 : key.length + valueBytesOfLatest(row);
}

/**
 * Reads the create revision of a row of `latest`.
 *
 * @param start The offset in `row` at which the row's bytes begin.
 */
export function createRevisionOfLatest(row: Uint8Array, start = 0): Revision {
  return readUint64(row, start) as Revision;
}

export function modRevisionOfLatest(row: Uint8Array, start = 0): Revision {
  return readUint64(row, start + MOD_REVISION_OFFSET) as Revision;
}

export function versionOfLatest(row: Uint8Array, start = 0): number {
  return readVersion(row, start + LATEST_VERSION_OFFSET);
}

/**
 * Reads a version field without its first byte. Versions are below 2^53, so that byte is free to flag where
 * the value is stored.
 */
export function readVersion(row: Uint8Array, offset: number): number {
  const upperBits = readUint32(row, offset) & 0xff_ffff;
  const lowerBits = readUint32(row, offset + 4);
  return upperBits === 0 ? lowerBits : upperBits * TWO_TO_32 + lowerBits;
}

/** True if the key has a lease. This is cheaper than `leaseOfLatest`, which creates a bigint. */
export function isLeased(row: Uint8Array): boolean {
  return readUint32(row, LEASE_OFFSET) !== 0 || readUint32(row, LEASE_OFFSET + 4) !== 0;
}

export function leaseOfLatest(row: Uint8Array, start = 0): LeaseId {
  return readLease(row, start + LEASE_OFFSET);
}

/** True if the value is in the row. */
export function isInline(row: Uint8Array, start = 0): boolean {
  return row[start + LATEST_VERSION_OFFSET] === 0;
}

/** Returns the inline value of a row of `latest`, as a view and not a copy. The value must not be large. */
export function valueOfLatest(row: Uint8Array): Uint8Array {
  return row.length === LATEST_HEADER_BYTES ? EMPTY_BYTES : row.subarray(LATEST_HEADER_BYTES);
}
