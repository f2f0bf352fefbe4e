import { compareBytes, concatBytes } from "@quorate/base";
import type { etcdserverpb, mvccpb } from "@quorate/protocol";
import { invalidArgument } from "../errors";
import { toBytes, type Bytes } from "../values/bytes";
import { isUnbounded, prefix as keysAfter, type KeyRange } from "../values/key-range";
import type { LeaseTimeToLive } from "../values/results";
import type { TransactionPlan } from "./transaction";
import { withJson } from "../json";

/** The fields of a request that name its keys. */
interface KeyFields {
  readonly key?: Uint8Array | null;
  readonly rangeEnd?: Uint8Array | null;
}

type WireKeyValue = mvccpb.KeyValue.$Properties;

/** The fields of responses and events that hold key-values. */
interface MessageWithKeyValues {
  readonly kv?: WireKeyValue | null;
  readonly kvs?: readonly WireKeyValue[] | null;
  readonly prevKv?: WireKeyValue | null;
  readonly prevKvs?: readonly WireKeyValue[] | null;
  readonly responses?: readonly etcdserverpb.ResponseOp.$Properties[] | null;
}

/**
 * A namespace: the keys that a client sees. These are all keys of the cluster, or those under a prefix, with
 * the prefix removed.
 *
 * The prefix is added to requests just before they are encoded, and removed from responses just after they
 * are decoded. So every call works in a namespace without knowing of it. A range without an upper bound ends
 * where the prefix ends.
 */
export class KeySpace {
  /** All keys of the cluster. */
  static readonly whole = new KeySpace(new Uint8Array(0));
  /** The range end of the prefix: the lowest key above all keys of this namespace. */
  readonly #prefixEnd: Uint8Array;

  private constructor(readonly prefix: Uint8Array) {
    this.#prefixEnd = keysAfter(prefix).end!;
  }

  /**
   * Returns a nested namespace.
   *
   * @throws {QuorateError} INVALID_ARGUMENT: the namespace would hold every key, or those of its neighbours.
   */
  within(nestedPrefix: Bytes): KeySpace {
    // A string prefix must end with a separator, or `app1` would include the keys of `app10`. A prefix of
    // bytes isn't checked, because it may be an id of a fixed length, which needs no separator.
    if (typeof nestedPrefix === "string" && /[\p{L}\p{M}\p{N}]$/u.test(nestedPrefix)) {
      const quoted = JSON.stringify(nestedPrefix);
      const neighbour = JSON.stringify(`${nestedPrefix}0`);
      const suggestion = JSON.stringify(`${nestedPrefix}/`);
      throw invalidArgument(
        `The prefix ${quoted} would also hold the keys of ${neighbour}. End it with a separator, as in ${suggestion}. For keys that are stored without one, give Buffer.from(${quoted})`,
      );
    }
    const addedPrefix = toBytes(nestedPrefix, "prefix");
    if (addedPrefix.length > 0) return new KeySpace(concatBytes([this.prefix, addedPrefix]));
    throw invalidArgument("Cannot make a namespace of an empty prefix: it would hold every key");
  }

