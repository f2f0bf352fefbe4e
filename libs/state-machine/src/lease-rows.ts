import { afterPrefix, binaryString, invariant, readUint64, ScratchMemory, writeUint64 } from "@quorate/base";
import { readLease, writeLease, type LeaseId, type LeaseRecord } from "@quorate/lease";
import { keyFromBinaryString } from "@quorate/mvcc";

/*
 * The rows of `lease`. Ids are 8 bytes, two's complement, big endian.
 *
 *    1, id            TTL in seconds, grant sequence, remaining seconds at the last checkpoint (8 bytes each, big endian)
 *    2, id, user key  empty: the key is attached to the lease
 *
 * So all leases are together, and the keys of each lease are together in key order.
 */
const RECORD_TAG = 1;
const ATTACHMENT_TAG = 2;
const ID_BYTES = 8;
/** Where the user key begins in a row key: after the tag and the lease id. */
const KEY_OFFSET = 1 + ID_BYTES;
const RECORD_BYTES = 24;

/** The stored size of a lease, including its row key. */
export const LEASE_BYTES = KEY_OFFSET + RECORD_BYTES;
/** The stored size of the row that attaches a key to a lease, without the user key. */
export const ATTACHMENT_BYTES = KEY_OFFSET;

/** The range of row keys that holds all lease records. */
export const ALL_RECORDS = { from: Uint8Array.of(RECORD_TAG), to: Uint8Array.of(RECORD_TAG + 1) } as const;

/** The range of row keys that holds all attachments of keys to leases. */
export const ALL_ATTACHMENTS = {
  from: Uint8Array.of(ATTACHMENT_TAG),
  to: Uint8Array.of(ATTACHMENT_TAG + 1),
} as const;

export function recordKey(id: LeaseId): Uint8Array {
  return rowKey(RECORD_TAG, id, 0);
}

export function encodeRecord({ ttlSeconds, sequence, remainingSeconds }: LeaseRecord): Uint8Array {
  const row = new Uint8Array(RECORD_BYTES);
  writeUint64(row, 0, ttlSeconds);
  writeUint64(row, 8, sequence);
  writeUint64(row, 16, remainingSeconds);
  return row;
}

export function decodeRecord(id: LeaseId, row: Uint8Array): LeaseRecord {
  invariant(row.length === RECORD_BYTES, "a lease record has a fixed size", { length: row.length });
  return {
    id,
    ttlSeconds: readUint64(row, 0),
    sequence: readUint64(row, 8),
    remainingSeconds: readUint64(row, 16),
  };
}

/** Decodes a row of `lease` as a lease record. Returns `undefined` if the row is an attached key. */
export function tryDecodeLeaseRow(key: Uint8Array, row: Uint8Array): LeaseRecord | undefined {
  return isRecordKey(key) ? decodeRecord(idOfRecordKey(key), row) : undefined;
}

export function isRecordKey(key: Uint8Array): boolean {
  return key[0] === RECORD_TAG;
}

export function idOfRecordKey(key: Uint8Array): LeaseId {
  return readLease(key, 1);
}

export function attachmentKey(id: LeaseId, userKey: Uint8Array): Uint8Array {
  return new AttachmentKeys(id).encode(binaryString(userKey));
}

/**
 * Builds the keys of the rows that attach user keys to one lease. The buffer is reused, so each result is
 * valid only until the next call.
 */
export class AttachmentKeys {
  readonly #prefix: Uint8Array;
  readonly #memory = new ScratchMemory();

  constructor(id: LeaseId) {
    this.#prefix = rowKey(ATTACHMENT_TAG, id, 0);
  }

  /** Returns the row key for a user key, which is given as a binary string. */
  encode(userKey: string): Uint8Array {
    return keyFromBinaryString(userKey, this.#memory, this.#prefix);
  }
}

/** The range of the attached keys of one lease. */
export function attachmentRange(id: LeaseId): { readonly from: Uint8Array; readonly to: Uint8Array } {
  const from = rowKey(ATTACHMENT_TAG, id, 0);
  const to = afterPrefix(from);
  invariant(to !== undefined, "the tag of a row has a next one", { tag: ATTACHMENT_TAG });
  return { from, to };
}

function rowKey(tag: number, id: LeaseId, extraBytes: number): Uint8Array {
  const key = new Uint8Array(KEY_OFFSET + extraBytes);
  key[0] = tag;
  writeLease(key, 1, id);
  return key;
}
