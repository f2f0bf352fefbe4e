import { Client, credentials } from "@grpc/grpc-js";
import { utf8, VirtualTime } from "@quorate/base";
import { LargeRequests } from "@quorate/memory";
import { etcdserverpb } from "@quorate/protocol";
import { postText } from "../../../testing/http-client";
import { largeDeletion, responseAt } from "../../../testing/scripted-node";
import { LONG_LIMITS, TestHttpApi } from "../../../testing/test-http-api";

const put = JSON.stringify({ key: "aw==", value: "dg==", nonsense: { is: ["ignored"] } });
const error = (code: number, message: unknown) => ({ error: message, code, message, details: [] });

describe("a unary method over HTTP/JSON", () => {
  let api: TestHttpApi;

  beforeEach(async () => {
    api = await TestHttpApi.start();
  });

  afterEach(async () => {
    await api[Symbol.asyncDispose]();
  });

  it("reads and writes etcd's JSON with any content type", async () => {
    for (const type of ["application/json", "application/x-www-form-urlencoded", "text/yaml"]) {
      const response = await api.post("/v3/kv/put", put, { "content-type": type });
      expect(response).toMatchObject({ status: 200, json: { header: { revision: "2" } } });
      expect(response.headers.get("content-type")).toBe("application/json");
    }
    const { bytes } = api.parts.nodes[0].proposals[0]!.commands[0]!;
    expect(etcdserverpb.PutRequest.decode(bytes)).toMatchObject({
      key: Buffer.from("k"),
      value: Buffer.from("v"),
    });
  });

  it.each(["handling=strict", "respond-async, wait=10; handling = strict", 'Handling="strict"'])(
    "refuses unknown fields if the caller asks for it by Prefer: %s",
    async (prefer) => {
      const { status, json } = await api.post("/v3/kv/put", put, { prefer });
      expect(status).toBe(400);
      expect(json).toMatchObject({ code: 3, message: expect.stringContaining("nonsense: unknown field") });
      expect(api.parts.nodes[0].proposals).toHaveLength(0);
      expect(await api.post("/v3/kv/put", put, { prefer: "handling=lenient" })).toMatchObject({
        status: 200,
      });
    },
  );

  it.each(["switch", "failover"])("doesn't take a mistyped dry run for a real %s", async (method) => {
    const { json } = await api.post(`/v3/cluster/site/${method}`, '{"site":"east","dry-run":true}');
    expect(json).toMatchObject({ code: 3, message: expect.stringContaining("dry-run: unknown field") });
  });

  it("makes the text of a large response piece by piece", async () => {
    const [leader] = api.parts.nodes;
    leader.propose = () => largeDeletion(leader, 12);
    const { status, json } = await api.post(
      "/v3/kv/deleterange",
      '{"key":"YQ==","range_end":"Yg==","prev_kv":true}',
    );
    const { prev_kvs: kvs, ...rest } = json as { prev_kvs: { key: string; value: string }[] };
    expect({ status, ...rest }).toEqual({ status: 200, header: { revision: "9" }, deleted: "12" });
    expect(
      kvs
        .map(({ value }) => Buffer.from(value, "base64"))
        .every((value, at) => value.equals(Buffer.alloc(1024 * 1024, at))),
    ).toBe(true);
  });

  it.each(["/v3beta/cluster/member/list", "/v3/cluster/member/list?pretty=1"])(
    "answers on %s",
    async (path) => {
      const { json } = await api.post(path, "");
      expect(json).toMatchObject({ members: [{ ID: "1" }, { ID: "2" }, { ID: "3" }] });
    },
  );

  it.each([
    ["/v3/kv/range", "{}", 400, error(3, "etcdserver: key is not provided")],
    ["/v3/kv/range", "", 400, error(3, "etcdserver: key is not provided")],
    [
      "/v3/kv/range",
      '{"key":',
      400,
      error(3, expect.stringMatching(/^Cannot read JSON of etcdserverpb.RangeRequest/)),
    ],
    [
      "/v3/kv/range",
      '{"key":"aw==","limit":"x"}',
      400,
      error(3, expect.stringContaining("limit: expected an integer")),
    ],
    ["/v3/kv/increment", "{}", 404, error(5, "Not Found")],
    ["/v3/maintenance/downgrade", "{}", 400, error(3, "etcdserver: wrong downgrade target version format")],
    ["/v3/lock/unlock", '{"key":5}', 400, error(3, expect.stringMatching(/^Cannot read JSON of v3lockpb/))],
    ["/v3/election/resign", "{}", 500, error(2, '"leader" field must be provided')],
  ])("answers a wrong POST of %s with code and text: %#", async (path, body, status, json) => {
    expect(await api.post(path, body)).toMatchObject({ status, json });
  });

  it("answers an error of a member with the HTTP status for its code", async () => {
    api.parts.nodes[0].propose = () => ({
      kind: "results",
      results: [{ ok: false, failure: { code: "compacted", detail: "" } }],
    });
    expect(await api.post("/v3/kv/compaction", '{"revision":"3"}')).toMatchObject({
      status: 400,
      json: error(11, "etcdserver: mvcc: required revision has been compacted"),
    });
    expect(api.failures).toEqual(["etcdserverpb.KV/Compact"]);
  });

  it("marks a write whose outcome is unknown", async () => {
    api.parts.nodes[0].propose = () => undefined;
    const response = await api.post("/v3/kv/put", put, { "grpc-timeout": "50m" });
    expect(response).toMatchObject({ status: 503, json: error(14, "etcdserver: request timed out") });
    expect(response.headers.get("quorate-outcome")).toBe("unknown");
  });

  it("reads the headers that stand for gRPC metadata", async () => {
    await api.losesLeader(6);
    const response = await api.post("/v3/kv/put", put, { "grpc-metadata-hasleader": "true" });
    expect(response).toMatchObject({ status: 503, json: error(14, "etcdserver: no leader") });
    const late = await api.post("/v3/kv/put", put, { "grpc-timeout": "soon" });
    expect(late).toMatchObject({ status: 400, json: error(3, "invalid grpc-timeout: soon") });
  });

  it("refuses a request above gRPC's limit as etcd's gateway does, and a body above the HTTP limit", async () => {
    const putOf = (digits: number): string => JSON.stringify({ key: "aw==", value: "A".repeat(digits) });
    expect(await api.post("/v3/kv/put", putOf(3_500_000))).toMatchObject({
      status: 429,
      json: error(8, "grpc: received message larger than max (2625008 vs. 2097152)"),
    });
    expect(await api.post("/v3/kv/put", putOf(5_000_000))).toMatchObject({
      status: 429,
      json: error(8, "http: request body larger than max (4194304 bytes)"),
    });
    expect(await api.post("/v3/kv/put", put)).toMatchObject({ status: 200 });
  });

  it("does not send a write whose caller disconnected before", async () => {
    await api.losesLeader(6); // nobody to send it to
    const socket = api.connection();
    socket.send(postText("/v3/kv/put", put));
    while (api.parts.gateway.proposer.pending === 0) await new Promise((resolve) => setImmediate(resolve));
    socket.socket.destroy();
    const canceled = /^grpc_server_handled_total\{.*"Put",grpc_code="Canceled"\} 1$/m;
    while (!canceled.test((await api.get("/metrics")).text))
      await new Promise((resolve) => setImmediate(resolve));
    await api.leads(7);
    expect((await api.post("/v3/kv/put", put)).status).toBe(200);
    expect(api.parts.nodes[0].proposals).toHaveLength(1);
  });

  it("shares its port with gRPC", async () => {
    const client = new Client(`127.0.0.1:${api.port}`, credentials.createInsecure());
    const overGrpc = (): Promise<Buffer> =>
      new Promise((resolve, reject) => {
        client.makeUnaryRequest(
          "/etcdserverpb.KV/Put",
          (bytes: Uint8Array) => Buffer.from(bytes),
          (bytes: Buffer) => bytes,
          etcdserverpb.PutRequest.encode({ key: utf8("k") }).finish(),
          (failure, response) => (failure === null ? resolve(response!) : reject(failure)),
        );
      });
    for (let round = 0; round < 20; round += 1) {
      const [binary, { json }] = await Promise.all([overGrpc(), api.post("/v3/kv/put", put)]);
      expect(binary.length).toBe(responseAt(2).length);
      expect(json).toHaveProperty("header.revision");
    }
    client.close();
    expect((await api.get("/metrics")).text).toMatch(
      /^grpc_server_handled_total\{.*"Put",grpc_code="OK"\} 40$/m,
    );
  });
});

describe("a large put over HTTP/JSON", () => {
  const large = JSON.stringify({ key: "aw==", value: "A".repeat(200_000) });

  it("waits for its turn while small ones pass, and is refused if the turn never comes", async () => {
    const time = new VirtualTime();
    const largeRequests = new LargeRequests(300_000, time);
    await using api = await TestHttpApi.start({}, { ...LONG_LIMITS, largeRequests });
    const enter = largeRequests.enqueue.bind(largeRequests);
    const entered = () =>
      new Promise<void>((resolve) => (largeRequests.enqueue = (...given) => resolve(enter(...given))));
    const other = { isIncomplete: false, admit() {}, giveUp() {} };
    enter(other, 200_000, ["other", "other"]);

    const refused = api.post("/v3/kv/put", large);
    await entered();
    expect((await api.post("/v3/kv/put", put)).status).toBe(200);
    time.advance(21_000);
    expect((await refused).status).toBe(429);

    const admitted = [api.post("/v3/kv/put", large), api.post("/v3/kv/put", large)];
    await entered();
    largeRequests.release(other);
    expect((await Promise.all(admitted)).map(({ status }) => status)).toEqual([200, 200]);
    expect(api.parts.nodes[0].proposals).toHaveLength(3);
  });
});
