import { compare, operation, prefix, QuorateClient } from "@quorate/client";
import { etcdserverpb, grpc } from "@quorate/protocol";

import { EtcdClient, type UnaryMethod } from "../../harness/etcd-client";
import { settledMemberStates } from "../../harness/member-states";
import { NatsCaller } from "../../harness/nats-caller";
import type { QuorateCluster } from "../../harness/quorate-cluster";
import { sharedCluster } from "../../harness/shared-cluster";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const text = (value: Uint8Array | null | undefined): string => Buffer.from(value ?? []).toString("latin1");
const base64 = (value: string): string => Buffer.from(value, "latin1").toString("base64");
const { CompareResult, CompareTarget } = etcdserverpb.Compare;
const maxRequestBytes = 1_572_864;

describe("the key-value service of a cluster", () => {
  let cluster: QuorateCluster;
  let etcdClient: EtcdClient;
  let caller: NatsCaller;
  let client: QuorateClient;
  let subject: (method: string) => string;

  beforeAll(async () => {
    cluster = await sharedCluster();
    subject = (method) => `quorate.${cluster.name}.kv.${method}`;
    etcdClient = new EtcdClient({ address: cluster.address() });
    caller = await NatsCaller.connect(cluster.brokerUrl);
    client = await QuorateClient.connect({ cluster: cluster.name, servers: cluster.brokerUrl });
  }, 60_000);

  afterAll(async () => {
    etcdClient?.close();
    await client?.close();
    await caller?.[Symbol.asyncDispose]();
  }, 30_000);

  describe("over gRPC", () => {
    it("puts, reads, compares and deletes, and numbers every change", async () => {
      const key = bytes("grpc/a");
      const first = await etcdClient.put({ key, value: bytes("1") });
      const second = await etcdClient.put({ key, value: bytes("2"), prevKv: true });
      const swap = await etcdClient.txn({
        compare: [{ target: CompareTarget.VALUE, result: CompareResult.EQUAL, key, value: bytes("2") }],
        success: [{ requestPut: { key, value: bytes("3") } }, { requestRange: { key } }],
        failure: [{ requestDeleteRange: { key } }],
      });
      const past = await etcdClient.range({ key, revision: second.header?.revision ?? 0 });
      const deleted = await etcdClient.deleteRange({ key, prevKv: true });

      const start = Number(first.header?.revision);
      expect(Number(second.header?.revision)).toBe(start + 1);
      expect(text(second.prevKv?.value)).toBe("1");
      expect(swap.succeeded).toBe(true);
      expect(Number(swap.header?.revision)).toBe(start + 2);
      expect(text(swap.responses[1]?.responseRange?.kvs?.[0]?.value)).toBe("3");
      expect(text(past.kvs[0]?.value)).toBe("2");
      expect(Number(past.header?.revision)).toBe(start + 2);
      expect(Number(deleted.deleted)).toBe(1);
      expect(text(deleted.prevKvs[0]?.value)).toBe("3");
    });

    it("lists its members and says who leads", async () => {
      const [{ members }, status] = await Promise.all([etcdClient.memberList(), etcdClient.status()]);

      expect(members.map(({ name }) => name).sort()).toEqual(["n1", "n2", "n3"]);
      expect(members.map(({ ID }) => String(ID))).toContain(status.leader.toString());
      expect(status.version).toMatch(/^3\.\d+\.\d+$/);
    });

    it("reports its health as a whole, and knows no other service", async () => {
      const { HealthCheckRequest, HealthCheckResponse } = grpc.health.v1;
      const check: UnaryMethod<
        grpc.health.v1.HealthCheckRequest.$Properties,
        grpc.health.v1.HealthCheckResponse
      > = {
        path: "/grpc.health.v1.Health/Check",
        encode: (message) => Buffer.from(HealthCheckRequest.encode(message).finish()),
        decode: (body) => HealthCheckResponse.decode(body),
      };

      expect((await etcdClient.call(check, {})).status).toBe(HealthCheckResponse.ServingStatus.SERVING);
      await expect(etcdClient.call(check, { service: "etcdserverpb.KV" })).rejects.toMatchObject({ code: 5 });
    });

    it("survives malformed messages and unknown methods", async () => {
      await expect(
        etcdClient.callWithBytes("/etcdserverpb.KV/Put", bytes("\xff\xff\xff")),
      ).rejects.toMatchObject({
        code: expect.any(Number) as number,
      });
      await expect(etcdClient.callWithBytes("/etcdserverpb.KV/Nothing", bytes(""))).rejects.toMatchObject({
        code: 12,
      });
      await expect(etcdClient.put({ key: bytes("grpc/alive") })).resolves.toBeDefined();
    });

    it("reads a new write of another client from any member", async () => {
      for (let round = 0; round < 50; round += 1) {
        await client.put("grpc/fresh", `${round}`);
        const { kvs } = await etcdClient.range({ key: bytes("grpc/fresh") });

        expect(text(kvs[0]?.value)).toBe(`${round}`);
      }
    });
  });

  // The comparison with etcd leaves these requests out, because they make the installed etcd panic.
  describe("with requests that make etcd 3.4 panic", () => {
    const unnamed = 9 as never; // no enum has this number, but any client can send it

    it.each([{ sortTarget: unnamed }, { sortOrder: unnamed }, { sortOrder: unnamed, sortTarget: unnamed }])(
      "refuses the unknown sort options %j",
      async (options) => {
        await expect(etcdClient.range({ key: bytes("k"), ...options })).rejects.toMatchObject({
          code: 3,
          text: "etcdserver: invalid sort option",
        });
      },
    );

    it.each([{ ignoreValue: true }, { ignoreLease: true }])(
      "continues when a txn deletes the key that its put with %j relies on",
      async (options) => {
        const key = bytes("survive/a");
        await etcdClient.put({ key, value: bytes("v") });
        const deleteFromHere = { requestDeleteRange: { key, rangeEnd: bytes("\x00") } };
        const response = etcdClient.txn({ success: [deleteFromHere, { requestPut: { key, ...options } }] });

        await response.catch(() => undefined); // there is no response of etcd to compare with
        await expect(etcdClient.put({ key, value: bytes("alive") })).resolves.toBeDefined();
        const states = await settledMemberStates(cluster, 10_000);
        expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
      },
    );
  });

  describe("over NATS with protobuf", () => {
    const { PutRequest, PutResponse, RangeRequest, RangeResponse } = etcdserverpb;

    it("answers with the messages of the etcd API", async () => {
      const put = await caller.request(subject("put"), {
        data: PutRequest.encode({ key: bytes("nats/a"), value: bytes("\x00\xff") }).finish(),
      });
      const range = await caller.request(subject("range"), {
        data: RangeRequest.encode({ key: bytes("nats/a") }).finish(),
      });

      expect(put.errorCode).toBe(0);
      const revision = Number(PutResponse.decode(put.data).header?.revision);
      const [kv] = RangeResponse.decode(range.data).kvs;
      expect(text(kv?.value)).toBe("\x00\xff");
      expect(Number(kv?.modRevision)).toBe(revision);
    });

    it.each<[string, string, Uint8Array, { errorCode: number; errorText: RegExp }]>([
      ["bytes that are no message", "put", bytes("\xff\xff\xff"), { errorCode: 3, errorText: /./ }],
      [
        "an empty key",
        "put",
        PutRequest.encode({ value: bytes("v") }).finish(),
        { errorCode: 3, errorText: /^etcdserver: key is not provided$/ },
      ],
      [
        "a request that is too large",
        "put",
        PutRequest.encode({ key: bytes("nats/large"), value: new Uint8Array(maxRequestBytes) }).finish(),
        { errorCode: 3, errorText: /^etcdserver: request is too large$/ },
      ],
      [
        "a txn of too many operations",
        "txn",
        etcdserverpb.TxnRequest.encode({
          success: Array.from({ length: 129 }, (_, at) => ({ requestPut: { key: bytes(`nats/${at}`) } })),
        }).finish(),
        { errorCode: 3, errorText: /^etcdserver: too many operations in txn request$/ },
      ],
      [
        "a txn that puts a key twice",
        "txn",
        etcdserverpb.TxnRequest.encode({
          success: [{ requestPut: { key: bytes("k") } }, { requestPut: { key: bytes("k") } }],
        }).finish(),
        { errorCode: 3, errorText: /^etcdserver: duplicate key given in txn request$/ },
      ],
      [
        "a revision that does not exist yet",
        "range",
        RangeRequest.encode({ key: bytes("k"), revision: 1e15 }).finish(),
        { errorCode: 11, errorText: /^etcdserver: mvcc: required revision is a future revision$/ },
      ],
    ])("refuses %s", async (_what, method, data, { errorCode, errorText }) => {
      const response = await caller.request(subject(method), { data });

      expect(response.errorCode).toBe(errorCode);
      expect(response.errorText).toMatch(errorText);
    });

    it("refuses an unknown content type", async () => {
      const response = await caller.request(subject("put"), {
        data: bytes("<put/>"),
        contentType: "text/xml",
      });

      expect(response.errorCode).toBe(3);
      expect(response.errorText).toContain("text/xml");
    });

    it("reports an unknown method", async () => {
      const response = await caller.request(subject("nothing"), { data: bytes("") });

      expect(response.errorCode).toBe(12);
      expect(response.errorText).toContain("kv.nothing");
    });
  });

  describe("over NATS with JSON", () => {
    it("uses the JSON mapping of etcd's gateway", async () => {
      const put = await caller.json(subject("put"), { key: base64("json/a"), value: base64("1") });
      const range = await caller.json(subject("range"), { key: base64("json/"), range_end: base64("json0") });
      const deleted = await caller.json(subject("deleterange"), { key: base64("json/a"), prev_kv: true });
      const gone = await caller.json(subject("range"), { key: base64("json/a") });

      const { revision } = (put.body as { header: { revision: string } }).header;
      expect(revision).toMatch(/^\d+$/);
      expect(range.body).toMatchObject({
        count: "1",
        kvs: [
          {
            key: base64("json/a"),
            value: base64("1"),
            create_revision: revision,
            mod_revision: revision,
            version: "1",
          },
        ],
      });
      expect(deleted.body).toMatchObject({ deleted: "1", prev_kvs: [{ value: base64("1") }] });
      expect(gone.body).not.toHaveProperty("kvs");
    });

    it("accepts enums by name in a txn", async () => {
      const { body } = await caller.json(subject("txn"), {
        compare: [{ target: "CREATE", key: base64("json/txn"), create_revision: "0" }],
        success: [{ request_put: { key: base64("json/txn"), value: base64("made") } }],
      });

      expect(body).toMatchObject({
        succeeded: true,
        responses: [{ response_put: { header: expect.any(Object) as object } }],
      });
    });

    it.each([
      ["no JSON", "{"],
      ["a list", "[]"],
      ["bytes that are not base64", { key: "***" }],
      ["a number where bytes belong", { key: 7 }],
      ["an integer that is none", { key: base64("k"), lease: "seven" }],
    ])("refuses %s", async (_what, request) => {
      const { errorCode, errorText } = (await caller.json(subject("put"), request)).response;

      expect(errorCode).toBe(3);
      expect(errorText).not.toBe("");
    });
  });

  describe("through the client library", () => {
    it("puts, reads, commits and deletes", async () => {
      const { revision } = await client.put("lib/a", "1");
      const result = await client
        .txn()
        .if(compare.modRevision("lib/a", "=", revision))
        .then(operation.put("lib/a", "2"), operation.put("lib/b", "3"))
        .else(operation.get("lib/a"))
        .commit();
      const { keyValues, count } = await client.range(prefix("lib/"));
      const { deleted } = await client.deleteRange(prefix("lib/"));

      expect(result.succeeded).toBe(true);
      expect(result.revision).toBe(revision + 1);
      expect(keyValues.map(({ key, value }) => [text(key), text(value)])).toEqual([
        ["lib/a", "2"],
        ["lib/b", "3"],
      ]);
      expect(count).toBe(2);
      expect(deleted).toBe(2);
    });

    it("gives each of many concurrent writes its own revision", async () => {
      const results = await Promise.all(
        Array.from({ length: 500 }, (_, at) => client.put(`many/${at}`, "v")),
      );
      const { count } = await client.range(prefix("many/"));

      expect(new Set(results.map(({ revision }) => revision)).size).toBe(500);
      expect(count).toBe(500);
    });

    it("reports a refused write as not applied", async () => {
      await expect(client.put("", "v")).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        message: "etcdserver: key is not provided",
        outcome: "definite",
      });
    });
  });
});
