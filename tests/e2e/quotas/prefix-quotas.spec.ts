import { readFileSync } from "node:fs";
import { join } from "node:path";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller, type HttpResponse } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { NatsCaller } from "../../harness/nats-caller";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(120_000);

const WITHIN = { withinMs: 60_000 };
const base64 = (text: string): string => Buffer.from(text).toString("base64");

// Goal: a real member counts, refuses and keeps quotas, and tells the same over every protocol.
describe("the quotas of prefixes", () => {
  const owned = new AsyncDisposableStack();
  let cluster: MemberCluster;
  let http: HttpCaller;
  let auditLog: string;

  const start = async (): Promise<void> => {
    cluster.start("m1", "--audit-log", auditLog);
    await cluster.leader();
  };
  const set = (prefix: string, limits: object): Promise<HttpResponse> =>
    http.post("/v3/quota/set", { prefix: base64(prefix), limits });
  const put = (key: string, value = ""): Promise<HttpResponse> =>
    http.post("/v3/kv/put", { key: base64(key), value: base64(value) });

  beforeAll(async () => {
    auditLog = join(owned.use(await temporaryDirectory("quotas")).path, "audit.log");
    const flags = [
      "--max-txn-ops",
      "3000",
      "--auto-compaction-mode",
      "space",
      "--auto-compaction-retention",
      "1s",
    ];
    cluster = owned.use(await MemberCluster.plan({ members: 1, flags }));
    http = new HttpCaller(cluster.planOf("m1").address);
    await start();
  });
  afterAll(() => owned.disposeAsync());

  it("refuses with one text over gRPC, HTTP and NATS", async () => {
    const { address, natsUrl } = cluster.planOf("m1");
    await using nats = await NatsCaller.connect(natsUrl);
    const { json: body } = await set("/\u00e4/", { bytes: 10 });
    expect(body).toMatchObject({ quota: { limits: { bytes: "10", history_bytes: "16384" } } });
    expect((await put("/\u00e4/1")).status).toBe(200);

    const text =
      'quorate: quota exceeded: prefix "/\\xc3\\xa4/" has a limit of 10 bytes and uses 5; the request would add 6. Delete keys, or raise the quota';
    const key = "/\u00e4/22";
    expect(await put(key)).toMatchObject({ status: 429, json: { code: 8, message: text } });
    const { response } = await nats.json(`quorate.${cluster.name}.kv.put`, { key: base64(key) });
    expect(response).toMatchObject({ errorCode: 8, errorText: text });
    const grpc = new EtcdClient({ address });
    owned.defer(() => grpc.close());
    await expect(grpc.call(etcdMethods.put, { key: Buffer.from(key) })).rejects.toMatchObject({
      code: 8,
      text,
    });
    const lock = await http.post("/v3/lock/lock", { name: base64("/\u00e4/lock") });
    expect(lock.json).toMatchObject({ code: 8 });
  });

  it.each([
    ["set", { prefix: "YQ==", limits: { bytes: 0, keys: 1 } }, 3, "bytes must be at least 1"],
    ["set", { prefix: "YQ==", limits: { keys: -5 } }, 3, "keys must be at least 1"],
    ["set", { prefix: "YQ==", limits: { bytes: "9223372036854775807" } }, 3, "bytes may be at most"],
    ["set", { limits: { bytes: 1 } }, 3, "a prefix that is not empty"],
    ["set", { prefix: "YQ==", user: "ann", limits: { write_rate: 1 } }, 3, "not for both"],
    ["set", { user: "nobody", limits: { leases: 1 } }, 9, "user name not found"],
    ["remove", { prefix: "YQ==" }, 5, 'prefix "a" has no quota'],
    ["list", { limit: -1 }, 3, "must not be negative"],
  ])("answers %s of %j", async (path, request, code, text) => {
    const { json } = await http.post(`/v3/quota/${path}`, request);
    expect(json).toMatchObject({ code, message: expect.stringContaining(text) as string });
  });

  it("counts a large prefix, and keeps its quota over a crash", async () => {
    for (const part of [1, 2, 3]) {
      const success = Array.from({ length: 3000 }, (_none, at) => ({
        request_put: { key: base64(`/big/${part}/${1000 + at}`) },
      }));
      expect((await http.post("/v3/kv/txn", { success })).status).toBe(200);
    }
    expect((await set("/big/", { keys: 9000 })).status).toBe(200);
    await eventually("the audit log to have it", WITHIN, () =>
      /QuotaSet.*"\/big\/".*"keys":"9000"/.test(readFileSync(auditLog, "utf8")),
    );
    await cluster.kill("m1");
    await start();
    const list = await eventually("the keys to be counted", WITHIN, async () => {
      const response = await http.post("/v3/quota/list", { prefix: base64("/big") });
      return response.status === 200 && !response.text.includes("counting") && response;
    });
    expect(list.json).toMatchObject({ quotas: [{ use: { keys: "9000", bytes: "99000" } }] });
    expect((await put("/big/more")).text).toContain("has a limit of 9000 keys and uses 9000");
  });

  it("refuses a loop that rewrites one key, until the mode space has compacted its history", async () => {
    await set("/loop/", { history_bytes: 1000 });
    const rewrite = (): Promise<HttpResponse> => put("/loop/key", "v".repeat(1000));
    await eventually("a refusal", WITHIN, async () => (await rewrite()).text.includes("bytes of history"));
    expect((await put("/other")).status).toBe(200);
    await eventually("room", WITHIN, async () => (await rewrite()).status === 200);
  });

  it("is removed under load: each write is refused whole, or done", async () => {
    await set("/load/", { keys: 5 });
    const writers = Array.from({ length: 8 }, async (_none, writer) => {
      const statuses: number[] = [];
      for (let at = 0; at < 10; at += 1) {
        if (writer === 0 && at === 5) await http.post("/v3/quota/remove", { prefix: base64("/load/") });
        statuses.push((await put(`/load/${writer}/${at}`)).status);
      }
      return statuses;
    });
    const statuses = await Promise.all(writers);
    expect(statuses[0]!.slice(5)).toEqual([200, 200, 200, 200, 200]);
    expect(new Set(statuses.flat())).toEqual(new Set([200, 429]));
    const keys = String(statuses.flat().filter((status) => status === 200).length);
    expect((await set("/load/", { keys: 5 })).json).toMatchObject({ quota: { use: { keys } } });
  });
});
