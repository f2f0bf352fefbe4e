import { etcdserverpb } from "@quorate/protocol";
import { definiteFailure } from "../../call/request-failure";
import { FakeStreams } from "../../../testing/fake-stream";
import { postText } from "../../../testing/http-client";
import { TestHttpApi } from "../../../testing/test-http-api";

describe("a stream over HTTP/JSON", () => {
  let api: TestHttpApi;
  let streams: FakeStreams;

  beforeEach(async () => {
    streams = new FakeStreams();
    api = await TestHttpApi.start({ "etcdserverpb.Watch/Watch": streams.method });
  });

  afterEach(async () => {
    await api[Symbol.asyncDispose]();
  });

  const put = JSON.stringify({ key: "aw==" });
  const created = etcdserverpb.WatchResponse.encode({ watchId: 1, created: true }).finish();
  const open = "POST /v3/watch HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n";
  const chunkOf = (text: string): string => `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`;
  const create = (key: string): string =>
    JSON.stringify({ create_request: { key: Buffer.from(key).toString("base64") } });

  it("takes JSON objects, answers with lines, and ends after the last one", async () => {
    const socket = api.connection();
    socket.send(
      `${open}Authorization: Bearer secret\r\n\r\n${chunkOf(`${create("a")}${create("b").slice(0, 9)}`)}`,
    );
    const fake = await streams.next();
    expect(fake.context.token).toBe("secret");
    expect(fake.sink.send(created)).toBe(true);
    await socket.read(/{"result":{"watch_id":"1","created":true}}\n/);
    socket.send(chunkOf(create("b").slice(9)) + "0\r\n\r\n");
    await fake.waitForEvents(3);
    expect(fake.events).toEqual(["a", "b", "end"]);
    fake.sink.send(created);
    fake.sink.end();
    fake.sink.send(created);
    expect(await socket.read(/\r\n0\r\n\r\n/)).toMatch(
      /^\r\n[0-9a-f]+\r\n{"result":{"watch_id":"1","created":true}}\n/,
    );
    socket.send(postText("/v3/kv/put", put)); // the connection goes on
    await socket.read(/"revision":"2"}}/);
    expect(fake.events).toHaveLength(3);
  });

  it("takes a body with one object, as Patroni sends it, and cancels the method when the caller disconnects", async () => {
    const socket = api.connection();
    socket.send(postText("/v3/watch", create("k"), "Authorization: bare\r\n"));
    const fake = await streams.next();
    expect(fake.context.token).toBe("bare");
    await fake.waitForEvents(2);
    fake.sink.send(created);
    await socket.read(/"created":true}}\n/);
    socket.socket.destroy();
    await fake.waitForEvents(3);
    expect(fake.events).toEqual(["k", "end", "cancel"]);
    fake.sink.send(created);
    fake.sink.end();
  });

  it("answers a failure before the first result with a status, and after it with a line", async () => {
    const failure = {
      grpc_code: 11,
      http_code: 400,
      http_status: "Bad Request",
      message: "etcdserver: mvcc: required revision has been compacted",
      code: 11,
      details: [],
    };
    const early = api.post("/v3/watch", create("k"));
    (await streams.next()).sink.end(definiteFailure("compacted"));
    expect(await early).toMatchObject({ status: 400, json: { error: failure } });
    const late = fetch(`${api.url}/v3/watch`, { method: "POST", body: create("k") });
    const fake = await streams.next();
    fake.sink.send(created);
    fake.sink.end(definiteFailure("compacted"));
    const lines = (await (await late).text())
      .split("\n")
      .map((line) => (line === "" ? "" : (JSON.parse(line) as unknown)));
    expect(lines).toEqual([{ result: { watch_id: "1", created: true } }, { error: failure }, ""]);
  });

  it.each([
    ['{"create_request":', 400, "unexpected end of JSON"],
    ['[{"create_request":{}}]', 400, 'expected an object, given "["'],
    ['{"create_request":{"key":5}}', 400, "create_request.key: expected bytes in base64, given 5"],
    ["{]}", 400, "JSON"],
  ])("ends a stream that sends %s", async (body, status, text) => {
    const response = await api.post("/v3/watch", body);
    expect(response).toMatchObject({
      status,
      json: { error: { code: 3, message: expect.stringContaining(text) } },
    });
    expect((await streams.next()).events.at(-1)).toBe("cancel");
  });

  it("refuses unknown fields if the caller asks for it", async () => {
    const body = '{"create_request":{"key":"aw==","rangeend":"bA=="}}';
    const strict = await api.post("/v3/watch", body, { prefer: "handling=strict" });
    const text = "create_request.rangeend: unknown field; did you mean range_end?";
    expect(strict).toMatchObject({
      status: 400,
      json: { error: { message: expect.stringContaining(text) } },
    });
  });

  it("tells the method when the caller reads too slowly, and when it can send again", async () => {
    const socket = api.connection();
    socket.send(postText("/v3/watch", create("k")));
    const fake = await streams.next();
    await fake.waitForEvents(2);
    socket.socket.pause();
    const large = etcdserverpb.WatchResponse.encode({ cancelReason: "x".repeat(1024 * 1024) }).finish();
    let sent = 0;
    while (fake.sink.send(large) || sent < 8) {
      sent += 1;
      await new Promise((resolve) => setImmediate(resolve));
    }
    socket.socket.resume();
    await fake.waitForEvents(3);
    expect(fake.events).toContain("drained");
  });

  it("does not read requests between pause and resume", async () => {
    const connection = api.connection();
    connection.send(`${open}\r\n${chunkOf(create("a"))}`);
    const fake = await streams.next();
    await fake.waitForEvents(1);
    fake.sink.pause();
    connection.send(`${chunkOf(create("b"))}0\r\n\r\n`);
    await api.get("/version"); // answered after the above has arrived
    expect(fake.events).toEqual(["a"]);
    fake.sink.resume();
    await fake.waitForEvents(3);
    expect(fake.events).toEqual(["a", "b", "end"]);
  });

  it("keeps the other requests of the same chunk, and the end, until the method resumes", async () => {
    streams.pausesAfterEach = true;
    api.connection().send(postText("/v3/watch", ["a", "b", "c"].map(create).join("")));
    const fake = await streams.next();
    await api.get("/version"); // answered after the above has arrived
    for (const expected of [["a"], ["a", "b"], ["a", "b", "c"]]) {
      expect(fake.events).toEqual(expected);
      fake.sink.resume();
    }
    await fake.waitForEvents(4);
    expect(fake.events).toEqual(["a", "b", "c", "end"]);
  });
});
