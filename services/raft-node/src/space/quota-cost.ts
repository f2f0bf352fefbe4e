import type { RequestOp } from "@quorate/mvcc";
import { tryDecode } from "@quorate/protocol";
import type { Command } from "@quorate/state-machine";
import { decodeCommandBatch } from "@quorate/wire";

/** The fixed cost of a put and of a lease, as in etcd (server/storage/quota.go). */
const PUT_BYTES = 256;
const LEASE_BYTES = 64;
/**
 * The highest cost per encoded byte. An empty put in a transaction reaches it: its tags and lengths take 4
 * bytes.
 */
const COST_PER_BYTE_MAX = PUT_BYTES / 4 + 1;

/** Returns an upper bound of {@link costOfBatch}, without decoding the commands. */
export function costOfBatchMax(data: Uint8Array): number {
  return data.length * COST_PER_BYTE_MAX;
}

/**
 * Returns the bytes that the commands of a proposal count against the quota. 0 if it can't be decoded: the
 * applier ignores it.
 */
export function costOfBatch(data: Uint8Array): number {
  return (tryDecode(decodeCommandBatch, data) ?? []).reduce((sum, command) => sum + costOf(command), 0);
}

function costOf(command: Command | RequestOp): number {
  switch (command.kind) {
    case "put":
      return PUT_BYTES + command.request.key.length + command.request.value.length;
    case "txn":
      return Math.max(sumOf(command.request.success), sumOf(command.request.failure));
    case "lease-grant":
      return LEASE_BYTES;
    default:
      return 0;
  }
}

function sumOf(operations: readonly RequestOp[]): number {
  return operations.reduce((sum, operation) => sum + costOf(operation), 0);
}
