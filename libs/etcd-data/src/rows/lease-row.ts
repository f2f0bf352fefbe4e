import { CorruptDatabaseError } from "../file/errors";

/** A lease as etcd stores it. */
export interface EtcdLease {
  /** The lease id, a signed 64-bit number. */
  readonly id: bigint;
  readonly ttlSeconds: bigint;
  /** Seconds left at the last checkpoint. 0 means no checkpoint: the full TTL applies. */
  readonly remainingSeconds: bigint;
}

/** Field numbers of leasepb.Lease, combined with the wire type varint. */
const TAGS = { id: 0x08, ttlSeconds: 0x10, remainingSeconds: 0x18 } as const;
const FIELDS = Object.entries(TAGS) as readonly (readonly [keyof EtcdLease, number])[];
const VARINT_BYTES_MAX = 10;
/** The size limit of a lease row, thirty times the usual size. A larger row isn't a lease. */
const ROW_BYTES_MAX = 1024;

/** A key of the bucket `lease`: the id as 8 bytes, big endian, two's complement. */
export function leaseKey(id: bigint): Uint8Array {
  const key = new Uint8Array(8);
  new DataView(key.buffer).setBigInt64(0, id);
  return key;
}

/** A value of the bucket `lease`. */
export function encodeLeaseRow(lease: EtcdLease): Uint8Array {
  const bytes: number[] = [];
  for (const [name, tag] of FIELDS) {
    let remaining = BigInt.asUintN(64, lease[name]);
    if (remaining === 0n) continue;
    bytes.push(tag);
    for (; remaining >= 0x80n; remaining >>= 7n) bytes.push(Number(remaining & 0x7fn) | 0x80);
    bytes.push(Number(remaining));
  }
  return Uint8Array.from(bytes);
}

/**
 * Decodes a value of the bucket `lease`. Unknown fields are skipped if they are varints, like all fields that
 * leases ever had.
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
    let length = 0;
    for (let hasMoreBytes = true; hasMoreBytes; length += 1) {
      const byte = row[offset + 1 + length];
      if (byte === undefined || length === VARINT_BYTES_MAX || (tag! & 0x87) !== 0)
        throw new CorruptDatabaseError("bucket lease", "it has a row that is not a lease");
      value |= BigInt(byte & 0x7f) << BigInt(7 * length);
      hasMoreBytes = byte >= 0x80;
    }
    offset += 1 + length;
    for (const [name, fieldTag] of FIELDS) if (fieldTag === tag) lease[name] = BigInt.asIntN(64, value);
  }
  return lease;
}
