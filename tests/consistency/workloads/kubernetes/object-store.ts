import type { etcdserverpb, mvccpb } from "@quorate/protocol";
import type { EtcdClient } from "../../../harness/etcd-client";

/** An object of an API server: its key, content and resource version. */
export interface StoredObject {
  readonly key: string;
  readonly value: string;
  /** The mod revision. */
  readonly version: number;
}

/** The result of a guarded write: its revision, or the present object if it has changed or is gone. */
export type GuardedWriteResult =
  | { readonly done: true; readonly revision: number }
  | { readonly done: false; readonly current: StoredObject | undefined };

export interface ListPage {
  readonly objects: readonly StoredObject[];
  /** The revision of the whole list, from its first page. */
  readonly revision: number;
  /** The number of objects beyond the limit, computed from the count. */
  readonly remaining: number;
}

type Lease = NonNullable<etcdserverpb.PutRequest.$Properties["lease"]>;

/** The range end for all keys with a prefix that ends in a slash. */
export function prefixEnd(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}

/**
 * The storage layer of an API server. It sends the same requests as kube-apiserver and checks the responses
 * as strictly (kubernetes: staging/src/k8s.io/apiserver/pkg/storage/etcd3/store.go; etcd:
 * client/v3/kubernetes/client.go).
 */
export class ObjectStore {
  readonly #client: EtcdClient;

  constructor(client: EtcdClient) {
    this.#client = client;
  }

  async get(key: string): Promise<StoredObject | undefined> {
    const { kvs } = await this.#client.range({ key: Buffer.from(key), limit: 1 });
    return kvs.map(toStoredObject)[0];
  }

  /**
   * Creates an object.
   *
   * @returns The revision; `undefined` if the object exists.
   */
  async create(key: string, value: string, lease: Lease = 0): Promise<number | undefined> {
    const response = await this.#client.txn({
      compare: [unchanged(key, 0)],
      success: [{ requestPut: { key: Buffer.from(key), value: Buffer.from(value), lease } }],
    });
    return response.succeeded ? revisionOf(response.responses[0]?.responsePut) : undefined;
  }

  async update(key: string, value: string, version: number): Promise<GuardedWriteResult> {
    return this.#writeIfUnchanged(key, version, {
      requestPut: { key: Buffer.from(key), value: Buffer.from(value) },
    });
  }

  async delete(key: string, version: number): Promise<GuardedWriteResult> {
    return this.#writeIfUnchanged(key, version, { requestDeleteRange: { key: Buffer.from(key) } });
  }

  /** The first page of a list, or the page after the key `after` of the list at `revision`. */
  async page(
    prefix: string,
    limit: number,
    continued?: { readonly after: string; readonly revision: number },
  ): Promise<ListPage> {
    const response = await this.#client.range({
      key: Buffer.from(continued === undefined ? prefix : `${continued.after}\0`),
      rangeEnd: Buffer.from(prefixEnd(prefix)),
      limit,
      revision: continued?.revision ?? 0,
    });
    const objects = response.kvs.map(toStoredObject);
    const remaining = Number(response.count) - objects.length;
    // Older API servers use one of the two fields, newer ones the other.
    if (response.more !== remaining > 0) throw new Error("More to come and the count contradict each other");
    if (remaining > 0 && objects.length === 0) throw new Error("There is more, and nothing was sent");
    return { objects, revision: continued?.revision ?? revisionOf(response), remaining };
  }

  /** Reads everything under a prefix, at the revision of the first page. */
  async list(prefix: string, limit: number): Promise<Omit<ListPage, "remaining">> {
    let page = await this.page(prefix, limit);
    const { revision } = page;
    const total = page.objects.length + page.remaining;
    const objects = [...page.objects];
    while (page.remaining > 0) {
      const after = objects.at(-1)?.key ?? "";
      page = await this.page(prefix, limit, { after, revision });
      objects.push(...page.objects);
      if (objects.length + page.remaining !== total) throw new Error("A page counted other objects");
    }
    return { objects, revision };
  }

  async count(prefix: string): Promise<number> {
    const { count, kvs } = await this.#client.range({
      key: Buffer.from(prefix),
      rangeEnd: Buffer.from(prefixEnd(prefix)),
      countOnly: true,
    });
    if (kvs.length > 0) throw new Error("Only a count was asked for");
    return Number(count);
  }

  /** The current revision. It includes every write that was acknowledged before the call. */
  async revision(prefix: string): Promise<number> {
    const response = await this.#client.range({
      key: Buffer.from(prefix),
      rangeEnd: Buffer.from(prefixEnd(prefix)),
      limit: 1,
    });
    return revisionOf(response);
  }

  async #writeIfUnchanged(
    key: string,
    version: number,
    request: etcdserverpb.RequestOp.$Properties,
  ): Promise<GuardedWriteResult> {
    const response = await this.#client.txn({
      compare: [unchanged(key, version)],
      success: [request],
      failure: [{ requestRange: { key: Buffer.from(key) } }],
    });
    const [first] = response.responses;
    if (!response.succeeded)
      return { done: false, current: first?.responseRange?.kvs?.map(toStoredObject)[0] };
    return { done: true, revision: revisionOf(first?.responsePut ?? first?.responseDeleteRange) };
  }
}

export function toStoredObject(kv: mvccpb.KeyValue.$Properties): StoredObject {
  return {
    key: Buffer.from(kv.key ?? []).toString(),
    value: Buffer.from(kv.value ?? []).toString(),
    version: Number(kv.modRevision),
  };
}

function unchanged(key: string, modRevision: number): etcdserverpb.Compare.$Properties {
  return { key: Buffer.from(key), target: 2, result: 0, modRevision } as etcdserverpb.Compare.$Properties;
}

/** An API server treats a response without a header as an error. */
function revisionOf(
  response: { readonly header?: etcdserverpb.ResponseHeader.$Properties | null } | null | undefined,
): number {
  const revision = Number(response?.header?.revision ?? 0);
  if (revision === 0) throw new Error("nil header");
  return revision;
}
