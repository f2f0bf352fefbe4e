import { assertNever, invariant } from "@quorate/base";
import type { ResponseBudget } from "../ranges/response-budget";
import { checkPutOfTxn, checkRangeOfTxn, type LeaseTable, type StoreRevisions } from "./checks";
import { evaluateCompare } from "./compare";
import type { MvccError } from "../model/errors";
import { OperationRunner, withoutPrevKv, type TxnStore } from "./operation-runner";
import type { KeyRange, RequestOp, ResponseOp, Revision, TxnRequest, TxnResponse } from "../model/types";
import type { ReadView } from "../model/view";

/**
 * The branches that a transaction takes, as flags: true for `success` and false for `failure`. The first flag
 * is for the transaction itself. The flags of the nested transactions in the taken branch follow, depth
 * first. All compares see the state before the transaction.
 */
export type TxnPath = readonly boolean[];

/**
 * Evaluates all compares of a transaction, and returns which branches it and its nested transactions take.
 */
export function choosePath(view: ReadView, txn: TxnRequest, currentRevision: Revision): TxnPath {
  const path: boolean[] = [];
  appendBranchChoices(view, txn, currentRevision, path);
  return path;
}

function appendBranchChoices(
  view: ReadView,
  txn: TxnRequest,
  currentRevision: Revision,
  path: boolean[],
): void {
  const succeeded = txn.compare.every((compare) => evaluateCompare(view, compare, currentRevision));
  path.push(succeeded);
  for (const op of succeeded ? txn.success : txn.failure) {
    if (op.kind === "txn") appendBranchChoices(view, op.request, currentRevision, path);
  }
}

/**
 * Checks whether the transaction can run with the branches in `path`. Nothing can fail after this check,
 * which makes the transaction atomic. As in etcd, all puts are checked before any range. This order decides
 * which error a transaction with two faults gets.
 */
export function checkTxn(
  view: ReadView,
  txn: TxnRequest,
  path: TxnPath,
  revisions: StoreRevisions,
  leases: LeaseTable,
): MvccError | undefined {
  const checker = new TxnChecker(view, path, revisions, leases);
  return checker.checkPuts(txn) ?? checker.checkRanges(txn);
}

class TxnChecker {
  readonly #view: ReadView;
  readonly #branchChoices: TxnPath;
  readonly #revisions: StoreRevisions;
  readonly #leases: LeaseTable;
  readonly #deletedRanges: KeyRange[] = [];
  #nextBranchChoiceIndex = 0;

  constructor(view: ReadView, path: TxnPath, revisions: StoreRevisions, leases: LeaseTable) {
    this.#view = view;
    this.#branchChoices = path;
    this.#revisions = revisions;
    this.#leases = leases;
  }

  checkPuts(txn: TxnRequest): MvccError | undefined {
    return this.#firstError(txn, (op) => this.#checkPut(op));
  }

  checkRanges(txn: TxnRequest): MvccError | undefined {
    return this.#firstError(txn, (op) =>
      op.kind === "range" ? checkRangeOfTxn(op.request, this.#revisions) : undefined,
    );
  }

  #firstError(txn: TxnRequest, check: (op: RequestOp) => MvccError | undefined): MvccError | undefined {
    this.#nextBranchChoiceIndex = 0;
    return this.#firstErrorOnPath(txn, check);
  }

  #firstErrorOnPath(txn: TxnRequest, check: (op: RequestOp) => MvccError | undefined): MvccError | undefined {
    for (const op of takenBranch(txn, this.#branchChoices, this.#nextBranchChoiceIndex++)) {
      const error = op.kind === "txn" ? this.#firstErrorOnPath(op.request, check) : check(op);
      if (error !== undefined) return error;
    }
    return undefined;
  }

  #checkPut(op: RequestOp): MvccError | undefined {
    switch (op.kind) {
      case "put":
        return checkPutOfTxn(this.#view, op.request, this.#leases, this.#deletedRanges);
      case "delete-range":
        this.#deletedRanges.push(op.request);
        return undefined;
      case "none": // validation refuses an empty operation with the same error; a log entry must never crash a member
        return { code: "key-not-found" };
      default:
        return undefined;
    }
  }
}

