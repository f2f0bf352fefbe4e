import { connect, createInbox, headers } from "nats";
import { etcdserverpb, parseClusterName, PublicSubjects, wireId } from "@quorate/protocol";
import { brokerAccess } from "@quorate/transport-nats";

import { natsTls } from "../../harness/certificate-directory";
import { GrpcConnection } from "../grpc-connection";
import { KeepAliveStream } from "../keep-alive-stream";
import type { Secrets } from "../stacked-members";

const { LeaseKeepAliveRequest, LeaseKeepAliveResponse, WatchRequest } = etcdserverpb;
const NATS_TIMEOUT_MS = 30_000;

/** The gRPC path of each method, by the end of its subject. */
const PATHS = {
  "kv.put": "/etcdserverpb.KV/Put",
  "kv.range": "/etcdserverpb.KV/Range",
  "kv.txn": "/etcdserverpb.KV/Txn",
  "lease.grant": "/etcdserverpb.Lease/LeaseGrant",
  "lease.revoke": "/etcdserverpb.Lease/LeaseRevoke",
} as const;

/** Where a client connects. */
export type Door =
  | { readonly way: "gRPC"; readonly address: string; readonly certificates: string }
  | ({ readonly way: "NATS"; readonly url: string; readonly cluster: string } & Secrets);

/** The calls of one part of a program. They reject if they fail. Answers are borrowed bytes. */
export interface Calls {
  call<T = void>(method: keyof typeof PATHS, request: Uint8Array, read?: (response: Buffer) => T): Promise<T>;
  renew(lease: bigint): Promise<void>;
}

/** One connection, which costs its process little for each call. */
export interface Connection extends AsyncDisposable {
  /**
   * @param isUrgent Whether these calls pass others that the client hasn't sent yet. Over NATS they can't.
   */
  calls(isUrgent: boolean): Calls;
  /**
   * Watches the keys from `key` to `end`.
   *
   * @param revision The first one, or 0 for the next.
   * @param take Gets each message, encoded. Keys stand in it as text.
   * @returns A function that ends the watcher.
   */
  watch(key: string, end: string, revision: number, take: (message: Buffer) => void): () => void;
}

export async function openConnection(door: Door): Promise<Connection> {
  return door.way === "gRPC" ? overGrpc(door) : await overNats(door);
}

function ignore<T>(): T {
  return undefined as T;
}

function overGrpc({ address, certificates }: Door & { readonly way: "gRPC" }): Connection {
  const connection = new GrpcConnection(address, { certificates });
  interface WatchStream {
    readonly send: (message: Uint8Array) => void;
    take: (message: Buffer) => void;
  }
  /** A stream has one watcher at a time, so that no message must be decoded. */
  const freeStreams: WatchStream[] = [];
  const openStream = (): WatchStream => {
    const send = connection.stream("/etcdserverpb.Watch/Watch", (message) => stream.take(message));
    const stream: WatchStream = { send, take: ignore };
    return stream;
  };
  let watchers = 0;
  return {
    calls: (isUrgent) => {
      const renewals = new KeepAliveStream(() => connection);
      return {
        call: (method, request, read = ignore) => connection.call(PATHS[method], request, read, isUrgent),
        renew: (lease) => renewals.keepAlive(lease),
      };
    },
    watch: (key, end, startRevision, take) => {
      const stream = freeStreams.pop() ?? openStream();
      const watchId = (watchers += 1);
      const createRequest = { key: Buffer.from(key), rangeEnd: Buffer.from(end), startRevision, watchId };
      stream.take = take;
      stream.send(WatchRequest.encode({ createRequest }).finish());
      return () => {
        stream.take = ignore;
        stream.send(WatchRequest.encode({ cancelRequest: { watchId } }).finish());
        freeStreams.push(stream);
      };
    },
    [Symbol.asyncDispose]: async () => connection.close(),
  };
}

async function overNats(door: Door & { readonly way: "NATS" }): Promise<Connection> {
  const { url, cluster, certificates, credentialsFile } = door;
  const { login, authenticator } = brokerAccess({ natsUrl: [url], brokerCredentials: credentialsFile });
  const inboxPrefix = new PublicSubjects(parseClusterName(cluster)).inbox(login!);
  const access = { authenticator: authenticator!, inboxPrefix, tls: natsTls(certificates) };
  // Stack traces of requests would cost more than the requests.
  const nats = await connect({ servers: url, noAsyncTraces: true, ...access });
  const asText = headers();
  asText.set("Content-Type", "text/json");
  const request = async (method: string, data: Uint8Array): Promise<Buffer> => {
    const response = await nats.request(`quorate.${cluster}.${method}`, data, { timeout: NATS_TIMEOUT_MS });
    const error = response.headers?.get("Nats-Service-Error");
    if (error) throw new Error(error);
    return bufferOver(response.data);
  };
  return {
    calls: () => ({
      call: async (method, data, read = ignore) => read(await request(method, data)),
      renew: async (lease) => {
        const data = LeaseKeepAliveRequest.encode({ ID: wireId(lease) }).finish();
        const { TTL } = LeaseKeepAliveResponse.decode(await request("lease.keepalive", data));
        if (Number(TTL.toString()) <= 0) throw new Error(`Lease ${lease.toString(16)} is gone`);
      },
    }),
    watch: (key, end, revision, take) => {
      const reply = createInbox(inboxPrefix);
      const inbox = nats.subscribe(reply, { callback: (_, { data }) => take(bufferOver(data)) });
      const create = JSON.stringify({ key, range_end: end, start_revision: revision });
      nats.publish(`quorate.${cluster}.watch.create`, create, { reply, headers: asText });
      return () => inbox.unsubscribe();
    },
    [Symbol.asyncDispose]: () => nats.close(),
  };
}

function bufferOver(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
