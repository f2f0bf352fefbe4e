import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { decodeBatchResponse, encodeBatchRequest, etcdserverpb, type ApiService } from "@quorate/protocol";
import { NotConnectedError, type RequestResult, type Transport } from "@quorate/transport";
import { acceptAll, largeDeletion, responseAt } from "../../../testing/scripted-node";
import { testGateway, type TestGateway } from "../../../testing/test-gateway";
import { NO_LOGIN } from "../../../testing/test-methods";
import { natsMethods } from "./api-methods";
import { NatsApi } from "./nats-api";

const { DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest } = etcdserverpb;

const MESSAGE_BYTES_MAX = 1000;
const NO_DEADLINE = { timeoutMs: Infinity, requireLeader: false };

interface NatsReply {
  readonly payload: Uint8Array;
  readonly headers: Readonly<Record<string, string>>;
}

describe("NatsApi", () => {
  let time: VirtualTime;
  let parts: TestGateway;
  let api: NatsApi;
  let client: Transport;

  beforeEach(() => {
    time = new VirtualTime();
    parts = testGateway({ clock: time, scheduler: time });
    const { gateway, transport, subjects } = parts;
    const methods = natsMethods(gateway, NO_LOGIN, MESSAGE_BYTES_MAX);
    api = new NatsApi(transport, {}, subjects, methods, () => undefined);
    void api.start();
    client = parts.network.connect("client");
    parts.nodes[0].leads(5);
  });

  /** Sends a request and lets time pass until it is answered. */
  async function ask(
    service: ApiService,
    method: string,
    payload: Uint8Array,
    headers?: Readonly<Record<string, string>>,
  ): Promise<NatsReply> {
    await flushed();
    let result: RequestResult | undefined;
    const options = headers === undefined ? { timeoutMs: 20_000 } : { timeoutMs: 20_000, headers };
    client.request(parts.subjects.api(service, method), payload, options, (given) => {
      result = given.kind === "answer" ? { ...given, payload: new Uint8Array(given.payload) } : given;
    });
    for (let waited = 0; result === undefined && waited < 20_000; waited += 10) {
      time.advance(10);
      await Promise.resolve(); // a large response waits for the promise of a flush
    }
    if (result?.kind !== "answer") throw new Error(`not answered: ${JSON.stringify(result)}`);
    return { payload: result.payload, headers: result.headers ?? {} };
  }

  /** Runs the promises of `start`, which virtual time does not run. */
  async function flushed(): Promise<void> {
    for (let turn = 0; turn < 10; turn += 1) {
      await Promise.resolve();
      time.advance(0);
    }
  }

  const json = { "Content-Type": "application/json" };
  const put = PutRequest.encode({ key: utf8("k"), value: utf8("v") }).finish();

  it.each([
    ["planted", put, {}, "kv.*: unimplemented"],
    ["put", put, { "Content-Type": "planted" }, "kv.put: unsupported-content-type"],
    ["put", put, { "Grpc-Timeout": "planted" }, "kv.put: malformed"],
    ["put", utf8('{"planted":1}'), json, "kv.put: malformed"],
  ])("tells service discovery no part of a request: %#", async (method, payload, headers, text) => {
    const { gateway, transport, subjects } = parts;
    const serve = jest.spyOn(transport, "serve");
    void new NatsApi(transport, {}, subjects, natsMethods(gateway, NO_LOGIN, 1000), () => undefined).start();
    await flushed();
    const countError = jest.fn();
    const message = { subject: subjects.api("kv", method), payload, headers, reply: "_INBOX.a" };
    serve.mock.calls[0]![0].endpoints[0]!.handler(message, countError);
    expect(countError.mock.calls).toEqual([[text]]);
  });

  it("lets only calls for keys and leases bypass the queue group", async () => {
    const serve = jest.spyOn(parts.transport, "serve");
    void new NatsApi(parts.transport, {}, parts.subjects, [], () => undefined, {
      takesOwnClients: () => true,
      takesOwnReads: () => true,
    }).start();
    await flushed();
    const bypassing = serve.mock.calls[0]![0].endpoints.filter((one) => one.takesOwnClients?.());
    expect(bypassing.map(({ name }) => name)).toEqual(["kv", "lease"]);
    const reading = serve.mock.calls[0]![0].endpoints.filter((one) => one.takesOwnReads?.());
    expect(reading.map(({ name }) => name)).toEqual(["kv", "cluster", "maintenance"]);
  });

  it("has a gateway that needs help long before its queue is full, and until it is empty again", async () => {
    await ask("kv", "put", put);
    const { gateway } = parts;
    const needsHelpAfter = (calls: number): boolean => {
      for (let call = 0; call < calls; call += 1) gateway.kv.put(put, NO_DEADLINE, () => undefined);
      return gateway.shouldOffload;
    };
    expect([needsHelpAfter(50), needsHelpAfter(50)]).toEqual([false, true]);
    await ask("kv", "put", put);
    expect(gateway.shouldOffload).toBe(false);
  });

  it.each([
    ["no limit", {}, true, false],
    ["no leader", {}, false, true],
    ["a rate for users", { userRequestRate: 10 }, true, true],
    ["a rate for connections", { connectionRequestRate: 10 }, true, true],
  ])("knows whether a gateway with %s needs help", (_, options, hasLeader, needsHelp) => {
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, options);
    if (hasLeader) nodes[0].leads(5);
    time.advance(1000);
    expect([gateway.shouldOffload, gateway.knowsLeader]).toEqual([needsHelp, hasLeader]);
  });

  it.each([
    ["no limit", {}, true, "ready"],
    ["no leader", {}, false, "unready"],
    ["a rate for users", { userRequestRate: 10 }, true, "spread"],
  ])("tells clients the state of a gateway with %s", (_, options, hasLeader, state) => {
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, options);
    gateway.leaderContact.start();
    if (hasLeader) nodes[0].leads(5);
    time.advance(5000);
    expect(gateway.state()).toBe(state);
  });

  it("has an idle gateway that is unready while it is cut off from the leader", () => {
    const { gateway, network } = parts;
    gateway.leaderContact.start();
    time.advance(60_000);
    network.faults.setEverywhere({ lossChance: 1 });
    time.advance(1500);
    expect([gateway.state(), gateway.knowsLeader]).toEqual(["unready", true]);
    network.heal();
    time.advance(500);
    expect(gateway.state()).toBe("ready");
  });

  it("starts although the connection to the broker breaks at that moment", async () => {
    const transport = parts.network.connect("second gateway");
    jest.spyOn(transport, "flush").mockRejectedValue(new NotConnectedError("flush"));
    const second = new NatsApi(transport, {}, parts.subjects, [], () => undefined);
    await expect(second.start()).resolves.toBeUndefined();
  });

  it("takes protobuf by default, and answers with the node's bytes unchanged", async () => {
    expect(await ask("kv", "put", put)).toEqual({ payload: new Uint8Array(responseAt(2)), headers: {} });
    expect(Buffer.from(parts.nodes[0].proposals[0]!.commands[0]!.bytes)).toEqual(Buffer.from(put));
  });

  it("refuses requests above the message limit at once, alone and in a batch", async () => {
    const range = (bytes: number): Uint8Array =>
      RangeRequest.encode({ key: new Uint8Array(bytes).fill(1) }).finish();
    const overhead = range(900).length - 900;
    const codeOf = async (bytes: number): Promise<string | undefined> =>
      (await ask("kv", "range", range(bytes))).headers["Nats-Service-Error-Code"];
    expect(await codeOf(MESSAGE_BYTES_MAX - overhead)).toBeUndefined();
    expect(await codeOf(MESSAGE_BYTES_MAX - overhead + 1)).toBe("8");
    const calls = [range(10), range(MESSAGE_BYTES_MAX)].map((bytes) => ({ kind: "range", bytes }) as const);
    const responses = decodeBatchResponse((await ask("kv", "batch", encodeBatchRequest(calls))).payload);
    expect(responses.map(({ ok }) => ok)).toEqual([true, false]);
  });

  it("joins the parts of a large response", async () => {
    const [leader] = parts.nodes;
    leader.propose = () => largeDeletion(leader, 3);
    const request = DeleteRangeRequest.encode({ key: utf8("a"), prevKv: true }).finish();
    const { prevKvs } = DeleteRangeResponse.decode((await ask("kv", "deleterange", request)).payload);
    expect(prevKvs.map(({ value }) => value?.length)).toEqual([1024 * 1024, 1024 * 1024, 1024 * 1024]);
  });

  describe("to a plain NATS client", () => {
    /** Sends a request as a client that takes one message as the response. */
    async function askPlainly(method: string, payload: Uint8Array, headers = {}): Promise<NatsReply[]> {
      await flushed();
      const responses: NatsReply[] = [];
      const reply = "_INBOX.plain.1";
      client.subscribe(reply, ({ payload: bytes, headers: given = {} }) => {
        responses.push({ payload: new Uint8Array(bytes), headers: given });
      });
      client.publish(parts.subjects.api("kv", method), payload, { reply, headers });
      // A long text in JSON is made in turns of the event loop.
      for (let turn = 0; turn < 100 && responses.length === 0; turn += 1) {
        time.advance(10);
        await new Promise(setImmediate);
      }
      time.advance(1000);
      return responses;
    }

    const deletion = DeleteRangeRequest.encode({ key: utf8("a"), prevKv: true }).finish();
    const deleting = (valueBytes: number): void => {
      const response = { deleted: 1, prevKvs: [{ key: utf8("a"), value: new Uint8Array(valueBytes) }] };
      const bytes = DeleteRangeResponse.encode(response).finish();
      parts.nodes[0].propose = () => ({ kind: "results", results: [{ ok: true, bytes }] });
    };

    it("sends a response of up to the broker's max_payload in one piece", async () => {
      deleting(1024 * 1024 - 100);
      const [response, ...others] = await askPlainly("deleterange", deletion);
      expect(others).toEqual([]);
      expect(response!.headers).toEqual({});
      expect(DeleteRangeResponse.decode(response!.payload).prevKvs[0]!.value).toHaveLength(1024 * 1024 - 100);
    });

    it.each([
      ["in protobuf", deletion, {}],
      ["in JSON, which is longer", utf8('{"key":"YQ==","prev_kv":true}'), json],
    ])("says that a write was carried out if its response is too large %s", async (_, payload, headers) => {
      deleting(1024 * 1024 - (headers === json ? 250_000 : 0));
      const [response, ...others] = await askPlainly("deleterange", payload, headers);
      expect(others).toEqual([]);
      expect(response!.payload).toHaveLength(0);
      expect(response!.headers).toEqual({
        "Nats-Service-Error-Code": "8",
        "Nats-Service-Error": expect.stringMatching(
          /^quorate: kv.deleterange was carried out, but .* use limit/,
        ),
        "Quorate-Error": "message-too-large",
        "Quorate-Outcome": "unknown",
      });
    });
  });

  it("refuses a transaction whose guard is misspelt, and changes nothing", async () => {
    const request = { compares: [{ key: "aw==" }], success: [{ request_put: { key: "aw==" } }] };
    const { headers } = await ask("kv", "txn", utf8(JSON.stringify(request)), json);
    expect(headers["Nats-Service-Error-Code"]).toBe("3");
    expect(headers["Nats-Service-Error"]).toMatch(/compares: unknown field; did you mean compare\?$/);
    expect(parts.nodes[0].proposals).toHaveLength(0);
  });

  it("speaks etcd's JSON when the content type says so", async () => {
    const request = { key: "aw==", value: "dg==", lease: "0" };
    const response = await ask("kv", "put", utf8(JSON.stringify(request)), json);
    expect(response.headers["Content-Type"]).toBe("application/json");
    expect(JSON.parse(decodeUtf8(response.payload))).toEqual({ header: { revision: "2" } });
    expect(PutRequest.decode(parts.nodes[0].proposals[0]!.commands[0]!.bytes)).toMatchObject({
      key: Buffer.from("k"),
      value: Buffer.from("v"),
    });
  });

  it("takes and gives keys and values as text if the content type is text/json", async () => {
    const text = { "Content-Type": "text/json" };
    const { headers } = await ask("kv", "put", utf8('{"key":"jobs/7","value":"new"}'), text);
    expect(headers).toEqual(text);
    expect(PutRequest.decode(parts.nodes[0].proposals[0]!.commands[0]!.bytes)).toMatchObject({
      key: Buffer.from("jobs/7"),
      value: Buffer.from("new"),
    });
  });

  it("lists members and shows the status, also for an empty request in JSON", async () => {
    const list = JSON.parse(
      decodeUtf8((await ask("cluster", "memberlist", new Uint8Array(0), json)).payload),
    ) as {
      members: { ID: string }[];
    };
    expect(list.members.map(({ ID }) => ID)).toEqual(["1", "2", "3"]);
    const status = JSON.parse(
      decodeUtf8((await ask("maintenance", "status", new Uint8Array(0), json)).payload),
    ) as object;
    expect(status).toMatchObject({ leader: "1", raftTerm: "5" });
  });

  it("names the field that is wrong in JSON", async () => {
    const { headers } = await ask("kv", "range", utf8('{"key":"aw==","limit":"many"}'), json);
    expect(headers["Nats-Service-Error-Code"]).toBe("3");
    expect(headers["Nats-Service-Error"]).toMatch(/limit/);
  });

  it.each([
    ["kv", "put", new Uint8Array([0x0a, 0xff]), undefined, "3", /Cannot decode PutRequest/],
    ["kv", "put", utf8("{"), json, "3", /Cannot read JSON of etcdserverpb.PutRequest/],
    [
      "kv",
      "put",
      utf8("k: v"),
      { "content-type": "text/yaml" },
      "3",
      /^kv.put takes application\/json.*, not text\/yaml$/,
    ],
    ["kv", "put", put, { "Content-Type": "constructor" }, "3", /^kv.put takes .*, not constructor$/],
    ["kv", "put", put, { "Content-Type": "__proto__" }, "3", /^kv.put takes .*, not __proto__$/],
    ["kv", "batch", utf8("{}"), json, "3", /^kv.batch takes application\/protobuf, not application\/json$/],
    ["kv", "range", new Uint8Array(0), undefined, "3", /^etcdserver: key is not provided$/],
    ["kv", "increment", put, undefined, "12", /^unknown method kv.increment$/],
    ["kv", "put", put, { "Grpc-Timeout": "soon" }, "3", /^invalid grpc-timeout: soon$/],
    ["lock", "unlock", utf8("{"), json, "3", /Cannot read JSON of v3lockpb.UnlockRequest/],
    ["election", "observe", put, undefined, "12", /^unknown method election.observe$/],
    ["auth", "enable", put, undefined, "12", /^unknown method auth.enable$/],
  ] as const)(
    "answers a wrong request to %s.%s with a code and a text: %#",
    async (service, method, payload, headers, code, text) => {
      const response = await ask(service, method, payload, headers);
      expect(response.payload).toHaveLength(0);
      expect(response.headers["Nats-Service-Error-Code"]).toBe(code);
      expect(response.headers["Nats-Service-Error"]).toMatch(text);
      expect(response.headers["Quorate-Outcome"]).toBeUndefined();
    },
  );

  it("marks a write whose outcome is unknown", async () => {
    parts.nodes[0].propose = () => undefined;
    const { headers } = await ask("kv", "put", put);
    expect(headers).toEqual({
      "Nats-Service-Error-Code": "14",
      "Nats-Service-Error": "etcdserver: request timed out",
      "Quorate-Error": "timeout",
      "Quorate-Outcome": "unknown",
    });
  });

  it("answers each call of a batch on its own", async () => {
    parts.nodes[0].propose = ({ commands }) => acceptAll(commands.length, 9);
    const { payload } = await ask(
      "kv",
      "batch",
      encodeBatchRequest([
        { kind: "put", bytes: put },
        { kind: "put", bytes: new Uint8Array(0) },
        { kind: "delete-range", bytes: etcdserverpb.DeleteRangeRequest.encode({ key: utf8("x") }).finish() },
      ]),
    );
    const responses = decodeBatchResponse(payload);
    expect(responses[1]).toEqual({
      ok: false,
      code: 3,
      name: "key-not-provided",
      message: "etcdserver: key is not provided",
      unknownOutcome: false,
    });
    const revisions = [responses[0]!, responses[2]!].map((response) =>
      response.ok ? Number(PutResponse.decode(response.bytes).header!.revision) : undefined,
    );
    expect(revisions).toEqual([9, 10]);
  });

  it("answers an empty batch", async () => {
    expect(decodeBatchResponse((await ask("kv", "batch", new Uint8Array(0))).payload)).toEqual([]);
  });

  it("does not carry out a message without a reply subject", async () => {
    await flushed();
    client.publish(parts.subjects.api("kv", "put"), put);
    time.advance(1000);
    expect(parts.nodes[0].proposals).toHaveLength(0);
  });

  it("takes no calls after it stopped", async () => {
    await ask("kv", "put", put);
    const stopped = api.stop();
    await flushed();
    await stopped;
    await expect(ask("kv", "put", put)).rejects.toThrow("no-responders");
  });

  it("waits no longer than the caller's Grpc-Timeout", async () => {
    parts.nodes[0].propose = () => undefined;
    const { headers } = await ask("kv", "put", put, { "Grpc-Timeout": "500m" });
    expect(headers).toMatchObject({ "Nats-Service-Error-Code": "14", "Quorate-Outcome": "unknown" });
    expect(time.now()).toBeLessThan(2000);
  });

  it("renews leases at the leader, in JSON too", async () => {
    const json = { "Content-Type": "application/json" };
    parts.nodes[0].lease = ({ queries }) => ({
      kind: "results",
      results: queries.map(() => ({
        ok: true,
        bytes: etcdserverpb.LeaseKeepAliveResponse.encode({ ID: 7, TTL: 9 }).finish(),
      })),
    });
    const response = await ask("lease", "keepalive", utf8('{"ID":"7"}'), json);
    expect(JSON.parse(decodeUtf8(response.payload))).toEqual({ ID: "7", TTL: "9" });
    expect(parts.nodes[0].leaseRequests).toMatchObject([{ queries: [{ kind: "keep-alive", id: 7n }] }]);
  });
});
