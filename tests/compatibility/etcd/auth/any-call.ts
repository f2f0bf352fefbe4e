import { Client, credentials, Metadata, type StatusObject } from "@grpc/grpc-js";
import { authpb, etcdserverpb, grpc, rpcSchemaOf, v3electionpb, v3lockpb } from "@quorate/protocol";
import { responseOf, type Outcome } from "../outcome";

interface MessageType {
  encode(message: object): { finish(): Uint8Array };
  decode(bytes: Uint8Array): object;
}

const PACKAGES: Readonly<Record<string, object>> = {
  authpb,
  etcdserverpb,
  v3electionpb,
  v3lockpb,
  "grpc.health.v1": grpc.health.v1,
};
const DEADLINE_MS = 20_000;
const CANCELLED = 1;

/** Calls any operation of the API by its name, always for the same user. */
export class AnyCaller {
  readonly #client: Client;
  readonly #metadata = new Metadata();

  /** @param token Empty: the caller has not logged in. */
  constructor(address: string, token: string) {
    this.#client = new Client(address, credentials.createInsecure(), {
      "grpc.max_receive_message_length": -1,
      "grpc.use_local_subchannel_pool": 1,
    });
    if (token !== "") this.#metadata.set("token", token);
  }

  /** Returns the first response or the error. A stream is then left. */
  call(operation: string, request: object): Promise<Outcome> {
    const schema = rpcSchemaOf(operation);
    const sent = messageType(schema.request);
    const received = messageType(schema.response);
    // Also for operations without streams: the bytes are the same.
    const stream = this.#client.makeBidiStreamRequest(
      `/${operation}`,
      (message: object) => Buffer.from(sent.encode(message).finish()),
      (bytes: Buffer) => received.decode(bytes),
      this.#metadata,
      { deadline: Date.now() + DEADLINE_MS },
    );
    return new Promise((resolve) => {
      stream.on("data", (response: object) => {
        resolve(responseOf(response));
        if (schema.requestStream || schema.responseStream) stream.cancel();
      });
      stream.on("error", () => undefined);
      stream.on("status", ({ code, details: text }: StatusObject) => {
        if (code !== CANCELLED) resolve({ kind: "error", code, text });
      });
      stream.write(request);
      // etcd ends a watch with its requests.
      if (!schema.requestStream) stream.end();
    });
  }

  close(): void {
    this.#client.close();
  }
}

/** @param name `etcdserverpb.PutRequest` */
function messageType(name: string): MessageType {
  const dot = name.lastIndexOf(".");
  return (PACKAGES[name.slice(0, dot)] as Readonly<Record<string, MessageType>>)[name.slice(dot + 1)]!;
}
