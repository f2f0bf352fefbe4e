// A queue store that uses etcd's HTTP/JSON API, for browsers. In that API, bytes are base64, 64-bit numbers
// are strings, and fields that are zero are omitted.
import { encodeUtf8 } from "./queue-layout";
import type { Found, JobTransaction, QueueStore, Read, StoredKey } from "./queue-store";

/** Sends a request to `/v3/kv/txn`, and returns the parsed response. */
export type SendTxn = (request: object) => Promise<unknown>;

type KeyJson = Partial<
  Record<"key" | "value" | "create_revision" | "mod_revision" | "version" | "lease", string>
>;

interface TxnJson {
  readonly header: { readonly revision: string };
  readonly succeeded?: boolean;
  readonly responses?: readonly {
    readonly response_range?: { readonly kvs?: readonly KeyJson[]; readonly count?: string };
  }[];
}

/**
 * How often a transaction is tried when it conflicts. A job changes only a few times in its life, so a
 * conflict seldom repeats.
 */
const TRANSACTION_ATTEMPTS_MAX = 10;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Returns a `QueueStore` on etcd's HTTP/JSON API. It never retries a write, so if `send` fails, the change
 * may have happened or not.
 */
export function jsonQueueStore(send: SendTxn): QueueStore {
  const txn = send as (request: object) => Promise<TxnJson>;
  const store: QueueStore = {
    async read(reads, revision = 0) {
      const { header, responses = [] } = await txn({
        success: reads.map((read) => rangeJson(read, revision)),
      });
      const results = responses.map(({ response_range: { kvs = [], count = "0" } = {} }): Found => ({
        keyValues: kvs.map(storedKeyFromJson),
        count: Number(count),
      }));
      return { results, revision: Number(header.revision) };
    },
    async transact(run) {
      for (let attempt = 0; attempt < TRANSACTION_ATTEMPTS_MAX; attempt += 1) {
        const tx = new JsonTransaction(store);
        const result = await run(tx);
        const request = await tx.request();
        if (request === undefined || (await txn(request)).succeeded === true) return result;
      }
      throw new Error("others kept changing the job, so nothing was written");
    },
    isTooLarge: (error) => error instanceof Error && error.message.includes("request is too large"),
    async copy(from, to) {
      const request = {
        compare: [unchangedCompareJson(from.keyText, from)],
        success: [writeJson(to, from.value)],
      };
      return (await txn(request)).succeeded === true;
    },
  };
  return store;
}

/**
 * One attempt of an optimistic transaction. All its reads see the same revision, plus the transaction's own
 * earlier writes.
 */
class JsonTransaction implements JobTransaction {
  readonly #reads = new Map<string, Promise<StoredKey | undefined>>();
  /** The buffered writes, by key. The value `undefined` deletes the key. */
  readonly #writes = new Map<string, Uint8Array | undefined>();
  #pinnedRevision: Promise<number> | undefined;

  constructor(private readonly store: QueueStore) {}

  get(key: string): Promise<StoredKey | undefined> {
    if (this.#writes.has(key)) {
      const value = this.#writes.get(key);
      return Promise.resolve(value && storedKeyFromJson({ key: toBase64(key), value: value.toBase64() }));
    }
    if (!this.#reads.has(key)) this.#reads.set(key, this.#read(key));
    return this.#reads.get(key)!;
  }

  put(key: string, value: string | Uint8Array): void {
    this.#writes.set(key, typeof value === "string" ? encodeUtf8(value) : value);
  }

  delete(key: string): void {
    this.#writes.set(key, undefined);
  }

  /**
   * Builds the txn request that performs the buffered writes if none of the keys that were read has changed.
   * Returns `undefined` if there are no writes.
   */
  async request(): Promise<object | undefined> {
    if (this.#writes.size === 0) return undefined;
    const compare = [...this.#reads].map(async ([key, storedKey]) =>
      unchangedCompareJson(key, await storedKey),
    );
    const success = [...this.#writes].map(([key, value]) => writeJson(key, value));
    return { compare: await Promise.all(compare), success };
  }

  async #read(key: string): Promise<StoredKey | undefined> {
    const reads = [{ start: encodeUtf8(key) }];
    const result =
      this.#pinnedRevision?.then((revision) => this.store.read(reads, revision)) ?? this.store.read(reads);
    if (this.#pinnedRevision === undefined) {
      this.#pinnedRevision = result.then(({ revision }) => revision);
      // Prevents an unhandled rejection; the `await` below throws the error.
      this.#pinnedRevision.catch(() => undefined);
    }
    return (await result).results[0]!.keyValues[0];
  }
}

function rangeJson(read: Read, revision: number): object {
  return {
    request_range: {
      key: read.start.toBase64(),
      range_end: read.end?.toBase64(),
      revision,
      limit: read.limit,
      keys_only: read.keysOnly,
      count_only: read.countOnly,
      sort_order: read.isDescending === true ? "DESCEND" : undefined,
      min_mod_revision: read.minModRevision,
      max_mod_revision: read.maxModRevision,
      min_create_revision: read.minCreateRevision,
      max_create_revision: read.maxCreateRevision,
    },
  };
}

function unchangedCompareJson(key: string, keyAsRead: StoredKey | undefined): object {
  return { key: toBase64(key), target: "MOD", result: "EQUAL", mod_revision: keyAsRead?.modRevision ?? 0 };
}

function writeJson(key: string, value: Uint8Array | undefined): object {
  return value === undefined
    ? { request_delete_range: { key: toBase64(key) } }
    : { request_put: { key: toBase64(key), value: value.toBase64() } };
}

function storedKeyFromJson(json: KeyJson): StoredKey {
  const key = Uint8Array.fromBase64(json.key ?? "");
  const value = Uint8Array.fromBase64(json.value ?? "");
  return {
    key,
    keyText: decoder.decode(key),
    value,
    text: decoder.decode(value),
    createRevision: Number(json.create_revision ?? 0),
    modRevision: Number(json.mod_revision ?? 0),
    version: Number(json.version ?? 0),
    lease: BigInt(json.lease ?? 0),
  };
}

function toBase64(text: string): string {
  return encodeUtf8(text).toBase64();
}
