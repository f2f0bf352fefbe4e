import { binaryString, binaryStringToBytes, compareBytes, concatBytes, decodeUtf8 } from "@quorate/base";
import { invalidArgument, QuorateError } from "../errors";
import { toBytes, copyIfBytes, describeValue, type Bytes } from "../values/bytes";
import { between, exactly, rangeIncludes, toKeyRange, type KeyRange } from "../values/key-range";
import { KeyValue } from "../values/key-value";
import type { RangeResult, ResponseHeader } from "../values/results";
import { keepsTtl, rejectLeaseWithTtl, type TimeToLiveOptions } from "../kv/expiring-leases";
import { absoluteGuard } from "../kv/guard";
import type { KeySpace } from "../kv/key-space";
import { CREATE_OPTIONS, READ_ADVICE, type CreateOptions } from "../kv/requests";
import {
  compare,
  operation,
  TXN_PART_ADVICE,
  type Condition,
  type Operation,
  type TransactionPlan,
} from "../kv/transaction";
import { adviceFor, CallDeclaration, LIMIT, rejectOptions } from "../calls/options";

export type TransactionPutOptions = CreateOptions;

/** Validates the options of `tx.put`. */
const TX_PUT_CALL = new CallDeclaration("tx.put", CREATE_OPTIONS, TXN_PART_ADVICE);
/** Validates the options of `tx.range`. */
const TX_RANGE_CALL = new CallDeclaration(
  "tx.range",
  { limit: LIMIT },
  {
    ...READ_ADVICE,
    ...adviceFor(["order", "sortBy"], "It returns the keys in ascending order."),
  },
);
export const checkTxGetOptions = rejectOptions("tx.get");
export const checkTxDeleteOptions = rejectOptions("tx.delete", TXN_PART_ADVICE);

/**
 * The handle through which the function of `transact` reads and writes. It is valid until the function has
 * returned.
 */
export interface Transaction {
  /**
   * Reads one key. All reads of an attempt see the state at one revision, plus the function's own earlier
   * writes. If the function itself wrote the key, the result's revisions and version are 0.
   */
  get(key: Bytes): Promise<KeyValue | undefined>;
  /**
   * Reads a range of keys, in key order. A string means exactly this key. If another client creates a key in
   * the range before the commit, that is a conflict too.
   *
   * @param options.limit The maximum number of keys to return. Changes after the last returned key cause no
   *   conflict. Default: no limit.
   */
  range(range: Bytes | KeyRange, options?: { readonly limit?: number | undefined }): Promise<KeyValue[]>;
  /**
   * Buffers a put, which is committed after the function has returned. If the function has read the key, the
   * key keeps its TTL or its lease, unless the options say otherwise.
   */
  put(key: Bytes, value: Bytes, options?: TransactionPutOptions): void;
  /** Buffers a delete, which is committed after the function has returned. */
  delete(key: Bytes): void;
}

/**
 * Reads a range at a revision. A `revision` of 0 means the current one, and a `limit` of 0 means no limit.
 */
export type SnapshotRead = (range: KeyRange, revision: number, limit: number) => Promise<RangeResult>;

/**
 * A condition that is added to the commit without a read. If it is given as a function, the function is
 * called each time the commit is sent.
 */
type Assumption = Condition | (() => Condition[]);

interface BufferedWrite {
  readonly operation: Operation;
  /** The key-value after the write. `undefined` if the key is deleted. */
  readonly after: KeyValue | undefined;
  /** The put's TTL options, until they have been resolved to a lease. */
  readonly expiry?: TimeToLiveOptions | undefined;
}

/** The connection and the namespace that a bucket or a queue belongs to. */
export interface KeyHome {
  /** The root client, which owns the connection. */
  readonly root: object;
  readonly keys: KeySpace;
}

