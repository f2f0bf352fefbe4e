import { etcdserverpb, wireId } from "@quorate/protocol";
import { toBytes, describeValue, copyIfBytes, type Bytes } from "../values/bytes";
import { invalidArgument } from "../errors";
import { exactly, type KeyRange } from "../values/key-range";
import {
  DELETE_OPTIONS,
  PUT_OPTIONS,
  RANGE_OPTIONS,
  READ_ADVICE,
  WRITE_ADVICE,
  deleteRangeRequest,
  toKeyFields,
  putRequest,
  rangeRequest,
  type DeleteOptions,
  type PutOptions,
  type RangeOptions,
} from "./requests";
import { requireId, requireWholeNumber } from "../values/whole-number";
import { CallDeclaration } from "../calls/options";
import type { WrittenKeys } from "../calls/write-order";

export type CompareOperator = "=" | "!=" | "<" | ">";

/**
 * A condition on the state before the transaction. For a key that doesn't exist, the version, the revisions
 * and the lease are 0, and every comparison of the value fails.
 */
export interface Condition {
  /** The condition as etcd's protobuf message. */
  readonly message: etcdserverpb.Compare.$Properties;
  /** @internal True if the key is absolute, so that no namespace prefix is added. */
  readonly isOutsideNamespace?: boolean;
}

/** One operation of a transaction. */
export interface Operation {
  /** The operation as etcd's protobuf message. */
  readonly message: etcdserverpb.RequestOp.$Properties;
  /** True if the operation may change data. */
  readonly writes: boolean;
  /** @internal True if the key is absolute, so that no namespace prefix is added. */
  readonly isOutsideNamespace?: boolean;
}

/**
 * The conditions and operations of a transaction. A plan can also be nested as an operation of another
 * transaction.
 */
export interface TransactionPlan {
  readonly conditions: readonly Condition[];
  readonly then: readonly Operation[];
  readonly otherwise: readonly Operation[];
}

const { CompareResult, CompareTarget } = etcdserverpb.Compare;

const OPERATORS = {
  "=": CompareResult.EQUAL,
  "!=": CompareResult.NOT_EQUAL,
  "<": CompareResult.LESS,
  ">": CompareResult.GREATER,
} satisfies Record<CompareOperator, number>;

/**
 * Makes conditions: `compare.modRevision("key", "=", 7)`. With a range, every key in it must meet the
 * condition.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: the operator or the expected value is missing or wrong.
 */
export const compare = {
  version: (keys: Bytes | KeyRange, operator: CompareOperator, version: number): Condition =>
    buildCondition(keys, operator, {
      target: CompareTarget.VERSION,
      version: requireWholeNumber("version", version),
    }),
  createRevision: (keys: Bytes | KeyRange, operator: CompareOperator, revision: number): Condition =>
    buildCondition(keys, operator, {
      target: CompareTarget.CREATE,
      createRevision: requireWholeNumber("revision", revision),
    }),
  modRevision: (keys: Bytes | KeyRange, operator: CompareOperator, revision: number): Condition =>
    buildCondition(keys, operator, {
      target: CompareTarget.MOD,
      modRevision: requireWholeNumber("revision", revision),
    }),
  value: (keys: Bytes | KeyRange, operator: CompareOperator, value: Bytes): Condition =>
    buildCondition(keys, operator, { target: CompareTarget.VALUE, value: toBytes(copyIfBytes(value)) }),
  lease: (keys: Bytes | KeyRange, operator: CompareOperator, lease: bigint): Condition =>
    buildCondition(keys, operator, { target: CompareTarget.LEASE, lease: wireId(requireId(lease)) }),
  exists: (key: Bytes): Condition => compare.createRevision(toExactKey(key), ">", 0),
  missing: (key: Bytes): Condition => compare.createRevision(toExactKey(key), "=", 0),
} as const;

/**
 * Hints for the error message when an operation of a transaction, or its `commit`, is given an option that it
 * doesn't have.
 */
export const TXN_PART_ADVICE = { ...WRITE_ADVICE, guard: "Give the guard to transact, or to txn().if." };
const PUT_DECLARATION = new CallDeclaration("operation.put", PUT_OPTIONS, {
  ...TXN_PART_ADVICE,
  ttlSeconds: "Give a lease, or use transact.",
  keepTtl: "Give ignoreLease, or use transact.",
});
const RANGE_DECLARATION = new CallDeclaration("operation.range", RANGE_OPTIONS, READ_ADVICE);
const DELETE_DECLARATION = new CallDeclaration("operation.delete", DELETE_OPTIONS, TXN_PART_ADVICE);

/**
 * Makes operations: `operation.put("key", "value")`. A string as a range means exactly this key.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: an argument can't be stored or sent, or there is no such option.
 */
export const operation = {
  put: (key: Bytes, value: Bytes, options: PutOptions = {}): Operation => ({
    message: { requestPut: putRequest(copyIfBytes(key), copyIfBytes(value), PUT_DECLARATION.check(options)) },
    writes: true,
  }),
  get: (key: Bytes, options: RangeOptions = {}): Operation => operation.range(exactly(key), options),
  range: (range: Bytes | KeyRange, options: RangeOptions = {}): Operation => ({
    message: { requestRange: rangeRequest(range, RANGE_DECLARATION.check(options)) },
    writes: false,
  }),
  delete: (key: Bytes, options: DeleteOptions = {}): Operation =>
    operation.deleteRange(exactly(key), options),
  deleteRange: (range: Bytes | KeyRange, options: DeleteOptions = {}): Operation => ({
    message: { requestDeleteRange: deleteRangeRequest(range, DELETE_DECLARATION.check(options)) },
    writes: true,
  }),
  txn: (plan: TransactionPlan): Operation => {
    checkPlan(plan);
    // The cluster treats a nested transaction as a write even if it only reads.
    return { message: { requestTxn: transactionRequest(plan) }, writes: true };
  },
} as const;

