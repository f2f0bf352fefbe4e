import { equal, ok } from "node:assert/strict";

import { etcdserverpb, revisionOf, v3lockpb } from "@quorate/protocol";

import { GrpcConnection } from "../grpc-connection";
import { KeepAliveStream } from "../keep-alive-stream";
import { countFields, lastField } from "../message-fields";
import { EventCounter } from "./event-counter";

const pb = etcdserverpb;
export type RangeRequest = etcdserverpb.RangeRequest.$Properties;
type TxnRequest = etcdserverpb.TxnRequest.$Properties;
type WatchCreateRequest = etcdserverpb.WatchCreateRequest.$Properties;

export interface Put {
  readonly key: string;
  readonly value: Buffer;
  readonly lease?: number;
}

/** What the rows need of a RangeResponse. */
export interface Page {
  readonly revision: number;
  /** The keys in the response. */
  readonly keys: number;
  /** The keys in the range. */
  readonly count: number;
  /** Where the next page begins, if there is one. */
  readonly next: Buffer | undefined;
}

/** The field numbers of responses that are too long to decode. */
const RANGE = { header: 1, kvs: 2, more: 3, count: 4 };
const WATCH = { created: 3, canceled: 4, events: 11 };
/** TxnResponse.responses, ResponseOp.response_range, RangeResponse.kvs */
const KEYS_OF_TXN = [3, 1, 2];
/** RangeStreamResponse.range_response, RangeResponse.kvs */
const KEYS_OF_CHUNK = [1, 2];

const CONNECTIONS = 12;
/** Longer than any benchmark. */
export const LEASE_SECONDS = 36_000;
const PROBE_KEY = Buffer.from("probe");
let leases = 0;

/**
 * etcd's API over lean connections. A caller's number chooses its connection, and so its member. Calls reject
 * if they fail.
 */
export class GrpcCalls implements Disposable {
  #connections: readonly GrpcConnection[] = [];

  static async isLeader(address: string): Promise<boolean> {
    using calls = new GrpcCalls();
    calls.#connections = [new GrpcConnection(address)];
    const { header, leader } = await calls.status();
    return `${header?.memberId}` === `${leader}`;
  }

  /** Resolves when each connection has had a linearizable read. */
  async connect(addresses: readonly string[]): Promise<void> {
    this.#connections = Array.from(
      { length: CONNECTIONS },
      (_, at) => new GrpcConnection(addresses[at % addresses.length]!),
    );
    await Promise.all(this.#connections.map((_, caller) => this.revision(caller)));
  }

  /** @param method Such as `etcdserverpb.KV/Range`. */
  call<T>(
    method: string,
    request: { finish(): Uint8Array },
    read: (response: Buffer) => T,
    caller = 0,
  ): Promise<T> {
    return this.#connection(caller)
      .call(`/${method}`, request.finish(), read)
      .catch((cause: unknown) => {
        throw new Error(`${method}: ${(cause as Error).message}`, { cause });
      });
  }

  range(request: RangeRequest, caller = 0): Promise<Page> {
    return this.call("etcdserverpb.KV/Range", pb.RangeRequest.encode(request), readPage, caller);
  }

  /** Reads a key that must exist. */
  async get(key: string, caller = 0, serializable = false): Promise<void> {
    const request = pb.RangeRequest.encode({ key: Buffer.from(key), ...(serializable && { serializable }) });
    equal(
      await this.call(
        "etcdserverpb.KV/Range",
        request,
        (response) => countFields(response, [RANGE.kvs]),
        caller,
      ),
      1,
    );
  }

  async revision(caller = 0): Promise<number> {
    return (await this.range({ key: PROBE_KEY }, caller)).revision;
  }

  /**
   * Reads a range page by page, all at one revision.
   *
   * @returns The number of keys.
   */
  async list(request: RangeRequest, caller = 0): Promise<number> {
    let page = await this.range(request, caller);
    const revision = request.revision ?? page.revision;
    let keys = page.keys;
    for (; page.next !== undefined; keys += page.keys)
      page = await this.range({ ...request, revision, key: page.next }, caller);
    return keys;
  }

