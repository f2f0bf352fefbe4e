import { setTimeout as delay } from "node:timers/promises";
import { etcdserverpb } from "@quorate/protocol";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { settledMemberStates } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";

const MIB = 1024 * 1024;
/** Together more than a message between processes may have. */
const VALUES = 70;
const CALL_MS = 60_000;
/** A put beside a large response may take this long, or half as long as the response on a busy machine. */
const PUT_MS_MAX = 5000;

const bytes = (text: string): Uint8Array => Buffer.from(text);

describe("answers above 64 MiB", () => {
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let other: EtcdClient;

  beforeAll(async () => {
    // The gateway waits as long as the client. Its default would make this a test of the machine's speed.
    const environment = { QUORATE_REQUEST_TIMEOUT_MS: String(CALL_MS) };
    cluster = await QuorateCluster.start({ members: 3, environment });
    client = new EtcdClient({ address: cluster.address(), deadlineMs: CALL_MS });
    other = new EtcdClient({ address: cluster.address(), deadlineMs: CALL_MS });
  }, 60_000);

  afterAll(async () => {
    client?.close();
    other?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  const range = (prefix: string) => ({ key: bytes(`${prefix}/`), rangeEnd: bytes(`${prefix}0`) });

  async function fill(prefix: string): Promise<void> {
    const put = (at: number) => client.put({ key: bytes(`${prefix}/${at}`), value: Buffer.alloc(MIB, at) });
    for (let at = 0; at < VALUES; at += 2) await Promise.all([put(at), put(at + 1)]);
  }

  /** Waits for `call` while another client puts. No put may wait until the response is complete. */
  async function beside<T>(call: Promise<T>): Promise<T> {
    let isDone = false;
    const calledAt = performance.now();
    let responseTimeoutMs = 0;
    const done = call.finally(() => {
      isDone = true;
      responseTimeoutMs = performance.now() - calledAt;
    });
    let slowestMs = 0;
    const puts = (async () => {
      while (!isDone) {
        const begun = performance.now();
        await other.put({ key: bytes("beside"), value: bytes("x") });
        slowestMs = Math.max(slowestMs, performance.now() - begun);
        await delay(10);
      }
    })();
    const [response] = await Promise.all([done, puts]);
    expect(slowestMs).toBeLessThan(Math.max(PUT_MS_MAX, responseTimeoutMs / 2));
    return response;
  }

  function expectAll(kvs: readonly { readonly value?: Uint8Array | null }[]): void {
    expect(kvs).toHaveLength(VALUES);
    expect(kvs.every(({ value }) => value?.length === MIB && value[0] === value[MIB - 1])).toBe(true);
  }

  it("arrive from transactions and deletes over gRPC, while other clients are served", async () => {
    await fill("grpc");
    const request = { success: [{ requestRange: range("grpc") }, { requestPut: { key: bytes("t") } }] };
    const txn = await beside(client.txn(request));
    expectAll(txn.responses[0]!.responseRange!.kvs!);
    const deleted = await beside(client.deleteRange({ ...range("grpc"), prevKv: true }));
    expect(Number(deleted.deleted)).toBe(VALUES);
    expectAll(deleted.prevKvs);
  }, 180_000);

  it("arrive from ranges, transactions and deletes over JSON", async () => {
    await fill("json");
    const { key, rangeEnd } = range("json");
    const base64 = (value: Uint8Array): string => Buffer.from(value).toString("base64");
    const keys = { key: base64(key), range_end: base64(rangeEnd) };
    const post = async (path: string, body: unknown): Promise<unknown> => {
      const response = await fetch(`http://${cluster.address()}/v3/kv/${path}`, {
        method: "POST",
        body: JSON.stringify(body),
      });
      expect(response.status).toBe(200);
      return response.json();
    };
    const values = (kvs: readonly { readonly value: string }[]) =>
      kvs.map(({ value }) => ({ value: Buffer.from(value, "base64") }));
    type KeyValues = readonly { readonly value: string }[];
    const ranged = (await post("range", keys)) as { kvs: KeyValues };
    expectAll(values(ranged.kvs));
    const put = { request_put: { key: base64(bytes("t")) } };
    const txn = (await post("txn", { success: [{ request_range: keys }, put] })) as {
      responses: readonly [{ response_range: { kvs: KeyValues } }];
    };
    expectAll(values(txn.responses[0].response_range.kvs));
    const deleted = (await post("deleterange", { ...keys, prev_kv: true })) as { prev_kvs: KeyValues };
    expectAll(values(deleted.prev_kvs));
  }, 180_000);

  it("arrive with the keys of a lease", async () => {
    const { ID } = await client.call(etcdMethods.leaseGrant, { TTL: 3600 });
    const padding = "k".repeat(8000);
    const names = Array.from({ length: 9000 }, (_, at) => `${at}/${padding}`);
    for (let at = 0; at < names.length; at += 72) {
      const puts = names.slice(at, at + 72).map((name) => ({ requestPut: { key: bytes(name), lease: ID } }));
      await client.txn({ success: puts });
    }
    const request: etcdserverpb.LeaseTimeToLiveRequest.$Properties = { ID, keys: true };
    const { keys } = await beside(client.call(etcdMethods.leaseTimeToLive, request));
    expect(keys.map((key) => Buffer.from(key).toString()).sort()).toEqual([...names].sort());
  }, 180_000);
});

describe("requests as large as --max-request-bytes allows", () => {
  /** The largest value that etcd recommends. */
  const maxRequestBytes = 10 * MIB;
  /** etcd adds its own envelope to the size. */
  const envelopeBytes = 24;
  const put = (valueBytes: number) => ({ key: bytes("large"), value: Buffer.alloc(valueBytes, 7) });
  const overhead =
    etcdserverpb.PutRequest.encode(put(maxRequestBytes / 2)).finish().length - maxRequestBytes / 2;
  const largest = maxRequestBytes - envelopeBytes - overhead;
  let cluster: QuorateCluster;
  let client: EtcdClient;

  beforeAll(async () => {
    const environment = { QUORATE_MAX_REQUEST_BYTES: String(maxRequestBytes) };
    cluster = await QuorateCluster.start({ members: 3, environment });
    client = new EtcdClient({ address: cluster.address(), deadlineMs: CALL_MS });
  }, 60_000);

  afterAll(async () => {
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  it("are applied by all members, and one byte more is refused", async () => {
    await client.put(put(largest));
    expect((await client.range({ key: bytes("large") })).kvs[0]?.value).toHaveLength(largest);
    await expect(client.put(put(largest + 1))).rejects.toMatchObject({
      code: 3,
      text: "etcdserver: request is too large",
    });
    const value = Buffer.alloc(largest - 100).toString("base64");
    const response = await fetch(`http://${cluster.address()}/v3/kv/put`, {
      method: "POST",
      body: JSON.stringify({ key: Buffer.from("large").toString("base64"), value }),
    });
    expect(response.status).toBe(200);
    const [first, ...others] = await settledMemberStates(cluster, CALL_MS);
    expect(others.map(({ effectHash }) => effectHash)).toEqual(others.map(() => first!.effectHash));
  }, 120_000);
});
