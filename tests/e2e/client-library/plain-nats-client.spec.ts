import { randomBytes } from "node:crypto";
import { systemClock } from "@quorate/base";
import { KEY_BYTES_MAX } from "@quorate/mvcc";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import { NatsTransport } from "@quorate/transport-nats";
import * as fc from "fast-check";
import { connect, headers, type Msg, type NatsConnection } from "nats";
import { etcdserverpb, messageFromJson, messageToJson, rpcSchemaOf, type JsonValue } from "@quorate/protocol";
import { QuorateCluster } from "../../harness/quorate-cluster";

/*
 * A plain NATS client knows nothing of messages in parts. Whatever it asks, it must get the whole response in one message, or an
 * error. The sizes of the responses are random, around the limits: JSON is made at once up to 256 KiB, parts have 512 KiB, the
 * broker carries 1 MiB, and members answer a range in slices of about 2 MiB.
 */

const KIB = 1024;
const MAX_PAYLOAD = 1024 * KIB;
const LIMITS = [256 * KIB, 512 * KIB, MAX_PAYLOAD, 2 * MAX_PAYLOAD];
/** A value that fits into one request, also in base64. */
const PIECE_BYTES = 500 * KIB;
/** The largest value in one request. The response that shows it is larger by the key and its numbers. */
const ONE_VALUE_MAX = MAX_PAYLOAD - 120;
const RUNS = Number(process.env["QUORATE_PROPERTY_RUNS"] ?? 24);

const ADVICE: Readonly<Record<string, string>> = {
  "kv.range": "use limit",
  "kv.txn": "use limit",
  "kv.deleterange": "use limit",
  "kv.put": "leave out prev_kv",
};

const FORMATS = ["protobuf", "application/json", "text/json"] as const;
type Format = (typeof FORMATS)[number];

const bytesAround = fc
  .tuple(fc.constantFrom(...LIMITS), fc.integer({ min: -1500, max: 1500 }), fc.constantFrom(1, 3 / 4))
  .map(([limit, offset, base64]) => Math.round(limit * base64) + offset);

interface KeyValue {
  readonly value?: string;
}

/** The parts of etcd's responses that these tests read. */
interface ResponseBody {
  readonly kvs?: readonly KeyValue[];
  readonly prev_kvs?: readonly KeyValue[];
  readonly responses?: readonly { readonly response_range?: { readonly kvs: readonly KeyValue[] } }[];
  readonly prev_kv?: KeyValue;
  readonly kv?: KeyValue;
  readonly keys?: readonly string[];
  readonly ID?: string;
}

interface ServiceEndpoint {
  readonly name: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly num_requests: number;
  readonly num_errors: number;
  readonly last_error: string;
}

interface ServiceResponse {
  readonly metadata: Readonly<Record<string, string>>;
  readonly endpoints: readonly ServiceEndpoint[];
}

interface NatsReply {
  readonly error: { readonly code: number; readonly text: string; readonly outcome: string } | undefined;
  /** As etcd's JSON, whatever the format was. */
  readonly json: ResponseBody;
}

interface Large {
  readonly response: NatsReply;
  /** Bytes of keys or values in the response. */
  readonly got: () => number;
  /** Bytes that the response should have. Default: as many as the test wants. */
  readonly stored?: number;
}

