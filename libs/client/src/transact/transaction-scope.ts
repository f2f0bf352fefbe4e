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

const TX_PUT = new CallDeclaration("tx.put", CREATE_OPTIONS, TXN_PART_ADVICE);
const TX_RANGE = new CallDeclaration(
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
   * writes. A value from such a write has 0 as its revisions and version.
   */
  get(key: Bytes): Promise<KeyValue | undefined>;
  /**
   * Reads a range of keys, in their order. A string means exactly this key. Keys that others create in it are
   * a conflict, too.
   *
   * @param options.limit The most keys to return. Changes behind the last of them are no conflict. Default:
   *   no limit.
   */
  range(range: Bytes | KeyRange, options?: { readonly limit?: number | undefined }): Promise<KeyValue[]>;
  /**
   * Writes a key when the function has returned. A key that the function has read keeps its TTL or its lease,
   * unless the options say otherwise.
   */
  put(key: Bytes, value: Bytes, options?: TransactionPutOptions): void;
  /** Deletes a key when the function has returned. */
  delete(key: Bytes): void;
}

/**
 * Reads a range at a revision. A `revision` of 0 means the current one, and a `limit` of 0 means no limit.
 */
export type SnapshotRead = (range: KeyRange, revision: number, limit: number) => Promise<RangeResult>;

/**
 * A condition that the commit adds without a read. If it is a function, that is called each time the commit
 * is sent.
 */
type Assumption = Condition | (() => Condition[]);

interface Write {
  readonly operation: Operation;
  /** The key-value after the write. `undefined` if the key is deleted. */
  readonly after: KeyValue | undefined;
  /** The put's TTL options, until they have been resolved to a lease. */
  readonly expiry?: TimeToLiveOptions | undefined;
}

/** The connection and the namespace that a bucket or a queue belongs to. */
export interface KeyHome {
  /** The client that has the connection. */
  readonly root: object;
  readonly keys: KeySpace;
}

/**
 * The read set and the buffered writes of one attempt of a transaction. Its keys are absolute, so one
 * transaction can span several namespaces. Each of them sees it through {@link in}.
 */
export class TransactionScope implements Transaction {
  /** The header of the first read. Its revision is that of all reads. */
  header: ResponseHeader | undefined;
  /**
   * True if a put has a TTL or keeps one. {@link keepLeases} and {@link attachLeases} must then precede the
   * commit.
   */
  hasExpiries = false;
  /** The client that has the connection. */
  readonly root: object;
  /** The view of each namespace, by its prefix as a binary string. */
  #views: Map<string, Transaction> | undefined;
  readonly #read: SnapshotRead;
  /** The first read, which finds the revision for the others. */
  #firstRead: Promise<RangeResult> | undefined;
  /** The result of each read key, by the key as a binary string. */
  readonly #readSet = new Map<string, KeyValue | undefined>();
  /** The ranges that were requested, and the part of each that the function has seen. */
  readonly #ranges: { readonly requested: KeyRange; readonly seen: KeyRange }[] = [];
  readonly #writes = new Map<string, Write>();
  /** The conditions that the library expects to hold, and so adds to the commit without a read. */
  readonly #assumptions: Assumption[] = [];
  /** The number of reads and other asynchronous steps that have not finished. */
  #pendingSteps = 0;
  #hasEnded = false;

  constructor(dependencies: { readonly read: SnapshotRead; readonly root: object }) {
    this.root = dependencies.root;
    this.#read = dependencies.read;
  }

  /** Returns this transaction as a namespace sees it: the same object for the same prefix. */
  in(keys: KeySpace): Transaction {
    if (keys.prefix.length === 0) return this;
    this.#views ??= new Map();
    return this.#views.getOrInsertComputed(binaryString(keys.prefix), () => new NamespaceView(this, keys));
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
    const id = binaryString(toBytes(key, "key"));
    const bufferedWrite = this.#writes.get(id);
    return bufferedWrite === undefined ? this.#readStored(id, key) : Promise.resolve(bufferedWrite.after);
  }

