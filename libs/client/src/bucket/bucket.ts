import { decodeUtf8 } from "@quorate/base";
import { callback, CallDeclaration, type OptionsOf } from "../calls/options";
import { toBytes, copyIfBytes, type Bytes } from "../values/bytes";
import { everyKey, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import { CALL_OPTIONS, type CallOptions } from "../calls/pending-call";
import { absoluteGuard, GUARD_OPTIONS, type GuardOptions } from "../kv/guard";
import { LIST_ADVICE, LIST_OPTIONS, type ListOptions } from "../kv/range-pages";
import {
  CREATE_OPTIONS,
  IF_REVISION_OPTIONS,
  READ_ADVICE,
  READ_OPTIONS,
  WRITE_ADVICE,
  type CreateOptions,
  type ReadOptions,
} from "../kv/requests";
import type { DeleteResult, PutResult } from "../values/results";
import {
  checkTxDeleteOptions,
  checkTxGetOptions,
  trackStep,
  peekText,
  transactionInNamespace,
  type KeyHome,
  type Transaction,
  type TransactionPutOptions,
} from "../transact/transaction-scope";
import { WATCH_OPTIONS, type Watch, type WatchOptions } from "../watch/watch";
import { toBucketEntry, type BucketEntry, InvalidValueError, ValueCodec } from "./bucket-entry";
import { BucketWatch } from "./bucket-watch";
import { registerKeyPrefixes } from "./key-owners";
import { checkSchema, type InputOf, type OutputOf, type Schema } from "./schema";

/** The methods of a client that a bucket uses. */
export interface BucketClient {
  get(key: string, options?: ReadOptions & CallOptions): Promise<KeyValue | undefined>;
  put(key: string, value: string, options?: BucketPutOptions): Promise<PutResult>;
  create(key: string, value: string, options?: BucketPutOptions): Promise<PutResult>;
  update(key: string, value: string, revision: number, options?: BucketPutOptions): Promise<PutResult>;
  touch(key: string, ttlSeconds: number, options?: GuardOptions & CallOptions): Promise<PutResult>;
  delete(key: string, options?: BucketDeleteOptions): Promise<DeleteResult>;
  list(range: string | KeyRange, options?: ListOptions & CallOptions): AsyncGenerator<KeyValue, undefined>;
  watch(range: string | KeyRange, options?: WatchOptions): Watch;
  /** Runs `write` in call order with the other writes of this key. Later writes of the key wait for it. */
  inOrder<T>(
    key: string,
    options: BucketPutOptions,
    write: (options: BucketPutOptions) => Promise<T>,
  ): Promise<T>;
}

export type BucketPutOptions = CreateOptions & GuardOptions & CallOptions;
export type BucketDeleteOptions = OptionsOf<typeof IF_REVISION_OPTIONS> & GuardOptions & CallOptions;

export const INVALID_VALUE_OPTIONS = {
  /**
   * Called for each value that doesn't fit the schema, after which the iteration continues. By default the
   * iteration ends with the error.
   */
  invalid: callback<(error: InvalidValueError) => void>(),
};
export type InvalidValueOptions = OptionsOf<typeof INVALID_VALUE_OPTIONS>;

/** Each of these declarations lists the options that one method accepts, for validation. */
const GET_CALL = new CallDeclaration("bucket.get", { ...READ_OPTIONS, ...CALL_OPTIONS });
const PUT_CALL = new CallDeclaration(
  "a write to a bucket",
  { ...CREATE_OPTIONS, ...GUARD_OPTIONS, ...CALL_OPTIONS },
  WRITE_ADVICE,
);
const TOUCH_CALL = new CallDeclaration("bucket.touch", { ...GUARD_OPTIONS, ...CALL_OPTIONS });
const DELETE_CALL = new CallDeclaration(
  "bucket.delete",
  { ...IF_REVISION_OPTIONS, ...GUARD_OPTIONS, ...CALL_OPTIONS },
  WRITE_ADVICE,
);
const { keysOnly: _keysOnly, ...BUCKET_LIST_OPTIONS } = LIST_OPTIONS;
const LIST_CALL = new CallDeclaration(
  "bucket.list",
  { ...BUCKET_LIST_OPTIONS, ...INVALID_VALUE_OPTIONS, ...CALL_OPTIONS },
  LIST_ADVICE,
);
const { previous: _previous, ...BUCKET_WATCH_OPTIONS } = WATCH_OPTIONS;
const WATCH_CALL = new CallDeclaration(
  "bucket.watch",
  { ...BUCKET_WATCH_OPTIONS, ...INVALID_VALUE_OPTIONS },
  READ_ADVICE,
);

/** The operations on a bucket inside a transaction. */
export interface BucketTransaction<S extends Schema> {
  get(key: string): Promise<OutputOf<S> | undefined>;
  put(key: string, value: InputOf<S>, options?: TransactionPutOptions): Promise<void>;
  delete(key: string): void;
}

/**
 * A typed collection of keys that share a prefix, and whose values are JSON of one schema. Made by
 * `QuorateClient.bucket`.
 *
 * The schema checks each value when it is written and when it is read. An invalid value causes an
 * {@link InvalidValueError}, which names the key. The stored value has the schema's defaults, and lacks
 * the fields that the schema strips. If the schema transforms a value, its input is stored, and each read
 * transforms it again. So hash or encrypt a secret before the call, and not in the schema.
 */
export class Bucket<S extends Schema> {
  readonly #client: BucketClient;
  readonly #prefix: Uint8Array;
  readonly #codec: ValueCodec<S>;
  readonly #parentNamespace: KeyHome;

  /**
   * @param client A client whose keys are relative to the bucket's prefix.
   * @param parentNamespace The namespace of the client that has made the bucket.
   */
  constructor(prefix: Bytes, schema: S, client: BucketClient, parentNamespace: KeyHome) {
    this.#parentNamespace = parentNamespace;
    this.#client = client;
    this.#prefix = toBytes(copyIfBytes(prefix), "prefix");
    checkSchema(schema);
    const prefixText = decodeUtf8(this.#prefix);
    registerKeyPrefixes(parentNamespace, "bucket", prefixText, [prefixText]);
    this.#codec = new ValueCodec(prefixText, schema);
  }

  /** Reads one key. Returns `undefined` if it doesn't exist. */
  async get(
    key: string,
    options: ReadOptions & CallOptions = {},
  ): Promise<BucketEntry<OutputOf<S>> | undefined> {
    const keyValue = await this.#client.get(key, GET_CALL.check(options));
    return keyValue === undefined ? undefined : this.#decodeEntry(keyValue);
  }

  async put(key: string, value: InputOf<S>, options: BucketPutOptions = {}): Promise<PutResult> {
    const checkedOptions = this.#withAbsoluteGuard(PUT_CALL.check(options));
    const json = this.#codec.encoder(key, value)();
    return this.#write(key, json, checkedOptions, (text, orderedOptions) =>
      this.#client.put(key, text, orderedOptions),
    );
  }

  /**
   * Writes a key that doesn't exist yet.
   *
   * @throws {KeyConflictError} ALREADY_EXISTS
   */
  async create(key: string, value: InputOf<S>, options: BucketPutOptions = {}): Promise<PutResult> {
    const checkedOptions = this.#withAbsoluteGuard(PUT_CALL.check(options));
    const json = this.#codec.encoder(key, value)();
    return this.#write(key, json, checkedOptions, (text, orderedOptions) =>
      this.#client.create(key, text, orderedOptions),
    );
  }

  /**
   * Writes a key only if it still has the given revision, which comes from a `BucketEntry`. Stored fields
   * that the schema doesn't know are kept. The key's TTL is kept too, unless the options say otherwise.
   *
   * @throws {KeyConflictError} ABORTED
   */
  async update(
    key: string,
    value: InputOf<S>,
    revision: number,
    options: BucketPutOptions = {},
  ): Promise<PutResult> {
    const checkedOptions = this.#withAbsoluteGuard(PUT_CALL.check(options));
    const encode = this.#codec.encoder(key, value);
    const storedValuePromise = this.#client.get(key, {
      signal: checkedOptions.signal,
      timeoutMs: checkedOptions.timeoutMs,
    });
    const json = storedValuePromise.then((stored) =>
      encode(stored?.modRevision === revision ? stored.text : undefined),
    );
    return this.#write(key, json, checkedOptions, (text, orderedOptions) =>
      this.#client.update(key, text, revision, orderedOptions),
    );
  }

  /** Lets a key expire `ttlSeconds` from now, as `QuorateClient.touch` does. */
  async touch(key: string, ttlSeconds: number, options: GuardOptions & CallOptions = {}): Promise<PutResult> {
    return this.#client.touch(key, ttlSeconds, this.#withAbsoluteGuard(TOUCH_CALL.check(options)));
  }

  async delete(key: string, options: BucketDeleteOptions = {}): Promise<DeleteResult> {
    return this.#client.delete(key, this.#withAbsoluteGuard(DELETE_CALL.check(options)));
  }

  /**
   * Reads all keys of the bucket, a single key, or a range of keys, all at the same revision:
   * `for await (const job of jobs.list())`.
   */
  async *list(
    range: string | KeyRange = everyKey(),
    options: Omit<ListOptions, "keysOnly"> & InvalidValueOptions & CallOptions = {},
  ): AsyncGenerator<BucketEntry<OutputOf<S>>, undefined> {
    const { invalid: onInvalidValue, ...listOptions } = LIST_CALL.check(options);
    for await (const keyValue of this.#client.list(range, listOptions)) {
      let bucketEntry: BucketEntry<OutputOf<S>>;
      try {
        bucketEntry = await this.#decodeEntry(keyValue);
      } catch (error) {
        if (!(error instanceof InvalidValueError) || onInvalidValue === undefined) throw error;
        onInvalidValue(error);
        continue;
      }
      yield bucketEntry;
    }
  }

  /** Watches all keys of the bucket, a single key, or a range of keys, as `QuorateClient.watch` does. */
  watch(
    range: string | KeyRange = everyKey(),
    options: Omit<WatchOptions, "previous"> & InvalidValueOptions = {},
  ): BucketWatch<S> {
    const { invalid: onInvalidValue, ...watchOptions } = WATCH_CALL.check(options);
    return new BucketWatch(this.#client.watch(range, watchOptions), this.#codec, onInvalidValue);
  }

  /**
   * Reads and writes this bucket in a transaction of any namespace of this connection:
   * `client.transact(async (tx) => { const job = await jobs.in(tx).get("7"); … })`.
   */
  in(transaction: Transaction): BucketTransaction<S> {
    const { root, keys } = this.#parentNamespace;
    const tx = transactionInNamespace(
      { root, keys: keys.within(this.#prefix) },
      transaction,
      `the bucket ${decodeUtf8(this.#prefix)}`,
    );
    return {
      get: async (key, options?: unknown) => {
        checkTxGetOptions(options);
        const keyValue = await tx.get(key);
        return keyValue === undefined ? undefined : this.#codec.decode(keyValue);
      },
      put: (key, value, options) =>
        trackStep(tx, async () => {
          const json = this.#codec.encoder(key, value)(peekText(tx, key));
          if (typeof json !== "string") return tx.put(key, await json, options);
          tx.put(key, json, options);
          // A transaction fails if it ends while this call is pending. Staying pending for one microtask
          // makes a forgotten `await` fail with every schema, not only with an asynchronous one.
          await Promise.resolve();
        }),
      delete: (key, options?: unknown) => {
        checkTxDeleteOptions(options);
        tx.delete(key);
      },
    };
  }

  /**
   * Performs a write. While an asynchronous schema is still validating the JSON, later writes of the same key
   * wait, so that they can't overtake this write.
   */
  #write(
    key: string,
    json: string | Promise<string>,
    options: BucketPutOptions,
    write: (json: string, options: BucketPutOptions) => Promise<PutResult>,
  ): Promise<PutResult> {
    if (typeof json === "string") return write(json, options);
    // Avoids an unhandled rejection: if the key is invalid, nobody awaits `json`.
    json.catch(() => undefined);
    return this.#client.inOrder(key, options, async (orderedOptions) => write(await json, orderedOptions));
  }

  /**
   * Adds the namespace's prefix to the key of the `guard` option, on which the write is conditional. The
   * caller gives that key relative to the namespace that contains the bucket, not relative to the bucket's
   * prefix.
   */
  #withAbsoluteGuard<Options extends GuardOptions>(options: Options): Options {
    const guard = absoluteGuard(options.guard, this.#parentNamespace.keys);
    return guard === undefined ? options : { ...options, guard };
  }

  async #decodeEntry(keyValue: KeyValue): Promise<BucketEntry<OutputOf<S>>> {
    return toBucketEntry(keyValue, await this.#codec.decode(keyValue));
  }
}
