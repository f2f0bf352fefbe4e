import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import { createInterface } from "node:readline";
import { Client, Metadata } from "@grpc/grpc-js";
import {
  declaredRpcs,
  grpcPathOf,
  messageFromJson,
  messageToJson,
  natsSubjectOf,
  OPERATIONS,
  parseClusterName,
  parseJson,
  rpcSchemaOf,
  type OperationName,
} from "@quorate/protocol";
import { brokerAccess } from "@quorate/transport-nats";
import { brokerUserOptions } from "@quorate/wire";
import { connect, headers } from "nats";
import { clientFiles, clientTls, natsTls } from "../../harness/certificate-directory";

/** A member, and the files with which its clients get in. */
export interface Target {
  readonly cluster: string;
  readonly address: string;
  readonly natsUrl: string;
  readonly certificates: string;
  readonly secrets: Readonly<Record<"client" | "admin", string>>;
}

/** A response in etcd's JSON, with the fields that later calls need. */
export interface CallResponse {
  readonly header?: { readonly revision?: string };
  readonly member?: { readonly ID: string };
  readonly token?: string;
  readonly leader?: unknown;
}

export interface Request {
  readonly name: OperationName;
  /** In etcd's JSON. */
  readonly body: object;
  readonly metadata: Readonly<Record<string, string>>;
  /** True for a stream that never ends by itself. The caller leaves after the first response. */
  readonly isEndless?: boolean | undefined;
}

/** Calls any operation over one protocol. */
export interface Caller {
  serves(name: OperationName): boolean;
  /**
   * @returns The last response.
   * @throws {Error} The call has failed.
   */
  call(target: Target, request: Request): Promise<CallResponse>;
}

const NATS_RESPONSE_TIMEOUT_MS = 60_000;

export const CALLERS: Readonly<Record<"grpc" | "http" | "nats", Caller>> = {
  grpc: { serves: () => true, call: overGrpc },
  http: { serves: (name) => httpPathOf(name) !== undefined, call: overHttp },
  nats: { serves: (name) => natsSubjectOf(name) !== undefined, call: overNats },
};

function httpPathOf(name: OperationName): string | undefined {
  return declaredRpcs().find((rpc) => rpc.name === name)?.httpPaths[0];
}

function encoded({ name, body }: Request): Buffer {
  return Buffer.from(messageFromJson(rpcSchemaOf(name).request, parseJson(JSON.stringify(body))));
}

async function lastOf<T>(messages: AsyncIterable<T>, { name, isEndless }: Request): Promise<T> {
  let last: T | undefined;
  for await (last of messages) if (isEndless === true) break;
  if (last === undefined) throw new Error(`${name} has ended without an answer`);
  return last;
}

/** On the wire, a unary call is a stream with one message each way. */
async function overGrpc({ address, certificates }: Target, request: Request): Promise<CallResponse> {
  const { name, metadata } = request;
  const client = new Client(address, clientTls(certificates));
  const decode = (bytes: Buffer): CallResponse => messageToJson(rpcSchemaOf(name).response, bytes);
  const stream = client.makeBidiStreamRequest(
    grpcPathOf(name),
    encoded,
    decode,
    Metadata.fromHttp2Headers(metadata),
  );
  try {
    return await lastOf<CallResponse>(stream.end(request), request);
  } finally {
    stream.on("error", () => undefined).cancel();
    client.close();
  }
}

async function overHttp({ address, certificates }: Target, request: Request): Promise<CallResponse> {
  const { name, body, metadata } = request;
  const options = { ...clientFiles(certificates), method: "POST", headers: metadata, agent: false };
  const sent = httpsRequest(`https://${address}${httpPathOf(name)}`, options).end(JSON.stringify(body));
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  try {
    const line = await lastOf(createInterface({ input: response }), request);
    if (response.statusCode !== 200 || line.startsWith('{"error"')) throw new Error(line);
    const reply = JSON.parse(line) as CallResponse & { readonly result?: CallResponse };
    return reply.result ?? reply;
  } finally {
    response.destroy();
  }
}

/** Uses the secret of an application, unless brokers keep the operation for operators. */
async function overNats(target: Target, request: Request): Promise<CallResponse> {
  const { cluster, natsUrl, certificates, secrets } = target;
  const { name, metadata } = request;
  const subject = natsSubjectOf(name)!;
  const role =
    /^(cluster|maintenance)\./.test(subject) && OPERATIONS[name].isForClients !== true ? "admin" : "client";
  const { authenticator, login } = brokerAccess({ natsUrl: [natsUrl], brokerCredentials: secrets[role] });
  const { inboxPrefix } = brokerUserOptions(parseClusterName(cluster), { roles: [role], user: login });
  const connection = await connect({
    servers: natsUrl,
    tls: natsTls(certificates),
    authenticator: authenticator!,
    inboxPrefix,
  });
  try {
    const options = { headers: headers(), timeout: NATS_RESPONSE_TIMEOUT_MS };
    for (const [header, value] of Object.entries(metadata)) options.headers.set(header, value);
    const response = await connection.request(`quorate.${cluster}.${subject}`, encoded(request), options);
    if (response.headers?.has("Nats-Service-Error") === true)
      throw new Error(response.headers.get("Nats-Service-Error"));
    return messageToJson(rpcSchemaOf(name).response, response.data);
  } finally {
    await connection.close();
  }
}