  async #readStored(id: string, key: Bytes): Promise<KeyValue | undefined> {
    if (!this.#readSet.has(id)) {
      const { keyValues } = await this.#readAtOneRevision(exactly(key), 0);
      this.#readSet.set(id, keyValues[0]);
    }
    return this.#readSet.get(id);
  }

  async #range(
    keys: Bytes | KeyRange,
    options: { readonly limit?: number | undefined },
  ): Promise<KeyValue[]> {
    TX_RANGE.check(options);
    const requested = toKeyRange(keys);
    const limit = options.limit === Infinity ? 0 : (options.limit ?? 0);
    const writes = [...this.#writes].filter(([id]) => rangeIncludes(requested, binaryStringToBytes(id)));
    // The keys that the function has deleted don't count.
    const deleted = writes.filter(([, { after }]) => after === undefined).length;
    const { keyValues } = await this.#readAtOneRevision(requested, limit === 0 ? 0 : limit + deleted);
    const merged = new Map(keyValues.map((keyValue) => [binaryString(keyValue.key), keyValue]));
    for (const [id, { after }] of writes) {
      if (after === undefined) merged.delete(id);
      else merged.set(id, after);
    }
    const sorted = [...merged.values()].sort((a, b) => compareBytes(a.key, b.key));
    const last = limit === 0 ? undefined : sorted[limit - 1];
    const seen =
      last === undefined ? requested : between(requested.start, concatBytes([last.key, Uint8Array.of(0)]));
    this.#ranges.push({ requested, seen });
    for (const keyValue of keyValues) {
      if (rangeIncludes(seen, keyValue.key)) this.#readSet.set(binaryString(keyValue.key), keyValue);
    }
    return last === undefined ? sorted : sorted.slice(0, limit);
  }

  put(key: Bytes, value: Bytes, options: TransactionPutOptions = {}): void {
    const checked = TX_PUT.check(options);
    const { ttlSeconds, lease } = checked;
    if (ttlSeconds !== undefined) rejectLeaseWithTtl(lease);
    const keyCopy = toBytes(copyIfBytes(key), "key");
    const valueCopy = toBytes(copyIfBytes(value));
    const id = binaryString(keyCopy);
    // A key that wasn't read gets a plain put, because finding its lease would need a round trip and the
    // permission to read.
    const isLeaseKnown = this.#writes.has(id) || (this.#readSet.get(id)?.lease ?? 0n) !== 0n;
    const keepTtl = checked.keepTtl ?? (isLeaseKnown && keepsTtl(checked));
    const earlierWrite = keepTtl ? this.#writes.get(id) : undefined;
    const earlierLease = earlierWrite?.after?.lease ?? 0n;
    if (earlierLease !== 0n || earlierWrite?.expiry?.ttlSeconds !== undefined)
      return this.#write(keyCopy, {
        ...createPut(keyCopy, valueCopy, { lease: earlierLease }),
        expiry: earlierWrite!.expiry,
      });
    const expiry = {
      ttlSeconds,
      // An earlier write of this function may have dropped the stored lease.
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
    const keep = async ([id, { after, expiry }]: [string, Write]): Promise<void> => {
      if (expiry?.keepTtl !== true) return;
      const lease = (await this.#readStored(id, after!.key))?.lease ?? 0n;
      if (lease === 0n) return;
      // Use `ignoreLease`: to name the lease, a user would need permission to write all its keys.
      const step = operation.put(after!.key, after!.value, { ignoreLease: true });
      this.#writes.set(id, {
        ...createPut(after!.key, after!.value, { lease }),
        operation: step,
      });
    };
    await Promise.all([...this.#writes].map(keep));
  }

  /** Gives the keys with a TTL their leases. */
  async attachLeases(leaseFor: (ttlSeconds: number) => Promise<bigint>): Promise<void> {
    const attach = async ([id, { after, expiry }]: [string, Write]): Promise<void> => {
      if (expiry?.ttlSeconds === undefined) return;
      this.#writes.set(id, createPut(after!.key, after!.value, { lease: await leaseFor(expiry.ttlSeconds) }));
    };
    await Promise.all([...this.#writes].map(attach));
  }

  delete(key: Bytes, options?: unknown): void {
    checkTxDeleteOptions(options);
    const deleted = toBytes(copyIfBytes(key), "key");
    this.#write(deleted, { operation: operation.delete(deleted), after: undefined });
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
    const id = binaryString(toBytes(key, "key"));
    return this.#writes.has(id) ? this.#writes.get(id)!.after : this.#readSet.get(id);
  }

  hasWritten(key: Bytes): boolean {
    return this.#writes.has(binaryString(toBytes(key, "key")));
  }

  get writeCount(): number {
    return this.#writes.size;
  }

  assume(condition: Assumption): void {
    this.#assumptions.push(condition);
  }

  /** The keys that the function writes, as binary strings. */
  get keysWritten(): string[] {
    return [...this.#writes.keys()];
  }

  /**
   * Returns a key that the function has read and puts, before and after; `undefined` if it is missing at
   * either time.
   */
  changeOf(key: Uint8Array): { readonly before: KeyValue; readonly after: KeyValue } | undefined {
    const id = binaryString(key);
    const before = this.#readSet.get(id);
    const after = this.#writes.get(id)?.after;
    return before && after && { before, after };
  }

  /** The keys that were read, as text. */
  get keysRead(): string[] {
    return [...this.#readSet.keys()].map((id) => decodeUtf8(binaryStringToBytes(id)));
  }

  /** The keys and ranges that were read, and those among them that the function changes. */
  get reads(): { readonly read: KeyRange[]; readonly changed: KeyRange[] } {
    const ranges = this.#ranges.map(({ requested }) => requested);
    const keys = [...this.#readSet.keys()];
    const written = [...this.#writes.keys()].map(binaryStringToBytes);
    const singleKeyRange = (id: string): KeyRange => ({ start: binaryStringToBytes(id) });
    return {
      read: [...ranges, ...keys.map(singleKeyRange)],
      changed: [
        ...ranges.filter((range) => written.some((key) => rangeIncludes(range, key))),
        ...keys.filter((id) => this.#writes.has(id)).map(singleKeyRange),
      ],
    };
  }

  /** The writes, on the condition that nothing changed that was read. */
  get plan(): TransactionPlan {
    const keys = [...this.#readSet].map(([id, keyValue]) =>
      compare.modRevision(binaryStringToBytes(id), "=", keyValue?.modRevision ?? 0),
    );
    const next = (this.header?.revision ?? 0) + 1;
    // A range is unchanged if the keys that it had are the same, and if it has none that is newer.
    const ranges = this.#ranges.map(({ seen }) => compare.modRevision(seen, "<", next));
    return this.writesIf([...keys, ...ranges]);
  }

  writesIf(conditions: readonly Condition[]): TransactionPlan {
    const then = [...this.#writes.values()].map((write) => withAbsoluteKey(write.operation));
    const assumed = this.#assumptions.flatMap((assumption) =>
      typeof assumption === "function" ? assumption() : assumption,
    );
    return { conditions: [...assumed, ...conditions].map(withAbsoluteKey), then, otherwise: [] };
  }

  #write(key: Uint8Array, write: Write): void {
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
 * A transaction as a namespace sees it: it adds the prefix to keys, and strips it from those that it returns.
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
   * Removes the prefix from a key-value's key. It copies the getters without calling them, because a
   * speculative read detects any access to its revision.
   */
  #stripPrefix(keyValue: KeyValue): KeyValue {
    const fields = Object.getOwnPropertyDescriptors(keyValue);
    const key = { ...fields.key, value: keyValue.key.subarray(this.keys.prefix.length) };
    return Object.create(KeyValue.prototype, { ...fields, key }) as KeyValue;
  }
}

/**
 * Marks a condition or operation as having an absolute key, so that the sending client doesn't add its
 * namespace prefix.
 */
export function withAbsoluteKey<T extends Condition | Operation>(step: T): T {
  return { ...step, isOutsideNamespace: true };
}

function createPut(
  key: Uint8Array,
  value: Uint8Array,
  options: { readonly lease?: bigint | undefined },
): Write {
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
 * Returns a view of a transaction in the namespace of a bucket or a queue, whichever namespace has started
 * it.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: the transaction is of another connection, and so perhaps of
 *   another cluster or user.
 */
export function transactionInNamespace({ root, keys }: KeyHome, tx: Transaction, what: string): Transaction {
  const scope = scopeOf(tx);
  if (scope?.root === root) return scope.in(keys);
  throw invalidArgument(
    `Cannot use ${what} in ${scope === undefined ? describeValue(tx) : "a transaction of another connection"}. Give it the transaction of the client that has made it, or of a namespace of that client`,
  );
}

/**
 * Runs an asynchronous step in a transaction. The transaction fails if its function doesn't await the step.
 */
export function trackStep<T>(tx: Transaction, step: () => Promise<T>): Promise<T> {
  return scopeOf(tx)?.trackStep(step) ?? step();
}

/**
 * Lets a transaction of `transact` depend on a condition that is likely to hold, without the round trip of a
 * read.
 */
export function assume(tx: Transaction, condition: Assumption): void {
  if (tx instanceof TransactionScope) return tx.assume(condition);
  if (!(tx instanceof NamespaceView)) throw new TypeError("A condition must never be dropped");
  tx.scope.assume(() =>
    (typeof condition === "function" ? condition() : [condition]).map((each) =>
      absoluteGuard(each, tx.keys)!,
    ),
  );
}

/**
 * The most writes of a caller's transaction. The cluster allows 128 operations by default, and one of them
 * writes the commit marker.
 */
export const WRITES_MAX = 127;

/** Returns whether a transaction may write so many more keys. */
export function canWriteMore(tx: Transaction, writes: number): boolean {
  return (scopeOf(tx)?.writeCount ?? 0) + writes <= WRITES_MAX;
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
