import { etcdserverpb } from "@quorate/protocol";
import { EtcdClient } from "./etcd-client";
import { HttpCaller } from "./http-caller";
import { NatsCaller } from "./nats-caller";

export const FLOOD_PROTOCOLS = ["gRPC", "HTTP", "NATS"] as const;

export interface FloodOptions {
  readonly protocol: (typeof FLOOD_PROTOCOLS)[number];
  /** The client address of the member, `host:port`. */
  readonly address: string;
  readonly natsUrl: string;
  /** The name of the cluster. */
  readonly cluster: string;
  /** The number of concurrent requests. */
  readonly callers: number;
}

const PUT = { key: Buffer.from("flood"), value: Buffer.from("v") };
const PUT_JSON = { key: PUT.key.toString("base64"), value: PUT.value.toString("base64") };

/**
 * Sends puts as fast as the member responds, until `isStopped` returns true.
 *
 * @returns The number of responses.
 */
export async function flood(options: FloodOptions, isStopped: () => boolean): Promise<number> {
  const { protocol, address, natsUrl, cluster, callers } = options;
  const grpc = new EtcdClient({ address });
  const http = new HttpCaller(address);
  await using nats = await NatsCaller.connect(natsUrl);
  const message = { data: etcdserverpb.PutRequest.encode(PUT).finish() };
  const calls = {
    gRPC: () => grpc.put(PUT),
    HTTP: () => http.post("/v3/kv/put", PUT_JSON),
    NATS: () => nats.request(`quorate.${cluster}.kv.put`, message),
  };
  let responses = 0;
  await Promise.all(
    Array.from({ length: callers }, async () => {
      for (; !isStopped(); responses += 1) await calls[protocol]();
    }),
  );
  grpc.close();
  return responses;
}