  /** Adds the prefix to a range. */
  range(range: KeyRange): KeyRange {
    if (this.prefix.length === 0) return range;
    const { start, end } = range;
    // A watch treats an empty key as the lowest possible key.
    const key = this.#addPrefix(start.length === 0 ? Uint8Array.of(0) : start);
    return end === undefined ? { start: key } : { start: key, end: this.#prefixRangeEnd(end) };
  }

  /**
   * Clips an absolute range to this namespace, and removes the prefix. Returns `undefined` if the range lies
   * outside.
   */
  ownPart(range: KeyRange): KeyRange | undefined {
    if (this.prefix.length === 0) return range;
    const { start, end } = range;
    if (end === undefined) {
      const key = this.ownKey(start);
      return key && { start: key };
    }
    const relativeStart = compareBytes(start, this.prefix) <= 0 ? Uint8Array.of(0) : this.ownKey(start);
    if (relativeStart === undefined || (!isUnbounded(end) && compareBytes(end, this.prefix) <= 0))
      return undefined;
    return {
      start: relativeStart,
      end: (isUnbounded(end) ? undefined : this.ownKey(end)) ?? Uint8Array.of(0),
    };
  }

  /** Removes the prefix from an absolute key. Returns `undefined` if the key lies outside this namespace. */
  ownKey(key: Uint8Array): Uint8Array | undefined {
    return this.prefix.every((byte, index) => key[index] === byte)
      ? key.subarray(this.prefix.length)
      : undefined;
  }

  /** Adds the prefix to the keys of a request or of a condition. */
  request<T extends KeyFields>(request: T): T {
    const { key, rangeEnd } = request;
    // An empty key gets no prefix, so that the cluster refuses the request as it would outside a namespace.
    if (this.prefix.length === 0 || key == null || key.length === 0) return request;
    const prefixed = { ...request, key: this.#addPrefix(key) };
    return rangeEnd == null ? prefixed : { ...prefixed, rangeEnd: this.#prefixRangeEnd(rangeEnd) };
  }

  /**
   * Adds the prefix to all keys of a transaction, except for keys that are marked as absolute
   * (`isOutsideNamespace`).
   */
  plan(plan: TransactionPlan): TransactionPlan {
    if (this.prefix.length === 0) return plan;
    const prefixOperations = (operations: TransactionPlan["then"]): TransactionPlan["then"] =>
      operations.map((step) =>
        step.isOutsideNamespace === true ? step : { ...step, message: this.#prefixOperation(step.message) },
      );
    return {
      conditions: plan.conditions.map((condition) =>
        condition.isOutsideNamespace === true
          ? condition
          : { ...condition, message: this.request(condition.message) },
      ),
      then: prefixOperations(plan.then),
      otherwise: prefixOperations(plan.otherwise),
    };
  }

  /** Removes the prefix from the keys of a decoded response or event, in place. */
  answer<T extends MessageWithKeyValues>(message: T): T {
    if (this.prefix.length === 0) return message;
    for (const keyValue of [message.kv, message.prevKv]) if (keyValue != null) this.#stripPrefix(keyValue);
    for (const keyValues of [message.kvs, message.prevKvs])
      keyValues?.forEach((keyValue) => this.#stripPrefix(keyValue));
    for (const response of message.responses ?? []) {
      const { responseRange, responsePut, responseDeleteRange, responseTxn } = response;
      const nestedResponse = responseRange ?? responsePut ?? responseDeleteRange ?? responseTxn;
      if (nestedResponse != null) this.answer<MessageWithKeyValues>(nestedResponse);
    }
    return message;
  }

  /** Keeps only those keys of a lease that are in this namespace, and removes their prefix. */
  lease(lease: LeaseTimeToLive | undefined): LeaseTimeToLive | undefined {
    if (this.prefix.length === 0 || lease === undefined) return lease;
    const keys = lease.keys.flatMap((key) => this.ownKey(key) ?? []);
    return withJson({ ...lease, keys });
  }

  #prefixOperation(requestOperation: etcdserverpb.RequestOp.$Properties): etcdserverpb.RequestOp.$Properties {
    const { requestRange, requestPut, requestDeleteRange, requestTxn } = requestOperation;
    if (requestRange != null) return { requestRange: this.request(requestRange) };
    if (requestPut != null) return { requestPut: this.request(requestPut) };
    if (requestDeleteRange != null) return { requestDeleteRange: this.request(requestDeleteRange) };
    if (requestTxn == null) return requestOperation;
    return {
      requestTxn: {
        compare: (requestTxn.compare ?? []).map((condition) => this.request(condition)),
        success: (requestTxn.success ?? []).map((inner) => this.#prefixOperation(inner)),
        failure: (requestTxn.failure ?? []).map((inner) => this.#prefixOperation(inner)),
      },
    };
  }

  #addPrefix(key: Uint8Array): Uint8Array {
    return concatBytes([this.prefix, key]);
  }

  #prefixRangeEnd(end: Uint8Array): Uint8Array {
    return isUnbounded(end) ? this.#prefixEnd : this.#addPrefix(end);
  }

  #stripPrefix(keyValue: WireKeyValue): void {
    keyValue.key = keyValue.key?.subarray(this.prefix.length) ?? null;
  }
}
