import type { RequestOp, TxnRequest } from "./types";

/**
 * True if both branches hold only ranges and no nested transaction. Such a transaction doesn't go through the
 * log.
 */
export function isReadOnlyTxn(txn: TxnRequest): boolean {
  return txn.success.every(isRange) && txn.failure.every(isRange);
}

/**
 * True if a member may serve the read-only transaction from its own state, without a quorum: all its ranges
 * are serializable. As in etcd, this includes a transaction without operations, so its compares may see stale
 * data.
 */
export function isSerializableTxn(txn: TxnRequest): boolean {
  return txn.success.every(isSerializableRange) && txn.failure.every(isSerializableRange);
}

/** True if either branch holds a put, also in a nested transaction. */
export function mayPut(txn: TxnRequest): boolean {
  return txn.success.some(containsPut) || txn.failure.some(containsPut);
}

function containsPut(op: RequestOp): boolean {
  return op.kind === "put" || (op.kind === "txn" && mayPut(op.request));
}

function isRange(op: RequestOp): boolean {
  return op.kind === "range";
}

function isSerializableRange(op: RequestOp): boolean {
  return op.kind === "range" && op.request.serializable;
}