/**
 * Runs a transaction that has passed `checkTxn`, taking the branches that `path` lists. Each operation sees
 * the changes of earlier ones.
 *
 * @param budget The memory budget for the response, or `undefined` if no client waits for the response. In
 *   that case nothing is read for the response, and its list of results is empty.
 */
export function runTxn(
  store: TxnStore,
  txn: TxnRequest,
  path: TxnPath,
  budget: ResponseBudget | undefined,
): TxnResponse {
  if (budget === undefined) applyWritesOnly(store, executedOperations(txn, path));
  const responses =
    budget === undefined ? [] : new TxnRunner(new OperationRunner(store, budget), path).run(txn).responses;
  // Only the outermost transaction response has the store's revision in its header. Nested responses have
  // revision 0.
  return { revision: store.visibleRevision, succeeded: path[0] === true, responses };
}

function applyWritesOnly(store: TxnStore, operations: readonly RequestOp[]): void {
  for (const op of operations) {
    if (op.kind === "put") store.put(withoutPrevKv(op.request));
    else if (op.kind === "delete-range") store.deleteRange(withoutPrevKv(op.request));
  }
}

class TxnRunner {
  readonly #operationRunner: OperationRunner;
  readonly #branchChoices: TxnPath;
  #nextBranchChoiceIndex = 0;

  constructor(operationRunner: OperationRunner, path: TxnPath) {
    this.#operationRunner = operationRunner;
    this.#branchChoices = path;
  }

  run(txn: TxnRequest): TxnResponse {
    const pathIndex = this.#nextBranchChoiceIndex++;
    const responses: ResponseOp[] = [];
    for (const op of takenBranch(txn, this.#branchChoices, pathIndex)) responses.push(this.#runOp(op));
    return { revision: 0 as Revision, succeeded: this.#branchChoices[pathIndex] === true, responses };
  }

  #runOp(op: RequestOp): ResponseOp {
    switch (op.kind) {
      case "range":
        return { kind: "range", response: this.#operationRunner.range(op.request) };
      case "put":
        return { kind: "put", response: this.#operationRunner.put(op.request) };
      case "delete-range":
        return { kind: "delete-range", response: this.#operationRunner.deleteRange(op.request) };
      case "txn":
        return { kind: "txn", response: this.run(op.request) };
      case "none":
        return invariant(false, "a transaction runs after its checks") as never;
      default:
        return assertNever(op);
    }
  }
}

/** The operations that run, in order, including those of nested transactions. */
export function executedOperations(txn: TxnRequest, path: TxnPath): readonly RequestOp[] {
  if (path.length === 1) return takenBranch(txn, path, 0);
  const operations: RequestOp[] = [];
  addOperations(operations, txn, path, 0);
  return operations;
}

/**
 * Appends the operations that run in `txn`, recursively.
 *
 * A generator inside {@link executedOperations} is avoided on purpose. V8 would create a hidden class for it
 * on each call, and that class would keep the whole request in memory until the next full garbage collection.
 *
 * @param pathIndex The index in `path` of the flag that says which branch `txn` takes.
 * @returns The index in `path` after the flags of `txn` and all its nested transactions.
 */
function addOperations(operations: RequestOp[], txn: TxnRequest, path: TxnPath, pathIndex: number): number {
  let nextPathIndex = pathIndex + 1;
  for (const op of takenBranch(txn, path, pathIndex)) {
    if (op.kind === "txn") nextPathIndex = addOperations(operations, op.request, path, nextPathIndex);
    else operations.push(op);
  }
  return nextPathIndex;
}

function takenBranch(txn: TxnRequest, path: TxnPath, pathIndex: number): readonly RequestOp[] {
  const succeeded = path[pathIndex];
  invariant(succeeded !== undefined, "a path has a flag for every transaction on it", {
    step: pathIndex,
    steps: path.length,
  });
  return succeeded ? txn.success : txn.failure;
}