/**
 * Builds a transaction. If all conditions are met, the "then" operations run, otherwise the "else"
 * operations. They take effect together at one revision, or not at all.
 *
 * `commit` runs it: `client.txn().if(compare.missing("k")).then(operation.put("k", "v")).commit()`. A
 * transaction with only conditions is a linearizable read.
 */
export class TransactionBuilder<Options, Result> {
  readonly #commit: (plan: TransactionPlan, options: Options | undefined) => Promise<Result>;
  readonly #plan: TransactionPlan;

  constructor(
    commit: (plan: TransactionPlan, options: Options | undefined) => Promise<Result>,
    plan: TransactionPlan = { conditions: [], then: [], otherwise: [] },
  ) {
    this.#commit = commit;
    this.#plan = plan;
  }

  if(...conditions: readonly Condition[]): TransactionBuilder<Options, Result> {
    return this.#copyWith({ conditions: [...this.#plan.conditions, ...conditions] });
  }

  /**
   * Adds the operations that run if all conditions are met. This method isn't the `then` of a promise, so a
   * builder can't be awaited.
   *
   * @throws {TypeError} It was called with functions, as `await` does in untyped code.
   */
  then(...operations: readonly Operation[]): TransactionBuilder<Options, Result> {
    if (operations.some((step) => typeof step === "function")) {
      throw new TypeError("Cannot await a transaction that was not committed: call commit() and await that");
    }
    return this.#copyWith({ then: [...this.#plan.then, ...operations] });
  }

  else(...operations: readonly Operation[]): TransactionBuilder<Options, Result> {
    return this.#copyWith({ otherwise: [...this.#plan.otherwise, ...operations] });
  }

  get plan(): TransactionPlan {
    return this.#plan;
  }

  commit(options?: Options): Promise<Result> {
    return this.#commit(this.#plan, options);
  }

  #copyWith(change: Partial<TransactionPlan>): TransactionBuilder<Options, Result> {
    return new TransactionBuilder(this.#commit, { ...this.#plan, ...change });
  }
}

export function transactionRequest(plan: TransactionPlan): etcdserverpb.TxnRequest.$Properties {
  return {
    compare: plan.conditions.map(({ message }) => message),
    success: plan.then.map(({ message }) => message),
    failure: plan.otherwise.map(({ message }) => message),
  };
}

/**
 * Rejects conditions and operations that encoding would silently drop, such as a condition that is only
 * `true`.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function checkPlan({ conditions, then, otherwise }: TransactionPlan): void {
  if (![conditions, then, otherwise].every(Array.isArray))
    throw invalidArgument("A transaction needs the lists conditions, then and otherwise, which may be empty");
  for (const candidate of conditions) {
    if (candidate?.message === undefined || "writes" in candidate)
      throw invalidArgument(`Cannot use ${describeValue(candidate)} as a condition: make it with compare`);
  }
  for (const candidate of [...then, ...otherwise]) {
    if (candidate?.message === undefined || !("writes" in candidate))
      throw invalidArgument(`Cannot use ${describeValue(candidate)} as an operation: make it with operation`);
  }
}

/** Treats a string as exactly one key, even if it ends with a separator. */
function toExactKey(key: Bytes): Bytes | KeyRange {
  return typeof key === "string" ? exactly(key) : key;
}

function buildCondition(
  keys: Bytes | KeyRange,
  operator: CompareOperator,
  targetFields: etcdserverpb.Compare.$Properties,
): Condition {
  if (!Object.hasOwn(OPERATORS, operator))
    throw invalidArgument(`Cannot compare with ${JSON.stringify(operator)}: use "=", "!=", "<" or ">"`);
  return { message: { ...toKeyFields(keys), result: OPERATORS[operator], ...targetFields } };
}

/** Returns whether the transaction may change something. If not, it is safe to repeat. */
export function hasWrites(plan: TransactionPlan): boolean {
  return [...plan.then, ...plan.otherwise].some((step) => step.writes);
}

/** Returns the keys and ranges that either branch of a transaction writes. */
export function keysWrittenBy({ success, failure }: etcdserverpb.TxnRequest.$Properties): WrittenKeys[] {
  return [...(success ?? []), ...(failure ?? [])].flatMap(
    ({ requestPut, requestDeleteRange, requestTxn }) =>
      requestPut ?? requestDeleteRange ?? (requestTxn == null ? [] : keysWrittenBy(requestTxn)),
  );
}

/** An internal option of `commit`, for `etcdctl`: sends the transaction without {@link withQuorumRead}. */
export const SEND_AS_GIVEN = Symbol("send as given");

/**
 * Adds a read to a transaction that has only conditions, and returns any other plan as it is. In etcd's
 * protocol one member checks such a transaction alone, against a state that may be stale. A linearizable read
 * in either branch prevents that. It reads the key of a condition, so it needs no further permission.
 */
export function withQuorumRead(plan: TransactionPlan): TransactionPlan {
  const [condition] = plan.conditions;
  if (condition === undefined || plan.then.length + plan.otherwise.length > 0) return plan;
  const requestRange = { key: condition.message.key ?? null, countOnly: true };
  return { ...plan, otherwise: [{ message: { requestRange }, writes: false }] };
}

/** True if one member can answer the transaction by itself, as in etcd. */
export function isSerializable(plan: TransactionPlan): boolean {
  return [...plan.then, ...plan.otherwise].every(
    ({ message }) => message.requestRange?.serializable === true,
  );
}
