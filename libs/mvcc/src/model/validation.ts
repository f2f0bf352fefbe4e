import { assertNever, binaryString } from "@quorate/base";
import { KeyIntervals } from "./key-intervals";
import {
  type DeleteRangeRequest,
  NO_LEASE,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "./types";

/** A fault of the request itself, which doesn't depend on the store. Such requests never reach the log. */
export type RequestError = {
  readonly code:
    | "key-not-provided"
    | "key-too-large"
    | "value-provided"
    | "lease-provided"
    | "invalid-sort-option"
    | "too-many-operations"
    | "duplicate-key"
    /** An operation without a request. etcd's error text for it is "key not found". */
    | "empty-operation";
};

/**
 * The longest key that can be put. RocksDB keeps the first and the last key of each table file in memory, and
 * whole keys in its indexes. So longer keys would take a member above its memory limit.
 *
 * Only gateways check this limit. A Raft log may have longer keys from earlier builds, and all members must
 * apply those alike. Reads, compares and deletions accept keys of any length, so that such keys stay usable.
 */
export const KEY_BYTES_MAX = 8192;

export interface TxnLimits {
  /**
   * The maximum number of compares in a transaction, and of operations in each branch. A nested transaction's
   * limit is this number minus what its parent uses.
   */
  readonly txnOpsMax: number;
}

export function validateRange(request: RangeRequest): RequestError | undefined {
  if (request.key.length === 0) return { code: "key-not-provided" };
  const hasUnknownSortOption = request.sortOrder === "unknown" || request.sortTarget === "unknown";
  return hasUnknownSortOption ? { code: "invalid-sort-option" } : undefined;
}

export function validatePut(request: PutRequest): RequestError | undefined {
  if (request.key.length === 0) return { code: "key-not-provided" };
  if (request.key.length > KEY_BYTES_MAX) return { code: "key-too-large" };
  if (request.ignoreValue && request.value.length > 0) return { code: "value-provided" };
  return request.ignoreLease && request.lease !== NO_LEASE ? { code: "lease-provided" } : undefined;
}

export function validateDeleteRange(request: DeleteRangeRequest): RequestError | undefined {
  return request.key.length === 0 ? { code: "key-not-provided" } : undefined;
}

/**
 * Checks both branches with all nested transactions: first each operation, then whether keys are changed
 * twice.
 */
export function validateTxn(txn: TxnRequest, limits: TxnLimits): RequestError | undefined {
  const error = validateOperations(txn, limits.txnOpsMax);
  if (error !== undefined) return error;
  const hasDuplicateKeys =
    collectChanges(txn.success) === undefined || collectChanges(txn.failure) === undefined;
  return hasDuplicateKeys ? { code: "duplicate-key" } : undefined;
}

function validateOperations(txn: TxnRequest, operationsMax: number): RequestError | undefined {
  const operationCount = Math.max(txn.compare.length, txn.success.length, txn.failure.length);
  if (operationCount > operationsMax) return { code: "too-many-operations" };
  if (txn.compare.some((compare) => compare.key.length === 0)) return { code: "key-not-provided" };
  for (const branch of [txn.success, txn.failure]) {
    for (const op of branch) {
      const error = validateOperation(op, operationsMax - operationCount);
      if (error !== undefined) return error;
    }
  }
  return undefined;
}

function validateOperation(op: RequestOp, nestedOperationsMax: number): RequestError | undefined {
  switch (op.kind) {
    case "range":
      return validateRange(op.request);
    case "put":
      return validatePut(op.request);
    case "delete-range":
      return validateDeleteRange(op.request);
    case "txn":
      return validateOperations(op.request, nestedOperationsMax);
    case "none":
      return { code: "empty-operation" };
    default:
      return assertNever(op);
  }
}

interface ChangedKeys {
  readonly puts: Set<string>;
  readonly deletes: KeyIntervals;
}

/**
 * Collects the keys that a list of operations can put and delete. Returns `undefined` if a key could be put
 * twice, or both put and deleted.
 *
 * The checks run in the same order as in etcd, and so miss the same conflict: a nested transaction may delete
 * a key that an earlier nested transaction puts. Its deletes are checked only against later nested
 * transactions and against the list's own puts.
 */
function collectChanges(ops: readonly RequestOp[]): ChangedKeys | undefined {
  const puts = new Set<string>();
  const deletes = new KeyIntervals();
  for (const op of ops) if (op.kind === "delete-range") addDelete(deletes, op.request);
  for (const op of ops) if (op.kind === "txn" && !addNestedTxn(puts, deletes, op.request)) return undefined;
  for (const op of ops)
    if (op.kind === "put" && !addPut(puts, deletes, binaryString(op.request.key))) return undefined;
  return { puts, deletes };
}

/**
 * Adds the keys that a nested transaction can put and delete. Returns false if one of its branches conflicts
 * with itself or with the keys collected so far. The two branches may change the same keys, since only one of
 * them runs.
 */
function addNestedTxn(puts: Set<string>, deletes: KeyIntervals, txn: TxnRequest): boolean {
  const successChanges = collectChanges(txn.success);
  const failureChanges = successChanges === undefined ? undefined : collectChanges(txn.failure);
  if (successChanges === undefined || failureChanges === undefined) return false;
  for (const key of successChanges.puts) if (!addPut(puts, deletes, key)) return false;
  for (const key of failureChanges.puts)
    if (!successChanges.puts.has(key) && !addPut(puts, deletes, key)) return false;
  deletes.addAll(successChanges.deletes);
  deletes.addAll(failureChanges.deletes);
  return true;
}

function addPut(puts: Set<string>, deletes: KeyIntervals, key: string): boolean {
  if (puts.has(key) || deletes.has(key)) return false;
  puts.add(key);
  return true;
}

/**
 * Adds the keys of a delete for the duplicate-key check. As in etcd, the check takes the range end literally:
 * a single zero byte, which elsewhere means "no upper end", gives an empty interval here. So a transaction
 * may combine such a delete with a put in its range, and the two run in order.
 */
function addDelete(deletes: KeyIntervals, { key, rangeEnd }: DeleteRangeRequest): void {
  if (rangeEnd === undefined || rangeEnd.length === 0) deletes.addPoint(binaryString(key));
  else deletes.add(binaryString(key), binaryString(rangeEnd));
}