  /** @returns The number of keys. */
  async rangeStream(request: RangeRequest): Promise<number> {
    let keys = 0;
    const count = (chunk: Buffer): void => void (keys += countFields(chunk, KEYS_OF_CHUNK));
    await this.#connection(0).callForStream(
      "/etcdserverpb.KV/RangeStream",
      pb.RangeRequest.encode(request).finish(),
      count,
    );
    return keys;
  }

  /** @returns The revision of the put. */
  put(key: string, value: Buffer, caller = 0): Promise<number> {
    const request = pb.PutRequest.encode({ key: Buffer.from(key), value });
    return this.call(
      "etcdserverpb.KV/Put",
      request,
      (response) => revisionOf(pb.PutResponse.decode(response).header?.revision),
      caller,
    );
  }

  /**
   * Commits a transaction whose compares must hold.
   *
   * @returns The number of keys that it has read.
   */
  async txn(request: TxnRequest, caller = 0): Promise<number> {
    const read = (response: Buffer): number | undefined =>
      lastField(response, 2) === 1 ? countFields(response, KEYS_OF_TXN) : undefined;
    const keys = await this.call("etcdserverpb.KV/Txn", pb.TxnRequest.encode(request), read, caller);
    ok(keys !== undefined, "a compare failed");
    return keys;
  }

  async putAll(puts: readonly Put[], caller = 0): Promise<void> {
    await this.txn(
      { success: puts.map((put) => ({ requestPut: { ...put, key: Buffer.from(put.key) } })) },
      caller,
    );
  }

  /** Replaces the value of a key, in a transaction that compares its revision. */
  async update(name: string, value: Buffer, caller = 0): Promise<void> {
    const key = Buffer.from(name);
    const exists = {
      key,
      target: pb.Compare.CompareTarget.MOD,
      result: pb.Compare.CompareResult.GREATER,
      modRevision: 0,
    };
    await this.txn({ compare: [exists], success: [{ requestPut: { key, value } }] }, caller);
  }

  /** @returns The number of deleted keys. */
  deleteRange(request: etcdserverpb.DeleteRangeRequest.$Properties): Promise<number> {
    return this.call("etcdserverpb.KV/DeleteRange", pb.DeleteRangeRequest.encode(request), (response) =>
      Number(lastField(response, 2) ?? 0),
    );
  }

  /** Compacts all history, and waits until it is removed. */
  async compact(): Promise<void> {
    // A revision can be compacted only once.
    const revision = await this.put(PROBE_KEY.toString(), PROBE_KEY);
    await this.call(
      "etcdserverpb.KV/Compact",
      pb.CompactionRequest.encode({ revision, physical: true }),
      ignore,
    );
  }

  /** @returns The lease's id. */
  async grant(caller = 0, TTL = LEASE_SECONDS): Promise<number> {
    const ID = (leases += 1);
    const request = pb.LeaseGrantRequest.encode({ ID, TTL });
    equal(
      await this.call("etcdserverpb.Lease/LeaseGrant", request, (response) => lastField(response, 2), caller),
      ID,
    );
    return ID;
  }

  revoke(ID: number, caller = 0): Promise<void> {
    return this.call("etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeRequest.encode({ ID }), ignore, caller);
  }

  /** Returns a function that renews the lease, over a stream of its own. */
  renewer(lease: number, caller = 0): () => Promise<void> {
    const stream = new KeepAliveStream(() => this.#connection(caller));
    return () => stream.keepAlive(BigInt(lease));
  }

  /** Waits for a lock, and releases it. */
  async takeTurn(name: string, lease: number, caller: number): Promise<void> {
    const request = v3lockpb.LockRequest.encode({ name: Buffer.from(name), lease });
    const key = await this.call(
      "v3lockpb.Lock/Lock",
      request,
      (response) => String(lastField(response, 2)),
      caller,
    );
    equal(key, `${name}/${lease.toString(16)}`);
    await this.call(
      "v3lockpb.Lock/Unlock",
      v3lockpb.UnlockRequest.encode({ key: Buffer.from(key) }),
      ignore,
      caller,
    );
  }

  status(): Promise<etcdserverpb.StatusResponse> {
    return this.call("etcdserverpb.Maintenance/Status", pb.StatusRequest.encode({}), (response) =>
      pb.StatusResponse.decode(response),
    );
  }

  hash(): Promise<number> {
    return this.call(
      "etcdserverpb.Maintenance/HashKV",
      pb.HashKVRequest.encode({}),
      (response) => pb.HashKVResponse.decode(response).hash,
    );
  }

  /**
   * Creates watchers on one new stream, and resolves when all are in place.
   *
   * @returns The counter of their events.
   */
  async watch(
    requests: readonly WatchCreateRequest[],
    caller = 0,
    events = new EventCounter(),
  ): Promise<EventCounter> {
    const created = new EventCounter();
    const send = this.#connection(caller).stream("/etcdserverpb.Watch/Watch", (message) => {
      const count = countFields(message, [WATCH.events]);
      if (count > 0) events.add(count);
      else if (lastField(message, WATCH.canceled) === 1)
        for (const counter of [created, events]) counter.fail(new Error("a watcher was canceled"));
      else if (lastField(message, WATCH.created) === 1) created.add(1);
    });
    for (const createRequest of requests) send(pb.WatchRequest.encode({ createRequest }).finish());
    await created.until(requests.length);
    return events;
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections) connection.close();
  }

  #connection(caller: number): GrpcConnection {
    return this.#connections[caller % this.#connections.length]!;
  }
}

function readPage(response: Buffer): Page {
  const { revision } = pb.ResponseHeader.decode(lastField(response, RANGE.header) as Buffer);
  const lastKey =
    lastField(response, RANGE.more) === 1 &&
    (lastField(lastField(response, RANGE.kvs) as Buffer, 1) as Buffer);
  return {
    revision: revisionOf(revision),
    keys: countFields(response, [RANGE.kvs]),
    count: Number(lastField(response, RANGE.count) ?? 0),
    next: lastKey ? Buffer.concat([lastKey, Buffer.of(0)]) : undefined,
  };
}

function ignore(): void {}
