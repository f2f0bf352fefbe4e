import { CorruptDatabaseError } from "../file/errors";

/** A lease as etcd stores it. */
export interface EtcdLease {
  /** The lease id, a signed 64-bit number. */
  readonly id: bigint;
  readonly ttlSeconds: bigint;
  /** Seconds left at the last checkpoint. 0 means no checkpoint: the full TTL applies. */
  readonly remainingSeconds: bigint;
}

/**
 * The protobuf tag byte of each field of leasepb.Lease. A tag combines the field number with the wire type
 * (varint).
 */
const LEASE_FIELD_TAGS = { id: 0x08, ttlSeconds: 0x10, remainingSeconds: 0x18 } as const;
const LEASE_FIELDS = Object.entries(LEASE_FIELD_TAGS) as readonly (readonly [keyof EtcdLease, number])[];
const VARINT_BYTES_MAX = 10;
/** The maximum size of a lease row, about thirty times the usual size. A larger row counts as corruption. */
const ROW_BYTES_MAX = 1024;

/** Encodes a lease id as a key of etcd's bucket `lease`: 8 bytes, big endian, two's complement. */
export function leaseKey(id: bigint): Uint8Array {
  const key = new Uint8Array(8);
  new DataView(key.buffer).setBigInt64(0, id);
  return key;
}

/** Encodes a lease as a value of etcd's bucket `lease` (the protobuf message `leasepb.Lease`). */
export function encodeLeaseRow(lease: EtcdLease): Uint8Array {
  const bytes: number[] = [];
  for (const [name, tag] of LEASE_FIELDS) {
    let remainingBits = BigInt.asUintN(64, lease[name]);
    if (remainingBits === 0n) continue;
    bytes.push(tag);
    for (; remainingBits >= 0x80n; remainingBits >>= 7n) bytes.push(Number(remainingBits & 0x7fn) | 0x80);
    bytes.push(Number(remainingBits));
  }
  return Uint8Array.from(bytes);
}

/**
 * Decodes a value of etcd's bucket `lease`. Unknown fields are skipped if they are varints. In all etcd
 * versions so far, every lease field is a varint.
 *
 * @throws {CorruptDatabaseError}
 */
export function decodeLeaseRow(row: Uint8Array): EtcdLease {
  if (row.length > ROW_BYTES_MAX)
    throw new CorruptDatabaseError("bucket lease", "it has a row that is not a lease");
  const lease = { id: 0n, ttlSeconds: 0n, remainingSeconds: 0n };
  for (let offset = 0; offset < row.length;) {
    const tag = row[offset];
    let value = 0n;
    let varintLength = 0;
    for (let hasMoreBytes = true; hasMoreBytes; varintLength += 1) {
      const byte = row[offset + 1 + varintLength];
      if (byte === undefined || varintLength === VARINT_BYTES_MAX || (tag! & 0x87) !== 0)
        throw new CorruptDatabaseError("bucket lease", "it has a row that is not a lease");
      value |= BigInt(byte & 0x7f) << BigInt(7 * varintLength);
      hasMoreBytes = byte >= 0x80;
    }
    offset += 1 + varintLength;
    for (const [name, fieldTag] of LEASE_FIELDS) if (fieldTag === tag) lease[name] = BigInt.asIntN(64, value);
  }
  return lease;
}
