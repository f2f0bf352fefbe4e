import { Client, credentials, Metadata, type ClientDuplexStream, type ServiceError } from "@grpc/grpc-js";
import { systemClock, systemScheduler } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { testGateway, type TestGateway } from "../../../testing/test-gateway";
import type { KeepAliveStreams } from "../../api/lease/keep-alive-streams";
import type { ClientPort } from "../client-port/client-port";
import { testPort } from "../../../testing/test-port";
import { grpcServer } from "../../../testing/grpc-server";
import type { GrpcServer } from "./server";

const { LeaseKeepAliveRequest, LeaseKeepAliveResponse } = etcdserverpb;
type KeepAliveStream = ClientDuplexStream<Uint8Array, Uint8Array>;

// A real server and a real client on the loopback interface; only the nodes are scripted.
describe("LeaseKeepAlive over gRPC", () => {
  let parts: TestGateway;
  let streams: KeepAliveStreams;
  let port: ClientPort;
  let server: GrpcServer;
  let client: Client;

  beforeEach(async () => {
    parts = testGateway({ clock: systemClock, scheduler: systemScheduler }, { electionTimeoutMs: 200 });
    const { gateway, nodes } = parts;
    streams = gateway.keepAliveStreams;
    server = grpcServer({
      unary: {},
      streams: { "etcdserverpb.Lease/LeaseKeepAlive": streams.open },
    });
    port = await testPort({ http2: (socket) => server.accept(socket) });
    client = new Client(`127.0.0.1:${port.port}`, credentials.createInsecure());
    const known = new Promise<void>((resolve) => void gateway.tracker.onChange(resolve));
    nodes[0].leads(5);
    await known;
    nodes[0].lease = ({ queries }) => ({
      kind: "results",
      results: queries.map(({ id }) => ({
        ok: true,
        bytes: LeaseKeepAliveResponse.encode({ ID: Number(id), TTL: id < 100n ? 9 : 0 }).finish(),
      })),
    });
  });

  afterEach(async () => {
    client.close();
    parts.gateway.close();
    port.stop();
    await server.stop(0);
    await parts.transport[Symbol.asyncDispose]();
    for (const node of parts.nodes) await node.disconnect();
  });

  function open(metadata: Record<string, string> = {}): KeepAliveStream {
    const sent = new Metadata();
    for (const [key, value] of Object.entries(metadata)) sent.set(key, value);
    return client.makeBidiStreamRequest(
      "/etcdserverpb.Lease/LeaseKeepAlive",
      (bytes: Uint8Array) => Buffer.from(bytes),
      (bytes: Buffer) => new Uint8Array(bytes),
      sent,
    );
  }

  /** Returns the responses until the stream ends, and its error if there is one. */
  function ended(
    stream: KeepAliveStream,
  ): Promise<{ responses: number[][]; error: ServiceError | undefined }> {
    const responses: number[][] = [];
    stream.on("data", (bytes: Uint8Array) => {
      const { ID, TTL } = LeaseKeepAliveResponse.decode(bytes);
      responses.push([Number(ID), Number(TTL)]);
    });
    return new Promise((resolve) => {
      stream.on("error", (error) => resolve({ responses, error: error as ServiceError }));
      stream.on("end", () => resolve({ responses, error: undefined }));
    });
  }

  const request = (ID: number): Uint8Array => LeaseKeepAliveRequest.encode({ ID }).finish();

  it("answers each request of a stream once, in order, for any leases", async () => {
    const stream = open();
    const done = ended(stream);
    const ids = Array.from({ length: 300 }, (_, at) => at + 1);
    for (const id of ids) stream.write(request(id));
    stream.end();
    expect(await done).toEqual({ responses: ids.map((id) => [id, id < 100 ? 9 : 0]), error: undefined });
  });

  it("ends a stream that requires a leader when none is known, at its start and later", async () => {
    const stream = open({ hasleader: "true" });
    const done = ended(stream);
    const responded = new Promise<void>((resolve) => stream.once("data", () => resolve()));
    stream.write(request(1));
    await responded;
    for (const node of parts.nodes) node.follows(undefined, 6);
    expect((await done).error).toMatchObject({ code: 14, details: "etcdserver: no leader" });
    const { responses, error } = await ended(open({ hasleader: "true" }));
    expect(responses).toEqual([]);
    expect(error).toMatchObject({ code: 14, details: "etcdserver: no leader" });
  });

  it("ends open streams when the gateway stops", async () => {
    const stream = open();
    const done = ended(stream);
    const responded = new Promise<void>((resolve) => stream.once("data", () => resolve()));
    stream.write(request(1));
    await responded;
    streams.stop();
    expect((await done).error).toMatchObject({ code: 14, details: "etcdserver: server stopped" });
  });

  it("ends a stream with a malformed request", async () => {
    const stream = open();
    const done = ended(stream);
    stream.write(Uint8Array.of(0xff));
    expect((await done).error).toMatchObject({ code: 13 });
  });
});
