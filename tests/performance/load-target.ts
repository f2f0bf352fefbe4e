import { trace } from "@opentelemetry/api";
import { TraceIdRatioBasedSampler, TracerProvider } from "@opentelemetry/sdk-trace";
import { between, exactly, operation, QuorateClient } from "@quorate/client";
import { etcdserverpb } from "@quorate/protocol";

import { clientPaths, clientTls } from "../harness/certificate-directory";
import { EtcdClient } from "../harness/etcd-client";
import { JetStreamBucket } from "../harness/jetstream-bucket";
import { GrpcConnection } from "./grpc-connection";
import { KeepAliveStream } from "./keep-alive-stream";
import { countFields } from "./message-fields";

const { PutRequest, RangeRequest, TxnRequest, TxnResponse, WatchRequest, WatchResponse, Compare } =
  etcdserverpb;
/** RangeResponse.kvs */
const KEYS_OF_RANGE = [2];
/** TxnResponse.responses, ResponseOp.response_range, RangeResponse.kvs */
const KEYS_OF_TXN = [3, 1, 2];

/** The address of a target, in a form that can be sent to another process. */
export type TargetAddress = Door & {
  /** The directory with the certificates. Default: no TLS. */
  readonly certificates?: string | undefined;
};

type Door =
  /** The etcd API of either product, at host:port. `token`: that of a user who has logged in. */
  | { readonly door: "grpc"; readonly address: string; readonly token?: string }
  /** Quorate's client library over its broker. */
  | {
      readonly door: "native";
      readonly brokerUrl: string;
      readonly cluster: string;
      readonly credentialsFile?: string;
      /** Gives the process a tracer, which samples this share of the calls and exports nothing. */
      readonly sampled?: number | undefined;
    }
  /** A replicated key-value bucket of JetStream. */
  | { readonly door: "jetstream"; readonly urls: readonly string[] };

/** The measured calls. They reject if the call fails. A target lacks the methods that it doesn't support. */
export interface LoadTarget extends AsyncDisposable {
  put(key: Buffer, value: Buffer): Promise<unknown>;
  /**
   * Puts a key that has this revision, or with 0 a new one. Rejects if it has another.
   *
   * @returns Its next revision.
   */
  compareAndSet(key: Buffer, value: Buffer, revision: number): Promise<number>;
  /** Watches a key until the target is closed. Resolves once the watch is in place. `value` is borrowed. */
  watch(key: Buffer, onValue: (value: Uint8Array) => void): Promise<void>;
  /**
   * Reads one key, linearizably if the target can.
   *
   * @returns Whether the key exists.
   */
  get(key: Buffer): Promise<boolean>;
  /** Reads one key from one member, without a quorum. */
  getSerializable?(key: Buffer): Promise<boolean>;
  /**
   * Reads a range linearizably.
   *
   * @returns The number of keys.
   */
  range?(from: Buffer, end: Buffer): Promise<number>;
  /**
   * Puts and reads keys in one transaction.
   *
   * @returns The number of keys found.
   */
  txn?(puts: readonly Buffer[], value: Buffer, gets: readonly Buffer[]): Promise<number>;
  grantLease?(ttlSeconds: number): Promise<bigint>;
  /** Renews a lease. Rejects if it doesn't exist. */
  keepAlive?(lease: bigint): Promise<void>;
}

export async function openTarget(target: TargetAddress): Promise<LoadTarget> {
  switch (target.door) {
    case "grpc":
      return new GrpcTarget(target.address, target);
    case "native":
      return await nativeTarget(target);
    case "jetstream": {
      const bucket = await JetStreamBucket.open(target.urls, target.certificates);
      return {
        put: (key, value) => bucket.put(key.toString(), value),
        compareAndSet: (key, value, revision) => bucket.update(key.toString(), value, revision),
        watch: (key, onValue) => bucket.watch(key.toString(), onValue),
        get: async (key) => (await bucket.get(key.toString())) !== undefined,
        [Symbol.asyncDispose]: () => bucket[Symbol.asyncDispose](),
      };
    }
  }
}

class GrpcTarget implements LoadTarget {
  readonly #calls: GrpcConnection;
  readonly #client: EtcdClient;
  /** Renews all leases over one stream, as etcd's clients do. */
  readonly #leases: KeepAliveStream;

  constructor(address: string, { token, certificates }: TargetAddress & { readonly door: "grpc" }) {
    this.#calls = new GrpcConnection(address, { token, certificates });
    this.#client = new EtcdClient({ address, tls: clientTls(certificates) });
    this.#leases = new KeepAliveStream(() => new GrpcConnection(address, { certificates }));
  }

