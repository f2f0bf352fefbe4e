import { toTlsOptions } from "@quorate/options";
import { once } from "node:events";
import { setImmediate as turn } from "node:timers/promises";
import { testCertificate, testKey } from "@quorate/testing";
import { utf8 } from "@quorate/base";
import { frameMessage } from "@quorate/grpc";
import { etcdserverpb } from "@quorate/protocol";
import { FakeStreams } from "../../../testing/fake-stream";
import { TestHttpApi } from "../../../testing/test-http-api";
import { VersionedClient, type HttpVersion } from "../../../testing/versioned-client";

const TLS = toTlsOptions({
  certFile: testCertificate("server"),
  keyFile: testKey("server"),
  clientCertAuth: false,
  tlsMinVersion: "TLS1.2",
  tlsMaxVersion: "TLS1.3",
});
const WITHIN_MS = 20_000;
const put = JSON.stringify({ key: "aw==" });
const created = etcdserverpb.WatchResponse.encode({ watchId: 1, created: true }).finish();
const createRequest = (key: string): string =>
  JSON.stringify({ create_request: { key: Buffer.from(key).toString("base64") } });

/** A loop without an end would go on after a failed test, and hold up the whole run. */
async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + WITHIN_MS;
  while (!(await holds())) {
    if (performance.now() > deadline) throw new Error(`Not within ${WITHIN_MS} ms: ${holds.toString()}`);
    await turn();
  }
}

// Every kind of request must work with every kind of connection: the request decides who answers it, not the
// connection.
describe.each([
  ["HTTP/1.1", "http"],
  ["HTTP/2", "http"],
  ["HTTP/1.1", "https"],
  ["HTTP/2", "https"],
] as const)("a client port, asked over %s and %s,", (version: HttpVersion, scheme) => {
  let api: TestHttpApi;
  let streams: FakeStreams;
  let client: VersionedClient;

  beforeAll(async () => {
    streams = new FakeStreams();
    const tls = scheme === "https" ? TLS : undefined;
    api = await TestHttpApi.start({ "etcdserverpb.Watch/Watch": streams.method }, undefined, { tls });
    client = new VersionedClient(version, `${scheme}://localhost:${api.port}`);
  });

  afterAll(async () => {
    client[Symbol.dispose]();
    await api[Symbol.asyncDispose]();
  });

  it.each([
    ["GET", "/health", 200, '{"health":"true","reason":""}'],
    ["GET", "/readyz?exclude=a&verbose", 200, /^\[\+\]data_corruption ok\n[^]*\nok\n$/],
    ["GET", "/metrics", 200, /^etcd_server_has_leader 1$/m],
    ["HEAD", "/version", 200, ""],
    ["OPTIONS", "/v3/kv/range", 200, ""],
    ["GET", "/nothing", 404, "404 page not found\n"],
    ["GET", "/v3/kv/range", 405, /"message":"Method Not Allowed"/],
    ["POST", "/version", 405, "Method Not Allowed\n"],
  ])("answers %s %s with %d", async (method, path, status, text) => {
    const response = await client.send(method, path);
    expect(response).toMatchObject({ status, text: expect.stringMatching(text) as unknown });
    expect(new Date(String(response.headers["date"])).getTime()).toBeGreaterThan(0);
  });

  it("answers JSON, large and small, right and wrong", async () => {
    expect(await client.send("POST", "/v3/kv/put", put)).toMatchObject({
      status: 200,
      text: expect.stringContaining('"revision":"2"') as unknown,
    });
    expect((await client.send("POST", "/v3beta/kv/put", put, { expect: "100-continue" })).status).toBe(200);
    const large = JSON.stringify({ key: "aw==", value: "A".repeat(2_000_000) });
    expect((await client.send("POST", "/v3/kv/put", large)).status).toBe(200);
    expect(
      (await client.send("POST", "/v3/kv/put", `${large.slice(0, -2)}${"A".repeat(3_000_000)}"}`)).status,
    ).toBe(429);
    expect((await client.send("POST", "/v3/kv/put", "{")).status).toBe(400);
    expect((await client.send("POST", "/v3/nothing", "{}")).status).toBe(404);
    expect((await client.send("GET", "/version", "", { token: "a".repeat(50_000) })).status).toBe(200);
  });

  it("serves a stream in both directions, until the client breaks it off", async () => {
    const request = client.start("POST", "/v3/watch");
    request.body.write(createRequest("a"));
    const fake = await streams.next();
    await fake.waitForEvents(1);
    fake.sink.send(created);
    const { status, body } = await request.response();
    expect(status).toBe(200);
    const [line] = (await once(body, "data")) as [Buffer];
    expect(line.toString()).toBe('{"result":{"watch_id":"1","created":true}}\n');
    request.body.write(createRequest("b"));
    await fake.waitForEvents(2);
    request.cancel();
    await until(() => fake.events.at(-1) === "cancel");
    expect(fake.events.slice(0, 2)).toEqual(["a", "b"]);
  });

  it("ends a stream that its method ends", async () => {
    const request = client.start("POST", "/v3/watch");
    request.body.end(createRequest("a"));
    const fake = await streams.next();
    await fake.waitForEvents(2);
    fake.sink.send(created);
    fake.sink.end();
    const { body } = await request.response();
    const lines: string[] = [];
    for await (const chunk of body) lines.push(String(chunk));
    expect(lines.join("")).toBe('{"result":{"watch_id":"1","created":true}}\n');
  });

  it("counts a request that the client breaks off as canceled", async () => {
    await api.losesLeader(6);
    const request = client.start("POST", "/v3/kv/put");
    request.body.end(put);
    await until(() => api.parts.gateway.proposer.pending > 0);
    request.cancel();
    const canceled = /^grpc_server_handled_total\{.*"Put",grpc_code="Canceled"\} 1$/m;
    await until(async () => canceled.test((await client.send("GET", "/metrics")).text));
    await api.leads(7);
  });

  it("passes gRPC calls to gRPC", async () => {
    const path = "/etcdserverpb.KV/Put";
    const body = frameMessage(etcdserverpb.PutRequest.encode({ key: utf8("k") }).finish());
    const response = await client.send("POST", path, body, { "content-type": "application/grpc+proto" });
    expect([response.status, response.headers["content-type"]]).toEqual(
      version === "HTTP/2" ? [200, "application/grpc"] : [404, "text/plain; charset=utf-8"],
    );
  });
});