/**
 * The read set and the buffered writes of one attempt of a transaction. All keys include their namespace
 * prefix, so one transaction can span several namespaces. Each namespace gets its own view of the transaction
 * from {@link in}.
 */
export class TransactionScope implements Transaction {
  /** The header of the first read. All reads of the transaction use this header's revision. */
  header: ResponseHeader | undefined;
  /**
   * True if a buffered put sets a TTL, or keeps the key's existing TTL. {@link keepLeases} and
   * {@link attachLeases} must then be called before the commit.
   */
  hasExpiries = false;
  /** The root client, which owns the connection. */
  readonly root: object;
  /** The view of each namespace, by its prefix as a binary string. */
  #views: Map<string, Transaction> | undefined;
  readonly #read: SnapshotRead;
  /** The first read, which determines the revision for all other reads. */
  #firstRead: Promise<RangeResult> | undefined;
  /** The result of each read key, by the key as a binary string. */
  readonly #readSet = new Map<string, KeyValue | undefined>();
  /**
   * The ranges that were read. `seen` is the part of the `requested` range that the function got. It is
   * shorter if a limit cut off the result.
   */
  readonly #readRanges: { readonly requested: KeyRange; readonly seen: KeyRange }[] = [];
  readonly #writes = new Map<string, BufferedWrite>();
  /** The conditions that the library expects to hold, and so adds to the commit without a read. */
  readonly #assumptions: Assumption[] = [];
  /** The number of reads and other asynchronous steps that have not finished. */
  #pendingSteps = 0;
  #hasEnded = false;

  constructor(dependencies: { readonly read: SnapshotRead; readonly root: object }) {
    this.root = dependencies.root;
    this.#read = dependencies.read;
  }