describe("a plain NATS client", () => {
  let broker: NatsServer;
  let cluster: QuorateCluster;
  let nats: NatsConnection;
  /** All messages to inboxes of this client, to see parts that `request` would not show. */
  let received: Msg[] = [];

  beforeAll(async () => {
    broker = await startNatsServer({ maxPayload: MAX_PAYLOAD });
    cluster = await QuorateCluster.start({
      members: 1,
      flags: ["--nats-url", broker.url],
    });
    nats = await connect({ servers: broker.url, inboxPrefix: "_INBOX.plain" });
    nats.subscribe("_INBOX.plain.>", { callback: (_, message) => void received.push(message) });
  }, 60_000);

  afterAll(async () => {
    await nats?.close();
    await cluster?.[Symbol.asyncDispose]();
    await broker?.stop();
  }, 30_000);

  /** @param rpc The call's name in gRPC, for its messages. */
  async function call(
    method: string,
    rpc: string,
    request: { readonly [name: string]: JsonValue },
    format: Format = "protobuf",
  ): Promise<NatsReply> {
    const { request: requestType, response } = rpcSchemaOf(rpc);
    const options = { text: format === "text/json" };
    const encoded = messageFromJson(requestType, request, { strict: true });
    const isProtobuf = format === "protobuf";
    const payload = isProtobuf ? encoded : JSON.stringify(messageToJson(requestType, encoded, options));
    const given = headers();
    given.set("Content-Type", isProtobuf ? "application/protobuf" : format);
    received = [];
    const noMux = randomBytes(1)[0]! % 2 === 0;
    const reply = await nats.request(`quorate.${cluster.name}.${method}`, payload, {
      timeout: 20_000,
      headers: given,
      ...(noMux ? { noMux, reply: `_INBOX.plain.${randomBytes(8).toString("hex")}` } : {}),
    });
    await nats.flush();
    expect(received).toHaveLength(1);
    expect(reply.headers?.has("Quorate-Fragment") ?? false).toBe(false);
    const code = Number(reply.headers?.get("Nats-Service-Error-Code") ?? 0);
    if (code !== 0) {
      expect(reply.data).toHaveLength(0);
      const [text, outcome] = ["Nats-Service-Error", "Quorate-Outcome"].map((name) =>
        reply.headers!.get(name),
      );
      return { error: { code, text: text!, outcome: outcome! }, json: {} };
    }
    if (isProtobuf) return { error: undefined, json: messageToJson(response, reply.data) };
    const message = messageFromJson(response, reply.json(), { strict: true, ...options });
    return { error: undefined, json: messageToJson(response, message) };
  }

  const base64 = (text: string): string => Buffer.from(text).toString("base64");
  const valueOf = ({ value = "" }: KeyValue): number => Buffer.from(value, "base64").length;

  /**
   * Puts values of `bytes` bytes together.
   *
   * @returns The range that has them.
   */
  async function fill(prefix: string, bytes: number): Promise<{ key: string; range_end: string }> {
    for (let at = 0, left = bytes; left > 0; at += 1, left -= PIECE_BYTES) {
      const value = Buffer.alloc(Math.min(left, PIECE_BYTES), "x").toString("base64");
      const { error } = await call("kv.put", "etcdserverpb.KV/Put", {
        key: base64(`${prefix}/${at}`),
        value,
      });
      expect(error).toBeUndefined();
    }
    return { key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) };
  }

  /** The calls whose responses can be large. Each returns what came back of how many bytes. */
  const CALLS: Readonly<Record<string, (bytes: number, format: Format, key: string) => Promise<Large>>> = {
    "kv.range": async (bytes, format, key) => {
      const response = await call("kv.range", "etcdserverpb.KV/Range", await fill(key, bytes), format);
      return { response, got: () => sum(response.json.kvs!.map(valueOf)) };
    },
    "kv.deleterange": async (bytes, format, key) => {
      const request = { ...(await fill(key, bytes)), prev_kv: true };
      const response = await call("kv.deleterange", "etcdserverpb.KV/DeleteRange", request, format);
      return { response, got: () => sum(response.json.prev_kvs!.map(valueOf)) };
    },
    "kv.txn": async (bytes, format, key) => {
      const request = {
        success: [{ request_range: await fill(key, bytes) }, { request_put: { key: base64("txn") } }],
      };
      const response = await call("kv.txn", "etcdserverpb.KV/Txn", request, format);
      return { response, got: () => sum(response.json.responses![0]!.response_range!.kvs.map(valueOf)) };
    },
    "kv.put": async (bytes, format, name) => {
      const key = base64(name);
      const stored = Math.min(bytes, ONE_VALUE_MAX);
      const value = Buffer.alloc(stored, "x").toString("base64");
      await call("kv.put", "etcdserverpb.KV/Put", { key, value });
      const response = await call("kv.put", "etcdserverpb.KV/Put", { key, prev_kv: true }, format);
      return { response, got: () => valueOf(response.json.prev_kv!), stored };
    },
    "election.leader": async (bytes, format, text) => {
      const { ID: lease } = (await call("lease.grant", "etcdserverpb.Lease/LeaseGrant", { TTL: "600" })).json;
      const name = base64(text);
      const stored = Math.min(bytes, ONE_VALUE_MAX);
      const value = Buffer.alloc(stored, "x").toString("base64");
      await call("election.campaign", "v3electionpb.Election/Campaign", { name, lease: lease!, value });
      const response = await call("election.leader", "v3electionpb.Election/Leader", { name }, format);
      return { response, got: () => valueOf(response.json.kv!), stored };
    },
    "lease.timetolive": async (bytes, format, name) => {
      const granted = await call("lease.grant", "etcdserverpb.Lease/LeaseGrant", { TTL: "600" });
      const ID = granted.json.ID!;
      let stored = 0;
      while (stored < bytes) {
        const key = `${name}/${stored}/`.padEnd(Math.min(bytes - stored, KEY_BYTES_MAX), "k");
        const { error } = await call("kv.put", "etcdserverpb.KV/Put", { key: base64(key), lease: ID });
        expect(error).toBeUndefined();
        stored += key.length;
      }
      const request = { ID, keys: true };
      const response = await call("lease.timetolive", "etcdserverpb.Lease/LeaseTimeToLive", request, format);
      await call("lease.revoke", "etcdserverpb.Lease/LeaseRevoke", { ID });
      return { response, got: () => sum(response.json.keys!.map((value) => valueOf({ value }))), stored };
    },
  };

  it("gets each response whole or an error, around every limit", async () => {
    let run = 0;
    const seen = { whole: 0, refused: 0 };
    const one = fc.property(
      fc.constantFrom(...Object.keys(CALLS)),
      fc.constantFrom(...FORMATS),
      bytesAround,
      async (name, format, bytes) => {
        run += 1;
        const { response, got, stored = bytes } = await CALLS[name]!(bytes, format, `run${run}`);
        const { error } = response;
        seen[error === undefined ? "whole" : "refused"] += 1;
        if (error === undefined) return expect(got()).toBe(stored);
        const advice = ADVICE[name] ?? "ask over HTTP";
        expect(error).toMatchObject({ code: 8, text: expect.stringContaining(advice) });
        // The error is only right if the response has no room. A range may be given up before its end.
        const [, size] = /has (?:more than the )?(\d+) bytes/.exec(error.text)!;
        expect(Number(size)).toBeGreaterThan(MAX_PAYLOAD - 100);
        const writes = ["kv.deleterange", "kv.txn", "kv.put"].includes(name);
        expect(error.outcome).toBe(writes ? "unknown" : "");
      },
    );
    const examples = Object.keys(CALLS).flatMap((name): [string, Format, number][] => [
      [name, "protobuf", MAX_PAYLOAD - 500],
      [name, "protobuf", MAX_PAYLOAD + 1],
    ]);
    await fc.assert(one, { numRuns: RUNS, endOnFailure: true, examples });
    expect(seen.whole).toBeGreaterThanOrEqual(4);
    expect(seen.refused).toBeGreaterThanOrEqual(4);
  }, 120_000);

  it.each(["kv", "lease", "lock", "election", "cluster", "maintenance"])(
    "gets a short error for a large wrong request to %s",
    async (service) => {
      const methods = {
        kv: ["range", "put", "deleterange", "txn", "compact", "batch"],
        lease: ["grant", "revoke", "keepalive", "timetolive", "leases"],
        lock: ["lock", "unlock"],
        election: ["campaign", "proclaim", "leader", "resign"],
        cluster: ["memberlist", "memberadd", "memberremove", "memberupdate", "memberpromote"],
        maintenance: ["status", "alarm", "hashkv", "hash", "defragment", "moveleader", "downgrade", "none"],
      }[service]!;
      const json = headers();
      json.set("Content-Type", "application/json");
      for (const method of methods) {
        const [size] = (await fc.sample(bytesAround, { numRuns: 1 })) as [number];
        const name = "n".repeat(Math.min(size, MAX_PAYLOAD - 200));
        const payload = JSON.stringify({ [name]: 1 });
        const response = await nats.request(`quorate.${cluster.name}.${service}.${method}`, payload, {
          timeout: 20_000,
          headers: json,
        });
        expect(response.data).toHaveLength(0);
        expect(response.headers!.get("Nats-Service-Error-Code")).toMatch(/^(3|12)$/);
        expect(response.headers!.get("Nats-Service-Error").length).toBeLessThan(500);
      }
    },
  );

  it("doesn't prevent that the client library gets large responses, even one that doesn't say that it takes parts", async () => {
    const bytes = 3 * MAX_PAYLOAD;
    const { key, range_end } = await fill("library", bytes);
    await using transport = await NatsTransport.connect(
      { servers: [broker.url], name: "library" },
      { clock: systemClock },
    );
    const request = messageFromJson("etcdserverpb.RangeRequest", { key, range_end });
    const values = await new Promise<number[]>((resolve, reject) => {
      transport.request(`quorate.${cluster.name}.kv.range`, request, { timeoutMs: 20_000 }, (result) => {
        if (result.kind !== "answer") return reject(new Error(result.kind));
        resolve(etcdserverpb.RangeResponse.decode(result.payload).kvs.map(({ value }) => value!.length));
      });
    });
    expect(sum(values)).toBe(bytes);
  }, 30_000);

  it("finds the cluster's name, the known fields and the errors by service discovery", async () => {
    const ask = async (verb: string): Promise<ServiceResponse> =>
      (await nats.request(`$SRV.${verb}.quorate-kv-gateway`, "", { timeout: 5000 })).json();
    const kvOf = ({ endpoints }: ServiceResponse): ServiceEndpoint =>
      endpoints.find(({ name }) => name === "kv")!;
    const info = await ask("INFO");
    expect(info.metadata).toEqual({
      cluster: cluster.name,
      request_timeout_ms: "7000",
      max_request_bytes: "1572864",
      max_txn_ops: "128",
    });
    const { metadata } = kvOf(info);
    expect(metadata).toMatchObject({ TxnRequest: "compare success failure" });
    expect(metadata["Compare"]!.split(" ")).toContain("create_revision");

    const before = kvOf(await ask("STATS"));
    await call("kv.range", "etcdserverpb.KV/Range", {});
    const after = kvOf(await ask("STATS"));
    expect(after.num_errors).toBe(before.num_errors + 1);
    expect(after.num_requests).toBe(before.num_requests + 1);
    expect(after.last_error).toBe("kv.range: etcdserver: key is not provided");
  });
});

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
