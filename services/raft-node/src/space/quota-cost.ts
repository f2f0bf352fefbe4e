import type { RequestOp } from "@quorate/mvcc";
import { tryDecode } from "@quorate/protocol";
import type { Command } from "@quorate/state-machine";
import { decodeCommandBatch } from "@quorate/wire";

/**
 * The bytes that a put and a lease grant count against the quota, apart from key and value. The numbers are
 * etcd's (server/storage/quota.go).
 */
const PUT_OVERHEAD_BYTES = 256;
const LEASE_OVERHEAD_BYTES = 64;
/**
 * The most that one byte of an encoded proposal can count against the quota. The worst case is an empty put
 * in a transaction, which counts as `PUT_OVERHEAD_BYTES` and is encoded in 4 bytes.
 */
const QUOTA_BYTES_PER_ENCODED_BYTE_MAX = PUT_OVERHEAD_BYTES / 4 + 1;

/**
 * Returns an upper bound for the bytes that a proposal counts against the quota. Unlike {@link costOfBatch},
 * it doesn't decode the commands.
 */
export function costOfBatchMax(data: Uint8Array): number {
  return data.length * QUOTA_BYTES_PER_ENCODED_BYTE_MAX;
}

/**
 * Returns how many bytes the commands of a proposal count against the quota. A proposal that can't be decoded
 * costs 0, because the applier ignores it.
 */
export function costOfBatch(data: Uint8Array): number {
  return (tryDecode(decodeCommandBatch, data) ?? []).reduce((sum, command) => sum + quotaCostOf(command), 0);
}

function quotaCostOf(command: Command | RequestOp): number {
  switch (command.kind) {
    case "put":
      return PUT_OVERHEAD_BYTES + command.request.key.length + command.request.value.length;
    case "txn":
      return Math.max(totalQuotaCost(command.request.success), totalQuotaCost(command.request.failure));
    case "lease-grant":
      return LEASE_OVERHEAD_BYTES;
    default:
      return 0;
  }
}

function totalQuotaCost(operations: readonly RequestOp[]): number {
  return operations.reduce((sum, operation) => sum + quotaCostOf(operation), 0);
}
