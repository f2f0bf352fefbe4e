import { etcdserverpb } from "@quorate/protocol";
import { FakeStreams } from "../../../testing/fake-stream";
import { postText } from "../../../testing/http-client";
import { INCOMPLETE_BYTES_MAX, SHORT_LIMITS, TestHttpApi } from "../../../testing/test-http-api";

const put = JSON.stringify({ key: "aw==", value: "dg==", nonsense: { is: ["ignored"] } });
const error = (code: number, message: unknown) => ({ error: message, code, message, details: [] });

async function postPut(api: TestHttpApi): Promise<void> {
  expect((await api.post("/v3/kv/put", put)).status).toBe(200);
}

describe("Http1Server", () => {
  let api: TestHttpApi;
  let streams: FakeStreams;

  beforeEach(async () => {
    streams = new FakeStreams();
    api = await TestHttpApi.start({ "etcdserverpb.Watch/Watch": streams.method });
  });

  afterEach(async () => {
    await api[Symbol.asyncDispose]();
  });

  it("answers GET on a method's path with 405 and grpc-gateway's body", async () => {
    const { status, text, headers } = await api.get("/v3/kv/range");
    expect([status, JSON.parse(text), headers.get("allow")]).toEqual([
      405,
      error(12, "Method Not Allowed"),
      "POST",
    ]);
  });

  it("closes the connection of a client that sends an endless body", async () => {
    const socket = api.connection();
    socket.send("POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 100000000\r\n\r\n");
    const chunk = "A".repeat(1024 * 1024);
    while (!socket.socket.destroyed && socket.socket.writable) {
      await new Promise<void>((resolve) => void socket.socket.write(chunk, () => resolve()));
    }
    expect(await socket.end()).toBe("");
  });

  it("answers pipelined requests in their order", async () => {
    api.parts.nodes[0].read = api.parts.nodes[1].read = api.parts.nodes[2].read = () => undefined;
    const socket = api.connection();
    const slow = postText("/v3/kv/range", '{"key":"aw=="}', "Grpc-Timeout: 50m\r\n");
    socket.send(slow + postText("/v3/kv/put", put) + "GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    await socket.read(/HTTP\/1.1 503[^]*request timed out[^]*?\]}/);
    await socket.read(/^HTTP\/1.1 200 OK[^]*"revision":"2"}}/);
    await socket.read(/^HTTP\/1.1 200 OK[^]*"etcdserver":"3\.\d+\.\d+"/);
  });

  it("reads a request that comes byte by byte", async () => {
    const socket = api.connection();
    for (const byte of postText("/v3/kv/put", put)) {
      await new Promise<void>((resolve) => void socket.socket.write(byte, () => resolve()));
    }
    await socket.read(/^HTTP\/1.1 200 OK[^]*"revision":"2"}}/);
  });

  it("answers 408 when headers or a body do not arrive in time", async () => {
    await using hurried = await TestHttpApi.start({}, SHORT_LIMITS);
    const [headers, body, stream] = [hurried.connection(), hurried.connection(), hurried.connection()];
    headers.send("POST /v3/kv/put HTTP/1.1\r\nHost: x\r\n");
    body.send("POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n{");
    stream.send("POST /v3/lease/keepalive HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n{");
    expect(await headers.end()).toMatch(/^HTTP\/1.1 408/);
    expect(await body.end()).toMatch(/^HTTP\/1.1 408[^]*did not arrive in time/);
    await stream.read(/^HTTP\/1.1 504[^]*did not arrive in time/);
    expect(hurried.limitsReached.sort()).toEqual(["body-time", "body-time", "header-time"]);
  });

  it("answers 431 to headers above 64 KiB", async () => {
    const socket = api.connection();
    socket.send(`GET /version HTTP/1.1\r\nHost: x\r\nX: ${"x".repeat(64 * 1024)}\r\n\r\n`);
    expect(await socket.end()).toMatch(/^HTTP\/1.1 431/);
    expect(api.limitsReached).toEqual(["header-bytes"]);
  });

  it("refuses the oldest body that is incomplete when all of them are too large", async () => {
    const half = `POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 4000000\r\n\r\n${" ".repeat(0.4 * INCOMPLETE_BYTES_MAX)}`;
    const [oldest, next, last] = [api.connection(), api.connection(), api.connection()];
    oldest.send(half);
    await api.hasRead(Math.floor(0.4 * INCOMPLETE_BYTES_MAX));
    next.send(half);
    last.send(half);
    await oldest.read(/^HTTP\/1.1 429[^]*too many requests/);
    await postPut(api);
    expect(api.limitsReached).toEqual(["incomplete-requests"]);
  });

  it.each([
    ["a page", "GET /version HTTP/1.1\r\nHost: x\r\n\r\n", /^HTTP\/1.1 200 OK[^]*"etcdserver"/],
    ["a call", postText("/v3/kv/put", put), /^HTTP\/1.1 200 OK[^]*"revision":"2"}}$/],
    [
      "a stream",
      postText("/v3/lease/keepalive", '{"ID":"7"}'),
      /^HTTP\/1.1 200 OK[^]*{"result":.*\n\r\n0\r\n\r\n$/,
    ],
    [
      "pipelined calls",
      postText("/v3/kv/put", put).repeat(3),
      /^(HTTP\/1.1 200 OK[^]*?"revision":"\d"}}){3}$/,
    ],
    ["a whole URL", "GET http://a/version HTTP/1.1\r\nHost: x\r\n\r\n", /^HTTP\/1.1 200 OK/],
    ["an old client", "GET /version HTTP/1.0\r\n\r\n", /^HTTP\/1.1 200 OK[^]*Connection: close/],
  ])("answers %s although the client has closed its side", async (_name, text, response) => {
    const connection = api.connection();
    connection.socket.end(text);
    expect(await connection.end()).toMatch(response);
  });

  it("takes a client that closes its side of a watch for gone", async () => {
    const connection = api.connection();
    connection.socket.end(postText("/v3/watch", '{"create_request":{}}'));
    const fake = await streams.next();
    await fake.waitForEvents(3);
    expect(fake.events.at(-1)).toBe("cancel");
    expect(await connection.end()).toBe("");
  });

  it("closes its side of a connection when the client closes the other", async () => {
    const connection = api.connection();
    connection.send("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    await connection.read(/storage":"[\d.]+"}/);
    connection.socket.end();
    expect(await connection.end()).toBe("");
  });

  it("answers malformed HTTP with 400, and still serves others", async () => {
    const socket = api.connection();
    socket.send("\0\0\0 nonsense\r\n\r\n");
    expect(await socket.end()).toMatch(/^HTTP\/1.1 400/);
    expect((await api.post("/v3/kv/put", put)).status).toBe(200);
  });

  it("ends streams with an error when it stops, waits for running calls, and closes connections", async () => {
    const created = etcdserverpb.WatchResponse.encode({ created: true }).finish();
    const [idle, busy, streaming] = [api.connection(), api.connection(), api.connection()];
    idle.send("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
    await idle.read(/storage":"[\d.]+"}/);
    let respondToPut: (() => void) | undefined;
    api.parts.nodes[0].propose = () => {
      respondToPut?.();
      return undefined;
    };
    const proposed = new Promise<void>((resolve) => (respondToPut = resolve));
    busy.send(postText("/v3/kv/put", put, "Grpc-Timeout: 100m\r\n"));
    streaming.send(postText("/v3/watch", '{"create_request":{}}'));
    const fake = await streams.next();
    fake.sink.send(created);
    await Promise.all([proposed, streaming.read(/created/)]);
    const stopped = api.stop(5000);
    expect(await idle.end()).toBe("");
    expect(await streaming.end()).toMatch(
      /"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: server stopped"/,
    );
    expect(fake.events.at(-1)).toBe("cancel");
    expect(await busy.end()).toMatch(/^HTTP\/1.1 503[^]*request timed out/);
    await stopped;
  });
});