  /** Returns a view of this transaction for a namespace. Calls with the same prefix return the same view. */
  in(keySpace: KeySpace): Transaction {
    if (keySpace.prefix.length === 0) return this;
    this.#views ??= new Map();
    return this.#views.getOrInsertComputed(
      binaryString(keySpace.prefix),
      () => new NamespaceView(this, keySpace),
    );
  }

  get hasPendingSteps(): boolean {
    return this.#pendingSteps > 0;
  }

  get(key: Bytes, options?: unknown): Promise<KeyValue | undefined> {
    checkTxGetOptions(options);
    return this.trackStep(() => this.#get(key));
  }

  range(range: Bytes | KeyRange, options: { readonly limit?: number | undefined } = {}): Promise<KeyValue[]> {
    return this.trackStep(() => this.#range(range, options));
  }

  #get(key: Bytes): Promise<KeyValue | undefined> {
    const binaryKey = binaryString(toBytes(key, "key"));
    const bufferedWrite = this.#writes.get(binaryKey);
    return bufferedWrite === undefined
      ? this.#readStored(binaryKey, key)
      : Promise.resolve(bufferedWrite.after);
  }

  async #readStored(binaryKey: string, key: Bytes): Promise<KeyValue | undefined> {
    if (!this.#readSet.has(binaryKey)) {
      const { keyValues } = await this.#readAtOneRevision(exactly(key), 0);
      this.#readSet.set(binaryKey, keyValues[0]);
    }
    return this.#readSet.get(binaryKey);
  }

  async #range(
    keys: Bytes | KeyRange,
    options: { readonly limit?: number | undefined },
  ): Promise<KeyValue[]> {
    TX_RANGE_CALL.check(options);
    const requestedRange = toKeyRange(keys);
    const limit = options.limit === Infinity ? 0 : (options.limit ?? 0);
    const writesInRange = [...this.#writes].filter(([binaryKey]) =>
      rangeIncludes(requestedRange, binaryStringToBytes(binaryKey)),
    );
    // Keys that the function has deleted don't count towards the limit, so read that many more keys.
    const deletedCount = writesInRange.filter(([, { after }]) => after === undefined).length;
    const { keyValues } = await this.#readAtOneRevision(
      requestedRange,
      limit === 0 ? 0 : limit + deletedCount,
    );
    const mergedKeyValues = new Map(keyValues.map((keyValue) => [binaryString(keyValue.key), keyValue]));
    for (const [binaryKey, { after }] of writesInRange) {
      if (after === undefined) mergedKeyValues.delete(binaryKey);
      else mergedKeyValues.set(binaryKey, after);
    }
    const sortedKeyValues = [...mergedKeyValues.values()].sort((a, b) => compareBytes(a.key, b.key));
    const lastWithinLimit = limit === 0 ? undefined : sortedKeyValues[limit - 1];
    const seenRange =
      lastWithinLimit === undefined
        ? requestedRange
        : between(requestedRange.start, concatBytes([lastWithinLimit.key, Uint8Array.of(0)]));
    this.#readRanges.push({ requested: requestedRange, seen: seenRange });
    for (const keyValue of keyValues) {
      if (rangeIncludes(seenRange, keyValue.key)) this.#readSet.set(binaryString(keyValue.key), keyValue);
    }
    return lastWithinLimit === undefined ? sortedKeyValues : sortedKeyValues.slice(0, limit);
  }

  put(key: Bytes, value: Bytes, options: TransactionPutOptions = {}): void {
    const checkedOptions = TX_PUT_CALL.check(options);
    const { ttlSeconds, lease } = checkedOptions;
    if (ttlSeconds !== undefined) rejectLeaseWithTtl(lease);
    const keyCopy = toBytes(copyIfBytes(key), "key");
    const valueCopy = toBytes(copyIfBytes(value));
    const binaryKey = binaryString(keyCopy);
    // A key that wasn't read gets a plain put, which drops its TTL. Finding the key's lease would need a
    // round trip and the permission to read.
    const isLeaseKnown = this.#writes.has(binaryKey) || (this.#readSet.get(binaryKey)?.lease ?? 0n) !== 0n;
    const keepTtl = checkedOptions.keepTtl ?? (isLeaseKnown && keepsTtl(checkedOptions));
    const earlierWrite = keepTtl ? this.#writes.get(binaryKey) : undefined;
    const earlierLease = earlierWrite?.after?.lease ?? 0n;
    if (earlierLease !== 0n || earlierWrite?.expiry?.ttlSeconds !== undefined)
      return this.#write(keyCopy, {
        ...createPut(keyCopy, valueCopy, { lease: earlierLease }),
        expiry: earlierWrite!.expiry,
      });
    const expiry = {
      ttlSeconds,
      // Keep the stored key's lease only if no earlier write of this function has dropped that lease.
      keepTtl: keepTtl && (earlierWrite === undefined || earlierWrite.expiry !== undefined),
    };
    const isLeaseUnresolved = expiry.keepTtl || expiry.ttlSeconds !== undefined;
    this.hasExpiries ||= isLeaseUnresolved;
    this.#write(keyCopy, {
      ...createPut(keyCopy, valueCopy, { lease }),
      expiry: isLeaseUnresolved ? expiry : undefined,
    });
  }

  /** Reads the leases of the keys that must keep their TTL. The commit then depends on these keys too. */
  async keepLeases(): Promise<void> {
    const keepLease = async ([binaryKey, { after, expiry }]: [string, BufferedWrite]): Promise<void> => {
      if (expiry?.keepTtl !== true) return;
      const lease = (await this.#readStored(binaryKey, after!.key))?.lease ?? 0n;
      if (lease === 0n) return;
      // Keep the lease with `ignoreLease`. A put that gives the lease id would need permission to write all
      // keys of that lease.
      const putOperation = operation.put(after!.key, after!.value, { ignoreLease: true });
      this.#writes.set(binaryKey, {
        ...createPut(after!.key, after!.value, { lease }),
        operation: putOperation,
      });
    };
    await Promise.all([...this.#writes].map(keepLease));
  }

  /** Gives the keys with a TTL their leases. */
  async attachLeases(leaseFor: (ttlSeconds: number) => Promise<bigint>): Promise<void> {
    const attachLease = async ([binaryKey, { after, expiry }]: [string, BufferedWrite]): Promise<void> => {
      if (expiry?.ttlSeconds === undefined) return;
      this.#writes.set(
        binaryKey,
        createPut(after!.key, after!.value, { lease: await leaseFor(expiry.ttlSeconds) }),
      );
    };
    await Promise.all([...this.#writes].map(attachLease));
  }

  delete(key: Bytes, options?: unknown): void {
    checkTxDeleteOptions(options);
    const keyCopy = toBytes(copyIfBytes(key), "key");
    this.#write(keyCopy, { operation: operation.delete(keyCopy), after: undefined });
  }

  /**
   * Runs an asynchronous step of the function, and counts it as pending, so that a missing `await` is
   * detected.
   */
  async trackStep<T>(step: () => Promise<T>): Promise<T> {
    this.#assertActive();
    this.#pendingSteps += 1;
    try {
      return await step();
    } finally {
      this.#pendingSteps -= 1;
    }
  }

  /**
   * Called when the function has returned. Refuses reads and writes from now on.
   *
   * @throws {QuorateError} FAILED_PRECONDITION: the function didn't await a step, after which it might have
   *   written more.
   */
  finish(): void {
    this.end();
    if (this.#pendingSteps > 0) this.#assertActive();
  }

  /** Refuses reads and writes from now on. */
  end(): void {
    this.#hasEnded = true;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  get hasWrites(): boolean {
    return this.#writes.size > 0;
  }

  /** Returns the key as the function has last written or read it, without a read. */
  peek(key: Bytes): KeyValue | undefined {
    const binaryKey = binaryString(toBytes(key, "key"));
    return this.#writes.has(binaryKey) ? this.#writes.get(binaryKey)!.after : this.#readSet.get(binaryKey);
  }

  hasWritten(key: Bytes): boolean {
    return this.#writes.has(binaryString(toBytes(key, "key")));
  }

  get writeCount(): number {
    return this.#writes.size;
  }

  /** Adds a condition to the commit, without reading its key first. */
  assume(condition: Assumption): void {
    this.#assumptions.push(condition);
  }

  /** The keys that the function writes, as binary strings. */
  get keysWritten(): string[] {
    return [...this.#writes.keys()];
  }

  /**
   * Returns the state of a key before and after the transaction, for a key that the function has read and
   * then put. Returns `undefined` if the key is missing before or after.
   */
  changeOf(key: Uint8Array): { readonly before: KeyValue; readonly after: KeyValue } | undefined {
    const binaryKey = binaryString(key);
    const before = this.#readSet.get(binaryKey);
    const after = this.#writes.get(binaryKey)?.after;
    return before && after && { before, after };
  }

  /** The keys that were read, as text. */
  get keysRead(): string[] {
    return [...this.#readSet.keys()].map((binaryKey) => decodeUtf8(binaryStringToBytes(binaryKey)));
  }

  /** The keys and ranges that were read, and those among them that the function changes. */
  get reads(): { readonly read: KeyRange[]; readonly changed: KeyRange[] } {
    const ranges = this.#readRanges.map(({ requested }) => requested);
    const keys = [...this.#readSet.keys()];
    const writtenKeys = [...this.#writes.keys()].map(binaryStringToBytes);
    const singleKeyRange = (binaryKey: string): KeyRange => ({ start: binaryStringToBytes(binaryKey) });
    return {
      read: [...ranges, ...keys.map(singleKeyRange)],
      changed: [
        ...ranges.filter((range) => writtenKeys.some((key) => rangeIncludes(range, key))),
        ...keys.filter((binaryKey) => this.#writes.has(binaryKey)).map(singleKeyRange),
      ],
    };
  }

  /**
   * The transaction to commit: the buffered writes, on the condition that nothing that was read has changed.
   */
  get plan(): TransactionPlan {
    const keyConditions = [...this.#readSet].map(([binaryKey, keyValue]) =>
      compare.modRevision(binaryStringToBytes(binaryKey), "=", keyValue?.modRevision ?? 0),
    );
    const nextRevision = (this.header?.revision ?? 0) + 1;
    // A range is unchanged if the keys that were read from it are unchanged, and if it has no key with a
    // newer revision.
    const rangeConditions = this.#readRanges.map(({ seen }) => compare.modRevision(seen, "<", nextRevision));
    return this.writesIf([...keyConditions, ...rangeConditions]);
  }

  /**
   * Returns the transaction that applies the buffered writes if `conditions` and all assumed conditions hold.
   */
  writesIf(conditions: readonly Condition[]): TransactionPlan {
    const writeOperations = [...this.#writes.values()].map((write) => withAbsoluteKey(write.operation));
    const assumedConditions = this.#assumptions.flatMap((assumption) =>
      typeof assumption === "function" ? assumption() : assumption,
    );
    return {
      conditions: [...assumedConditions, ...conditions].map(withAbsoluteKey),
      then: writeOperations,
      otherwise: [],
    };
  }

  #write(key: Uint8Array, write: BufferedWrite): void {
    this.#assertActive();
    this.#writes.set(binaryString(key), write);
  }

  async #readAtOneRevision(range: KeyRange, limit: number): Promise<RangeResult> {
    if (this.#firstRead === undefined) {
      this.#firstRead = this.#read(range, 0, limit);
      const result = await this.#firstRead;
      this.header = result.header;
      return result;
    }
    const { revision } = await this.#firstRead;
    return this.#read(range, revision, limit);
  }

  /**
   * Throws if the transaction has ended. Otherwise a write in a promise that wasn't awaited would be lost
   * silently.
   */
  #assertActive(): void {
    if (!this.#hasEnded) return;
    const message = "the transaction has ended: its function must await everything that it starts";
    throw new QuorateError("FAILED_PRECONDITION", message, "definite");
  }
}

/**
 * A transaction as a namespace sees it. The view adds the namespace's prefix to keys, and strips the prefix
 * from the keys that it returns.
 */
class NamespaceView implements Transaction {
  constructor(
    readonly scope: TransactionScope,
    readonly keys: KeySpace,
  ) {}

  get(key: Bytes, options?: unknown): Promise<KeyValue | undefined> {
    return this.scope.trackStep(async () => {
      const keyValue = await this.scope.get(this.addPrefix(key), options);
      return keyValue && this.#stripPrefix(keyValue);
    });
  }

  range(...[range, options]: Parameters<Transaction["range"]>): Promise<KeyValue[]> {
    return this.scope.trackStep(async () => {
      const keyValues = await this.scope.range(this.keys.range(toKeyRange(range)), options);
      return keyValues.map((keyValue) => this.#stripPrefix(keyValue));
    });
  }

  put(key: Bytes, value: Bytes, options?: TransactionPutOptions): void {
    this.scope.put(this.addPrefix(key), value, options);
  }

  delete(key: Bytes, options?: unknown): void {
    this.scope.delete(this.addPrefix(key), options);
  }

  addPrefix(key: Bytes): Uint8Array {
    return this.keys.request({ key: toBytes(key, "key") }).key;
  }

  /**
   * Removes the prefix from a key-value's key. The getters are copied without being called. The key-value may
   * be a prediction whose revision isn't known yet, and reading that revision would make the function run
   * again.
   */
  #stripPrefix(keyValue: KeyValue): KeyValue {
    const propertyDescriptors = Object.getOwnPropertyDescriptors(keyValue);
    const keyDescriptor = {
      ...propertyDescriptors.key,
      value: keyValue.key.subarray(this.keys.prefix.length),
    };
    return Object.create(KeyValue.prototype, { ...propertyDescriptors, key: keyDescriptor }) as KeyValue;
  }
}

/**
 * Marks a condition or operation as having an absolute key, so that the sending client doesn't add its
 * namespace prefix.
 */
export function withAbsoluteKey<T extends Condition | Operation>(conditionOrOperation: T): T {
  return { ...conditionOrOperation, isOutsideNamespace: true };
}

function createPut(
  key: Uint8Array,
  value: Uint8Array,
  options: { readonly lease?: bigint | undefined },
): BufferedWrite {
  const after = { key, value, createRevision: 0, modRevision: 0, version: 0, lease: options.lease ?? 0n };
  return { operation: operation.put(key, value, options), after: new KeyValue(after) };
}

function scopeOf(tx: Transaction): TransactionScope | undefined {
  if (tx instanceof NamespaceView) return tx.scope;
  return tx instanceof TransactionScope ? tx : undefined;
}

function absoluteKey(tx: Transaction, key: Bytes): Bytes {
  return tx instanceof NamespaceView ? tx.addPrefix(key) : key;
}

/**
 * Returns a view of a transaction in the namespace of a bucket or a queue. The transaction may have been
 * started in any namespace.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: the transaction belongs to another connection, and so perhaps to
 *   another cluster or user.
 */
export function transactionInNamespace(
  { root, keys }: KeyHome,
  tx: Transaction,
  ownerDescription: string,
): Transaction {
  const scope = scopeOf(tx);
  if (scope?.root === root) return scope.in(keys);
  throw invalidArgument(
    `Cannot use ${ownerDescription} in ${scope === undefined ? describeValue(tx) : "a transaction of another connection"}. Give it the transaction of the client that has made it, or of a namespace of that client`,
  );
}

/**
 * Runs an asynchronous step in a transaction. The transaction fails if its function doesn't await the step.
 */
export function trackStep<T>(tx: Transaction, step: () => Promise<T>): Promise<T> {
  return scopeOf(tx)?.trackStep(step) ?? step();
}

/**
 * Adds a condition to the commit of a `transact` transaction. The caller expects the condition to be true,
 * and saves the round trip of reading the key first.
 */
export function assume(tx: Transaction, condition: Assumption): void {
  if (tx instanceof TransactionScope) return tx.assume(condition);
  if (!(tx instanceof NamespaceView)) throw new TypeError("A condition must never be dropped");
  tx.scope.assume(() =>
    (typeof condition === "function" ? condition() : [condition]).map((assumedCondition) =>
      absoluteGuard(assumedCondition, tx.keys)!,
    ),
  );
}

/**
 * The maximum number of writes in a caller's transaction. The cluster allows 128 operations by default, and
 * one of them writes the commit marker.
 */
export const WRITES_MAX = 127;

/** Returns whether a transaction can write this many more keys without exceeding the limit. */
export function canWriteMore(tx: Transaction, writeCount: number): boolean {
  return (scopeOf(tx)?.writeCount ?? 0) + writeCount <= WRITES_MAX;
}

export function hasWritten(tx: Transaction, key: Bytes): boolean {
  return scopeOf(tx)?.hasWritten(absoluteKey(tx, key)) === true;
}

/** Returns the value that the function of a transaction has last put into a key. */
export function writtenValue(tx: Transaction, key: Bytes): string | undefined {
  return hasWritten(tx, key) ? peekText(tx, key) : undefined;
}

/** Returns the value that the function of a transaction has last written to a key, or read from it. */
export function peekText(tx: Transaction, key: Bytes): string | undefined {
  return scopeOf(tx)?.peek(absoluteKey(tx, key))?.text;
}

/** Whether the function of a transaction waits for one of its reads. */
export function isReading(tx: Transaction): boolean {
  return scopeOf(tx)?.hasPendingSteps === true;
}