  put(key: Buffer, value: Buffer): Promise<unknown> {
    return this.#calls.call(
      "/etcdserverpb.KV/Put",
      PutRequest.encode({ key, value }).finish(),
      () => undefined,
    );
  }

  async compareAndSet(key: Buffer, value: Buffer, modRevision: number): Promise<number> {
    const request = TxnRequest.encode({
      compare: [{ key, target: Compare.CompareTarget.MOD, modRevision }],
      success: [{ requestPut: { key, value } }],
    }).finish();
    const { succeeded, header } = await this.#calls.call("/etcdserverpb.KV/Txn", request, (response) =>
      TxnResponse.decode(response),
    );
    if (!succeeded) throw new Error(`${key.toString()} hasn't revision ${modRevision}`);
    return Number(header?.revision?.toString());
  }

  watch(key: Buffer, onValue: (value: Uint8Array) => void): Promise<void> {
    return new Promise((resolve) => {
      const send = this.#calls.stream("/etcdserverpb.Watch/Watch", (message) => {
        const { created, events } = WatchResponse.decode(message);
        if (created) resolve();
        for (const { kv } of events) onValue(kv!.value!);
      });
      send(WatchRequest.encode({ createRequest: { key } }).finish());
    });
  }

  async get(key: Buffer): Promise<boolean> {
    return (await this.#range({ key })) === 1;
  }

  async getSerializable(key: Buffer): Promise<boolean> {
    return (await this.#range({ key, serializable: true })) === 1;
  }

  range(key: Buffer, rangeEnd: Buffer): Promise<number> {
    return this.#range({ key, rangeEnd });
  }

  txn(puts: readonly Buffer[], value: Buffer, gets: readonly Buffer[]): Promise<number> {
    const success = [
      ...puts.map((key) => ({ requestPut: { key, value } })),
      ...gets.map((key) => ({ requestRange: { key } })),
    ];
    const request = TxnRequest.encode({ success }).finish();
    return this.#calls.call("/etcdserverpb.KV/Txn", request, (response) =>
      countFields(response, KEYS_OF_TXN),
    );
  }

  #range(request: etcdserverpb.RangeRequest.$Properties): Promise<number> {
    const bytes = RangeRequest.encode(request).finish();
    return this.#calls.call("/etcdserverpb.KV/Range", bytes, (response) =>
      countFields(response, KEYS_OF_RANGE),
    );
  }

  async grantLease(ttlSeconds: number): Promise<bigint> {
    return BigInt((await this.#client.leaseGrant({ TTL: ttlSeconds })).ID.toString());
  }

  keepAlive(lease: bigint): Promise<void> {
    return this.#leases.keepAlive(lease);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#leases.close();
    this.#client.close();
    this.#calls.close();
  }
}

async function nativeTarget({
  brokerUrl: servers,
  cluster,
  certificates,
  credentialsFile,
  sampled,
}: TargetAddress & { readonly door: "native" }): Promise<LoadTarget> {
  if (sampled !== undefined)
    trace.setGlobalTracerProvider(new TracerProvider({ sampler: new TraceIdRatioBasedSampler(sampled) }));
  const client = await QuorateClient.connect({
    cluster,
    servers,
    ...(certificates !== undefined && { tls: clientPaths(certificates) }),
    ...(credentialsFile !== undefined && { credentialsFile }),
  });
  return {
    put: (key, value) => client.put(key, value),
    compareAndSet: async (key, value, revision) =>
      (await (revision === 0 ? client.create(key, value) : client.update(key, value, revision))).revision,
    watch: async (key, onValue) => {
      const events = client.watch(exactly(key));
      await events.started;
      void (async () => {
        for await (const { keyValue } of events) onValue(keyValue.value);
      })();
    },
    get: async (key) => (await client.get(key)) !== undefined,
    getSerializable: async (key) => (await client.get(key, { serializable: true })) !== undefined,
    range: async (from, end) => (await client.range(between(from, end))).keyValues.length,
    txn: async (puts, value, gets) => {
      const plan = [
        ...puts.map((key) => operation.put(key, value)),
        ...gets.map((key) => operation.range(exactly(key))),
      ];
      const { results } = await client
        .txn()
        .then(...plan)
        .commit();
      return results.reduce(
        (found, result) => found + (result.kind === "range" ? result.keyValues.length : 0),
        0,
      );
    },
    grantLease: async (ttlSeconds) => (await client.grantLease(ttlSeconds)).id,
    keepAlive: async (lease) => void (await client.keepAliveOnce(lease)),
    [Symbol.asyncDispose]: () => client.close(),
  };
}
