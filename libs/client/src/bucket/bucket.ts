import { binaryString, utf8 } from "@quorate/base";
import { checkNoOptions, checkOptions } from "../calls/options";
import { invalidArgument } from "../errors";
import { everyKey, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { CallOptions } from "../calls/pending-call";
import { absoluteGuard, type GuardOptions } from "../kv/guard";
import type { ListOptions } from "../kv/range-pages";
import type { ReadOptions } from "../kv/requests";
import type { DeleteResult, PutResult } from "../values/results";
import {
  during,
  knownText,
  transactionAt,
  type KeyHome,
  type Transaction,
  type TransactionPutOptions,
} from "../transact/transaction-scope";
import type { Watch, WatchOptions } from "../watch/watch";
import { entryOf, type BucketEntry, InvalidValueError, ValueCodec } from "./bucket-entry";
import { BucketWatch } from "./bucket-watch";
import { claimKeys } from "./key-owners";
import { checkSchema, type InputOf, type OutputOf, type Schema } from "./schema";

/** The calls of a client that a bucket makes. */
export interface BucketClient {
  get(key: string, options?: ReadOptions & CallOptions): Promise<KeyValue | undefined>;
  put(key: string, value: string, options?: BucketPutOptions): Promise<PutResult>;
  create(key: string, value: string, options?: BucketPutOptions): Promise<PutResult>;
  update(key: string, value: string, revision: number, options?: BucketPutOptions): Promise<PutResult>;
  delete(key: string, options?: BucketDeleteOptions): Promise<DeleteResult>;
  list(range: string | KeyRange, options?: ListOptions & CallOptions): AsyncGenerator<KeyValue, undefined>;
  watch(range: string | KeyRange, options?: WatchOptions): Watch;
}

export interface BucketPutOptions extends GuardOptions, CallOptions {
  /**
   * Seconds after which the key is deleted, unless it is put again. It may live a tenth longer, rounded up to whole seconds, but at most a minute longer.
   * Default: it stays.
   */
  readonly ttlSeconds?: number | undefined;
  /** A key that has a TTL or a lease keeps it. `ttlSeconds` or `lease` is then for a key without one. Default: false. */
  readonly keepTtl?: boolean | undefined;
  /** The lease to attach the key to. */
  readonly lease?: bigint | undefined;
}

export interface BucketDeleteOptions extends GuardOptions, CallOptions {
  /** Deletes the key only if its value has this revision. */
  readonly revision?: number | undefined;
}

export interface InvalidValueOptions {
  /** Gets each value that doesn't fit the schema, and the loop goes on. Default: the loop ends with the error. */
  readonly invalid?: ((error: InvalidValueError) => void) | undefined;
}

/** A bucket's part of a transaction. */
export interface BucketTransaction<S extends Schema> {
  get(key: string): Promise<OutputOf<S> | undefined>;
  put(key: string, value: InputOf<S>, options?: TransactionPutOptions): Promise<void>;
  delete(key: string): void;
}

/** For each connection, the last write of each key that a bucket has not handed to its client yet. */
const WAITING = new WeakMap<object, Map<string, Promise<unknown>>>();

/**
 * Keys after a prefix whose values are JSON of one type. Made by `QuorateClient.bucket`.
 *
 * The schema checks each value when it is written and when it is read. Both reject with an {@link InvalidValueError}, which
 * names the key. What is stored is the schema's result: with its defaults, and without the fields that it strips.
 */
export class Bucket<S extends Schema> {
  readonly #client: BucketClient;
  readonly #codec: ValueCodec<S>;
  readonly #outer: KeyHome;

  /**
   * @param client Sees the keys without the prefix.
   * @param outer The namespace of the client that has made the bucket.
   */
  constructor(
    private readonly prefix: string,
    schema: S,
    client: BucketClient,
    outer: KeyHome,
  ) {
    this.#outer = outer;
    this.#client = client;
    if (typeof prefix !== "string") throw invalidArgument("The prefix of a bucket must be a string");
    checkSchema(schema);
    claimKeys(outer, "bucket", prefix, [prefix]);
    this.#codec = new ValueCodec(prefix, schema);
  }

  /** Reads one key. Returns `undefined` if it doesn't exist. */
  async get(
    key: string,
    options: ReadOptions & CallOptions = {},
  ): Promise<BucketEntry<OutputOf<S>> | undefined> {
    const keyValue = await this.#client.get(key, options);
    return keyValue === undefined ? undefined : this.#entryOf(keyValue);
  }

  async put(key: string, value: InputOf<S>, options: BucketPutOptions = {}): Promise<PutResult> {
    const json = this.#codec.encoder(key, value)();
    return this.#inOrder(key, json, (text) => this.#client.put(key, text, this.#guarded(options)));
  }

  /** Writes a key that doesn't exist yet. @throws {KeyConflictError} ALREADY_EXISTS */
  async create(key: string, value: InputOf<S>, options: BucketPutOptions = {}): Promise<PutResult> {
    const json = this.#codec.encoder(key, value)();
    return this.#inOrder(key, json, (text) => this.#client.create(key, text, this.#guarded(options)));
  }

  /**
   * Writes a key whose value still has the given revision: that of an entry. Stored fields that the schema doesn't know are kept.
   *
   * @throws {KeyConflictError} ABORTED
   */
  async update(
    key: string,
    value: InputOf<S>,
    revision: number,
    options: BucketPutOptions = {},
  ): Promise<PutResult> {
    const encode = this.#codec.encoder(key, value);
    const read = this.#client.get(key, { signal: options?.signal, timeoutMs: options?.timeoutMs });
    const json = read.then((stored) => encode(stored?.modRevision === revision ? stored.text : undefined));
    return this.#inOrder(key, json, (text) =>
      this.#client.update(key, text, revision, this.#guarded(options)),
    );
  }

  delete(key: string, options: BucketDeleteOptions = {}): Promise<DeleteResult> {
    return this.#inOrder(key, "", () => this.#client.delete(key, this.#guarded(options)));
  }

  /** Reads all keys, one, or a range of them, at one revision: `for await (const job of jobs.list())`. */
  async *list(
    range: string | KeyRange = everyKey(),
    { invalid, ...options }: Omit<ListOptions, "keysOnly"> & InvalidValueOptions & CallOptions = {},
  ): AsyncGenerator<BucketEntry<OutputOf<S>>, undefined> {
    for await (const keyValue of this.#client.list(range, options)) {
      let entry: BucketEntry<OutputOf<S>>;
      try {
        entry = await this.#entryOf(keyValue);
      } catch (error) {
        if (!(error instanceof InvalidValueError) || invalid === undefined) throw error;
        invalid(error);
        continue;
      }
      yield entry;
    }
  }

  /** Watches all keys, one, or a range of them, as `QuorateClient.watch` does. */
  watch(
    range: string | KeyRange = everyKey(),
    { invalid, ...options }: Omit<WatchOptions, "previous"> & InvalidValueOptions = {},
  ): BucketWatch<S> {
    return new BucketWatch(this.#client.watch(range, options), this.#codec, invalid);
  }

  /**
   * Reads and writes this bucket in a transaction of any namespace of this connection:
   * `client.transact(async (tx) => { const job = await jobs.in(tx).get("7"); … })`.
   */
  in(transaction: Transaction): BucketTransaction<S> {
    const { root, keys } = this.#outer;
    const tx = transactionAt(
      { root, keys: keys.within(this.prefix) },
      transaction,
      `the bucket ${this.prefix}`,
    );
    return {
      get: async (key) => {
        const keyValue = await tx.get(key);
        return keyValue === undefined ? undefined : this.#codec.decode(keyValue);
      },
      put: (key, value, options?: unknown) =>
        during(tx, async () => {
          // Programs give this call to `map`, which adds an index.
          const known =
            typeof options === "object" && options !== null ? checkOptions("bucket.put", options) : {};
          const json = this.#codec.encoder(key, value)(knownText(tx, key));
          if (typeof json !== "string") return tx.put(key, await json, known);
          tx.put(key, json, known);
          // A function that doesn't await this call fails with every schema, not only with an asynchronous one.
          await Promise.resolve();
        }),
      delete: (key, options?: unknown) => {
        checkNoOptions("bucket.delete", options);
        tx.delete(key);
      },
    };
  }

  /** Hands the writes of a key to the client in the order of their calls, although some must wait for their JSON. */
  #inOrder<T>(key: string, json: string | Promise<string>, write: (json: string) => Promise<T>): Promise<T> {
    const { root, keys } = this.#outer;
    const lines = WAITING.getOrInsertComputed(root, () => new Map());
    if (typeof json === "string" && lines.size === 0) return write(json);
    const name = binaryString(keys.prefix) + binaryString(utf8(this.prefix + String(key)));
    const before = lines.get(name);
    if (typeof json === "string" && before === undefined) return write(json);
    const handed = Promise.allSettled([before, json]).then(async () => ({ result: write(await json) }));
    const leave = (): void => void (lines.get(name) === handed && lines.delete(name));
    lines.set(name, handed);
    handed.then(leave, leave);
    return handed.then(({ result }) => result);
  }

  /** The key of a guard is not in the bucket. */
  #guarded<Options extends GuardOptions>(options: Options): Options {
    const guard = absoluteGuard(options?.guard, this.#outer.keys);
    return guard === undefined ? options : { ...options, guard };
  }

  async #entryOf(keyValue: KeyValue): Promise<BucketEntry<OutputOf<S>>> {
    return entryOf(keyValue, await this.#codec.decode(keyValue));
  }
}
