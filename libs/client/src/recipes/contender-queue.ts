import { concatBytes, utf8 } from "@quorate/base";
import { toBytes, type Bytes } from "../values/bytes";
import { prefix, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { RangeOptions } from "../kv/requests";
import type { OperationResult, ResponseHeader, TransactionResult } from "../values/results";
import { compare, operation, type Condition, type Operation, type TransactionPlan } from "../kv/transaction";
import { isContender, type Contenders } from "./contenders";

/** The calls that a {@link ContenderQueue} makes. */
export interface ContenderStore {
  /** Commits a transaction that writes. */
  write(plan: TransactionPlan): Promise<TransactionResult>;
  /** Runs a transaction that only reads, so it may be repeated. */
  read(plan: TransactionPlan): Promise<TransactionResult>;
  /**
   * Resolves once one of `keys` was deleted at `fromRevision` or later. The promise may resolve too early,
   * such as after a compaction. That is harmless, because the queue then reads the keys again.
   */
  untilDeleted(keys: readonly Uint8Array[], fromRevision: number): Promise<unknown>;
  /**
   * Reads a range, and returns only those keys that belong to contenders. If this method is missing, every
   * key counts as a contender, as in etcd.
   */
  contenders?(keys: KeyRange): Promise<Contenders>;
}

/** One key in the queue of contenders for a lock or an election. */
export interface Contender {
  readonly key: Uint8Array;
  /** The key's create revision, which distinguishes the key from a later key with the same name. */
  readonly createRevision: number;
  /** The lease that the key is attached to. */
  readonly lease: bigint;
}

export interface JoinResult {
  readonly contender: Contender;
  readonly header: ResponseHeader;
  /** The contender's existing key, if a contender with this lease was in the queue already. */
  readonly existing: KeyValue | undefined;
  readonly isFirst: boolean;
  /**
   * The key of the contender directly ahead in the queue, at the header's revision. `undefined` if there is
   * none, or if it is unknown.
   */
  readonly predecessor: Uint8Array | undefined;
}

/** The range options that find the first contender of a queue. */
export const FIRST_CONTENDER = { sortBy: "create", order: "ascending", limit: 1 } satisfies RangeOptions;

/** Returns the range that holds the keys of all contenders. */
export function contenderKeys(name: Bytes): KeyRange {
  return prefix(concatBytes([toBytes(name), utf8("/")]));
}

/** A condition that holds as long as the contender is in its queue. */
export function isQueued({ key, createRevision }: Omit<Contender, "lease">): Condition {
  return compare.createRevision(key, "=", createRevision);
}

/**
 * Returns the transaction that changes the value of a contender's key, provided that the contender is still
 * in the queue.
 */
export function proclaimPlan(contender: Contender, value: Bytes): TransactionPlan {
  const put = operation.put(contender.key, value, { lease: contender.lease });
  return { conditions: [isQueued(contender)], then: [put], otherwise: [] };
}

/**
 * All contenders for a lock or an election. Each contender has a key `<name>/<lease in hexadecimal>`, and the
 * key that was created first holds the lock or leads. Every other contender waits for the key directly ahead
 * of its own, so that a deletion wakes only one contender.
 *
 * Keys and order are those of etcd (client/v3/concurrency), so clients of etcd can take part.
 */
export class ContenderQueue {
  readonly #contenderRange: KeyRange;

  constructor(
    name: Bytes,
    private readonly store: ContenderStore,
    /** Appended to the contender's key, to distinguish contenders that share a lease. */
    private readonly keySuffix = "",
  ) {
    this.#contenderRange = contenderKeys(name);
  }

  keyOf(lease: bigint): Uint8Array {
    return concatBytes([this.#contenderRange.start, utf8(`${lease.toString(16)}${this.keySuffix}`)]);
  }

  /**
   * Creates the contender's key for `lease` at the end of the queue, unless the key exists. For a new key,
   * the same transaction also reads the key directly ahead of it.
   */
  async join(lease: bigint, value: Bytes): Promise<JoinResult> {
    const key = this.keyOf(lease);
    const { header, succeeded, results } = await this.store.write({
      conditions: [compare.missing(key)],
      then: [operation.put(key, value, { lease }), this.#readNewest({ limit: 2 })],
      otherwise: [operation.get(key), operation.range(this.#contenderRange, FIRST_CONTENDER)],
    });
    const existing = succeeded ? undefined : rangeKeyAt(results[0]);
    const contender = { key, createRevision: existing?.createRevision ?? header.revision, lease };
    // If the key is new, this is the key directly ahead of it. If the key existed already, this is the oldest
    // key in the queue.
    const neighbor = rangeKeyAt(results[1], succeeded ? 1 : 0);
    if (!this.#isNonContenderKey(neighbor)) {
      const isFirst = neighbor === undefined || neighbor.createRevision === contender.createRevision;
      return { contender, header, existing, isFirst, predecessor: succeeded ? neighbor?.key : undefined };
    }
    const allContenders = await this.store.contenders!(this.#contenderRange);
    const isFirst = allContenders.keyValues[0]?.createRevision === contender.createRevision;
    return { contender, header: allContenders.header, existing, isFirst, predecessor: undefined };
  }

  /**
   * Waits until the contender is first in the queue.
   *
   * One transaction checks the contender's own key and reads the key ahead of it. With two separate reads, a
   * contender whose lease ended while it waited could get the lock.
   *
   * @returns The header of that read, or `undefined` if the contender's key was deleted.
   */
  async untilFirst({
    contender,
    header: joinHeader,
    predecessor,
  }: JoinResult): Promise<ResponseHeader | undefined> {
    if (predecessor !== undefined)
      await this.store.untilDeleted([predecessor, contender.key], joinHeader.revision + 1);
    const readKeyAhead = this.#readNewest({ limit: 1, maxCreateRevision: contender.createRevision - 1 });
    const plan = { conditions: [isQueued(contender)], then: [readKeyAhead], otherwise: [] };
    for (;;) {
      const readResult = await this.store.read(plan);
      if (!readResult.succeeded) return undefined;
      let header = readResult.header;
      let keyAhead = rangeKeyAt(readResult.results[0]);
      if (this.#isNonContenderKey(keyAhead)) {
        const allContenders = await this.store.contenders!(this.#contenderRange);
        const index = allContenders.keyValues.findIndex(
          (keyValue) => keyValue.createRevision === contender.createRevision,
        );
        if (index < 0) return undefined;
        header = allContenders.header;
        keyAhead = allContenders.keyValues[index - 1];
      }
      if (keyAhead === undefined) return header;
      await this.store.untilDeleted([keyAhead.key, contender.key], header.revision + 1);
    }
  }

  /** Returns an operation that reads the newest keys of the queue. */
  #readNewest(options: Pick<RangeOptions, "limit" | "maxCreateRevision">): Operation {
    // `keysOnly` would omit the lease, which is needed to recognize a contender.
    const keysOnly = this.store.contenders === undefined;
    return operation.range(this.#contenderRange, {
      sortBy: "create",
      order: "descending",
      keysOnly,
      ...options,
    });
  }

  #isNonContenderKey(keyValue: KeyValue | undefined): boolean {
    return (
      keyValue !== undefined &&
      this.store.contenders !== undefined &&
      !isContender(this.#contenderRange, keyValue)
    );
  }
}

function rangeKeyAt(result: OperationResult | undefined, index = 0): KeyValue | undefined {
  return result?.kind === "range" ? result.keyValues[index] : undefined;
}
