import { once } from "node:events";
import { connect as connectHttp2, constants } from "node:http2";
import { connect } from "node:net";
import { Client, credentials, Metadata, type ClientReadableStream, type ServiceError } from "@grpc/grpc-js";
import { concatBytes, systemClock, systemScheduler, utf8 } from "@quorate/base";
import { largeDeletion, refuse, responseAt } from "../../../testing/scripted-node";
import { testGateway, type TestGateway } from "../../../testing/test-gateway";
import type { ClientPort } from "../client-port/client-port";
import { testPort } from "../../../testing/test-port";
import { grpcServer } from "../../../testing/grpc-server";
import { resetCall, HTTP2_PREFACE } from "../../../../../libs/grpc/testing/http2-frames";
import { testMethods } from "../../../testing/test-methods";
import { frameMessage } from "@quorate/grpc";
import { etcdserverpb, grpc as grpcMessages, messageToJson } from "@quorate/protocol";
import type { GrpcServer } from "./server";

const {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  RangeRequest,
  TxnRequest,
  MemberListRequest,
  MemberListResponse,
} = etcdserverpb;
const { HealthCheckRequest, HealthCheckResponse } = grpcMessages.health.v1;

// A real server and a real client on the loopback interface; only the nodes are scripted.
describe("GrpcServer", () => {
  let parts: TestGateway;
  let server: GrpcServer;
  let port: ClientPort;
  let client: Client;
  const failures: string[] = [];

  beforeEach(async () => {
    failures.length = 0;
    parts = testGateway({ clock: systemClock, scheduler: systemScheduler });
    const { gateway, nodes } = parts;
    const failed = (method: string): void => void failures.push(method);
    server = grpcServer(testMethods(gateway), failed);
    port = await testPort({ http2: (socket) => server.accept(socket) });
    client = new Client(`127.0.0.1:${port.port}`, credentials.createInsecure());
    const known = new Promise<void>((resolve) => void gateway.tracker.onChange(resolve));
    nodes[0].leads(5);
    await known;
  });

  afterEach(async () => {
    client.close();
    parts.gateway.close();
    port.stop();
    await server.stop(0);
    await parts.transport[Symbol.asyncDispose]();
    for (const node of parts.nodes) await node.disconnect();
  });

  function call(
    path: string,
    request: Uint8Array,
    metadata: Record<string, string> = {},
    timeoutMs = 5000,
    from = client,
  ): Promise<Uint8Array> {
    const sent = new Metadata();
    for (const [key, value] of Object.entries(metadata)) sent.set(key, value);
    return new Promise((resolve, reject) => {
      from.makeUnaryRequest(
        path,
        (bytes: Uint8Array) => Buffer.from(bytes),
        (bytes: Buffer) => new Uint8Array(bytes),
        request,
        sent,
        { deadline: Date.now() + timeoutMs },
        (error, response) => (error === null ? resolve(response!) : reject(error)),
      );
    });
  }

  async function errorOf(
    path: string,
    request: Uint8Array,
    metadata?: Record<string, string>,
  ): Promise<{ code: number; details: string }> {
    const error = await call(path, request, metadata).then(
      () => undefined,
      (reason: ServiceError) => reason,
    );
    return { code: error?.code ?? 0, details: error?.details ?? "" };
  }

  const put = PutRequest.encode({ key: utf8("k"), value: utf8("v") }).finish();

  it("passes a put's bytes to the leader and the response's bytes back, neither changed", async () => {
    expect(await call("/etcdserverpb.KV/Put", put)).toEqual(new Uint8Array(responseAt(2)));
    const [leader] = parts.nodes;
    expect(leader.proposals).toMatchObject([{ expectedTerm: 5, commands: [{ kind: "put" }] }]);
    expect(Buffer.from(leader.proposals[0]!.commands[0]!.bytes)).toEqual(Buffer.from(put));
  });

  it("passes on the parts of a large response as they come from the member", async () => {
    const [leader] = parts.nodes;
    leader.propose = () => largeDeletion(leader, 12);
    const request = DeleteRangeRequest.encode({ key: utf8("a"), rangeEnd: utf8("b"), prevKv: true }).finish();
    const large = new Client(`127.0.0.1:${port.port}`, credentials.createInsecure(), {
      "grpc.max_receive_message_length": -1,
    });
    const response = await call("/etcdserverpb.KV/DeleteRange", request, {}, 20_000, large);
    large.close();
    const { header, deleted, prevKvs } = DeleteRangeResponse.decode(response);
    expect([Number(header?.revision), Number(deleted)]).toEqual([9, 12]);
    expect(prevKvs.map(({ value }) => [value?.length, value?.[0], value?.at(-1)])).toEqual(
      prevKvs.map((_, at) => [1024 * 1024, at, at]),
    );
  });

  it("reports an unknown outcome if the large response to a write is lost", async () => {
    const [leader] = parts.nodes;
    leader.propose = () => {
      const response = largeDeletion(leader, 1);
      leader.largeResponses.clear();
      return response;
    };
    const request = DeleteRangeRequest.encode({ key: utf8("a"), prevKv: true }).finish();
    expect(await errorOf("/etcdserverpb.KV/DeleteRange", request)).toEqual({
      code: 14,
      details: "etcdserver: request timed out, possibly due to connection lost",
    });
  });

  it("sends read-only transactions as reads, and serializable reads without a quorum", async () => {
    const range = { key: utf8("k") };
    const serializable = { ...range, serializable: true };
    const txn = (request: etcdserverpb.RangeRequest.$Properties): Uint8Array =>
      TxnRequest.encode({ success: [{ requestRange: request }] }).finish();
    await call("/etcdserverpb.KV/Range", RangeRequest.encode(range).finish());
    await call("/etcdserverpb.KV/Txn", txn(range));
    await call("/etcdserverpb.KV/Txn", txn(serializable));
    await call("/etcdserverpb.KV/Range", RangeRequest.encode(serializable).finish());
    const reads = parts.nodes.flatMap((node) =>
      node.reads.map((read) => [read.reads[0]!.kind, read.serializable]),
    );
    expect(reads.sort()).toEqual([
      ["slice", false],
      ["slice", true],
      ["txn", false],
      ["txn", true],
    ]);
    expect(parts.nodes[0].proposals).toHaveLength(0);
    const writing = { success: [{ requestRange: range }, { requestDeleteRange: { key: utf8("x") } }] };
    await call("/etcdserverpb.KV/Txn", TxnRequest.encode(writing).finish());
    expect(parts.nodes[0].proposals).toHaveLength(1);
  });

  it.each([
    ["Range", RangeRequest.encode({}).finish(), "etcdserver: key is not provided"],
    [
      "Range",
      RangeRequest.encode({
        key: utf8("k"),
        sortOrder: 9 as number as etcdserverpb.RangeRequest.SortOrder,
      }).finish(),
      "etcdserver: invalid sort option",
    ],
    [
      "Put",
      PutRequest.encode({ key: utf8("k"), value: utf8("v"), ignoreValue: true }).finish(),
      "etcdserver: value is provided",
    ],
    ["DeleteRange", new Uint8Array(0), "etcdserver: key is not provided"],
    ["Txn", TxnRequest.encode({ success: [{}] }).finish(), "etcdserver: key not found"],
    [
      "Put",
      PutRequest.encode({ key: utf8("k"), value: new Uint8Array(1.5 * 1024 * 1024) }).finish(),
      "etcdserver: request is too large",
    ],
  ])("refuses a wrong %s before anything is sent: %#", async (method, request, text) => {
    expect(await errorOf(`/etcdserverpb.KV/${method}`, request)).toEqual({ code: 3, details: text });
    expect(failures).toEqual([`etcdserverpb.KV/${method}`]);
    expect(parts.nodes.every((node) => node.proposals.length + node.reads.length === 0)).toBe(true);
  });

  it("answers malformed messages as grpc-go does, and still serves others", async () => {
    const error = await errorOf("/etcdserverpb.KV/Put", new Uint8Array([0x0a, 0xff]));
    expect(error.code).toBe(13);
    expect(error.details).toMatch(/^grpc: error unmarshalling request: Cannot decode PutRequest/);
    await call("/etcdserverpb.KV/Put", put);
  });

  it("refuses messages above 2 MiB with grpc-go's text", async () => {
    const error = await errorOf("/etcdserverpb.KV/Put", new Uint8Array(2 * 1024 * 1024 + 1));
    expect(error).toEqual({
      code: 8,
      details: "grpc: received message larger than max (2097153 vs. 2097152)",
    });
  });

  it("refuses much larger messages without reading them", async () => {
    const error = await errorOf("/etcdserverpb.KV/Put", new Uint8Array(8 * 1024 * 1024 + 1));
    expect(error.code).toBe(8);
  });

  it("answers with the errors of the node", async () => {
    parts.nodes[0].propose = () => ({
      kind: "results",
      results: [{ ok: false, failure: { code: "compacted", detail: "" } }],
    });
    const compact = etcdserverpb.CompactionRequest.encode({ revision: 3 }).finish();
    expect(await errorOf("/etcdserverpb.KV/Compact", compact)).toEqual({
      code: 11,
      details: "etcdserver: mvcc: required revision has been compacted",
    });
  });

  it("fails at once without a leader, if the caller requires one", async () => {
    parts.nodes[0].follows(undefined, 6);
    await parts.transport.flush();
    await new Promise((resolve) => setImmediate(resolve));
    expect(await errorOf("/etcdserverpb.KV/Put", put, { hasleader: "true" })).toEqual({
      code: 14,
      details: "etcdserver: no leader",
    });
  });

  it("drops the response to a put that its caller cancelled, and still serves others", async () => {
    parts.nodes[0].propose = () => undefined;
    const error = await call("/etcdserverpb.KV/Put", put, {}, 50).catch((reason: ServiceError) => reason);
    expect(error).toMatchObject({ code: 4 });
    parts.nodes[0].propose = () => refuse("overloaded", 5, undefined);
    expect(await errorOf("/etcdserverpb.KV/Put", put)).toEqual({
      code: 8,
      details: "etcdserver: too many requests",
    });
  });

  it("closes its side of a connection when the client closes the other", async () => {
    const socket = connect({ port: port.port, host: "127.0.0.1" });
    const emptySettings = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]);
    socket.write(Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), emptySettings]));
    await once(socket, "data");
    socket.resume().end();
    await once(socket, "close");
  });

  it("shows the status of the home member only, even if that is down", async () => {
    const status = await call("/etcdserverpb.Maintenance/Status", new Uint8Array(0));
    expect(messageToJson("etcdserverpb.StatusResponse", status)).toMatchObject({
      header: { cluster_id: "193", member_id: "1", raft_term: "5", revision: "7" },
      version: expect.stringMatching(/^3\.6\.\d+$/) as string,
      storageVersion: "3.6.0+quorate.1",
      dbSize: "1024",
      leader: "1",
      raftIndex: "11",
      raftAppliedIndex: "10",
    });
    parts.nodes[0].respondsToStatus = false;
    expect((await errorOf("/etcdserverpb.Maintenance/Status", new Uint8Array(0))).code).toBe(14);
  });

  it("passes on the fields of Status that a member fills itself", async () => {
    parts.nodes[0].statusResponse = { errors: ["quorate: the clock is wrong"] };
    const status = await call("/etcdserverpb.Maintenance/Status", new Uint8Array(0));
    expect(messageToJson("etcdserverpb.StatusResponse", status)).toMatchObject({
      errors: ["quorate: the clock is wrong"],
    });
  });

  it("lists the members, confirmed by a quorum if the request is linearizable", async () => {
    const listed = MemberListResponse.decode(
      await call("/etcdserverpb.Cluster/MemberList", new Uint8Array(0)),
    );
    expect(listed.members.map(({ name }) => name)).toEqual(["member-1", "member-2", "member-3"]);
    expect(Number(listed.header!.revision ?? 0)).toBe(0);
    expect(parts.nodes[0].reads).toHaveLength(0);
    const linearizable = MemberListRequest.encode({ linearizable: true }).finish();
    await call("/etcdserverpb.Cluster/MemberList", linearizable);
    expect(parts.nodes[0].reads).toMatchObject([{ reads: [], serializable: false }]);
    parts.nodes[0].read = () => refuse("not-confirmed", 5, undefined);
    await call("/etcdserverpb.Cluster/MemberList", linearizable);
    expect(parts.nodes[1].reads.length + parts.nodes[2].reads.length).toBe(1);
  });

  it("lists the members as the leader knows them if the home member does not answer", async () => {
    const { gateway, nodes } = parts;
    nodes[0].respondsToStatus = false;
    for (const [at, term] of [
      [2, 6],
      [1, 7],
    ] as const) {
      const known = new Promise<void>((resolve) => void gateway.tracker.onChange(resolve));
      nodes[at].leads(term);
      await known;
      const response = await call("/etcdserverpb.Cluster/MemberList", new Uint8Array(0));
      expect(BigInt(String(MemberListResponse.decode(response).header!.memberId))).toBe(BigInt(at + 1));
    }
  });

  it("answers health checks for the empty service name only", async () => {
    const response = await call("/grpc.health.v1.Health/Check", new Uint8Array(0));
    expect(HealthCheckResponse.decode(response).status).toBe(HealthCheckResponse.ServingStatus.SERVING);
    const other = HealthCheckRequest.encode({ service: "etcdserverpb.KV" }).finish();
    expect((await errorOf("/grpc.health.v1.Health/Check", other)).code).toBe(5);
  });

  it.each([
    ["/etcdserverpb.KV/Nothing", "unknown method Nothing for service etcdserverpb.KV"],
    ["/no.Such/Method", "unknown service no.Such"],
  ])("answers an unknown method with grpc-go's text: %s", async (path, details) => {
    expect(await errorOf(path, new Uint8Array(0))).toEqual({ code: 12, details });
  });

  it("closes the connection of a client that pings too often, with the reason too_many_pings", async () => {
    const session = connectHttp2(`http://127.0.0.1:${port.port}`);
    await once(session, "connect");
    const goodbye = new Promise<string>((resolve) => {
      session.on("goaway", (code: number, _last: number, data?: Buffer) =>
        resolve(`${code} ${String(data)}`),
      );
    });
    session.on("error", () => undefined);
    const ended = new Promise((resolve) => void session.on("close", resolve));
    for (let at = 0; at < 5 && !session.destroyed; at += 1) session.ping(() => undefined);
    expect(await goodbye).toBe("11 too_many_pings");
    await ended;
  });

  it.each([
    ["GET", "application/grpc", 405],
    ["POST", "application/json", 415],
  ])("refuses %s with the content type %s by an HTTP status", async (method, type, status) => {
    const session = connectHttp2(`http://127.0.0.1:${port.port}`);
    const stream = session.request({
      ":method": method,
      ":path": "/etcdserverpb.KV/Put",
      "content-type": type,
    });
    const [headers] = (await once(stream, "response")) as [Record<string, unknown>];
    expect(headers[":status"]).toBe(status);
    session.destroy();
  });

  it.each([
    ["/etcdserverpb.KV/Range", "text/plain"],
    ["/etcdserverpb.KV/Range", "application/grpc"],
    ["/etcdserverpb.Watch/Watch", "application/grpc"],
    ["/no.Such/Method", "application/grpc"],
  ])("survives calls of %s as %s that are reset at once", async (path, type) => {
    const codes = [constants.NGHTTP2_NO_ERROR, constants.NGHTTP2_CANCEL];
    const calls = codes.flatMap((code, at) => resetCall(2 * at + 1, path, type, code));
    const socket = connect(port.port, "127.0.0.1");
    socket.end(concatBytes([...HTTP2_PREFACE, ...calls]));
    await once(socket.resume(), "close");
    await call("/etcdserverpb.KV/Range", RangeRequest.encode({ key: utf8("k") }).finish());
  });

  it("answers DEADLINE_EXCEEDED without waiting for the member", async () => {
    parts.nodes[0].propose = () => undefined;
    const session = connectHttp2(`http://127.0.0.1:${port.port}`);
    const stream = session.request({
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Put",
      "content-type": "application/grpc+proto",
      "grpc-timeout": "20m",
    });
    stream.end(frameMessage(put));
    const [headers] = (await once(stream, "response")) as [Record<string, unknown>];
    expect(headers).toMatchObject({ "grpc-status": "4", "grpc-message": "context deadline exceeded" });
    session.destroy();
  });

  it.each([
    ["a compressed message without grpc-encoding", {}, 1, "13"],
    ["an unknown grpc-encoding", { "grpc-encoding": "snappy" }, 0, "12"],
  ])("answers %s with grpc-go's status", async (_what, headers, flag, status) => {
    const session = connectHttp2(`http://127.0.0.1:${port.port}`);
    const stream = session.request({
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Put",
      "content-type": "application/grpc",
      ...headers,
    });
    const message = frameMessage(put);
    message[0] = flag;
    stream.end(message);
    const [response] = (await once(stream, "response")) as [Record<string, unknown>];
    expect(response["grpc-status"]).toBe(status);
    session.destroy();
  });

  it("streams a range in chunks, or fails with the reason", async () => {
    const streamed = (request: Uint8Array): Promise<{ chunks: number; error: ServiceError | undefined }> =>
      new Promise((resolve) => {
        const stream: ClientReadableStream<Uint8Array> = client.makeServerStreamRequest(
          "/etcdserverpb.KV/RangeStream",
          (bytes: Uint8Array) => Buffer.from(bytes),
          (bytes: Buffer) => new Uint8Array(bytes),
          request,
        );
        let chunks = 0;
        stream.on("data", () => (chunks += 1));
        stream.on("end", () => resolve({ chunks, error: undefined }));
        stream.on("error", (error) => resolve({ chunks, error: error as ServiceError }));
      });
    const key = utf8("k");
    expect(await streamed(RangeRequest.encode({ key }).finish())).toEqual({ chunks: 1, error: undefined });
    const refused = await streamed(RangeRequest.encode({ key, minModRevision: 2 }).finish());
    expect(refused).toMatchObject({
      chunks: 0,
      error: { code: 12, details: "RangeStream does not support revision filters" },
    });
  });

  it("tells the watchers of its health when it stops, and ends their streams", async () => {
    const stream: ClientReadableStream<Uint8Array> = client.makeServerStreamRequest(
      "/grpc.health.v1.Health/Watch",
      (bytes: Uint8Array) => Buffer.from(bytes),
      (bytes: Buffer) => new Uint8Array(bytes),
      new Uint8Array(0),
    );
    const seen: number[] = [];
    const ended = new Promise<void>((resolve) => void stream.on("end", resolve));
    await new Promise<void>((resolve) => {
      stream.on("data", (bytes: Uint8Array) => {
        seen.push(HealthCheckResponse.decode(bytes).status);
        resolve();
      });
    });
    parts.gateway.health.stop();
    await ended;
    const { SERVING, NOT_SERVING } = HealthCheckResponse.ServingStatus;
    expect(seen).toEqual([SERVING, NOT_SERVING]);
  });
});
