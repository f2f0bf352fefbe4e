import { QuorateClient, QuotaError } from "@quorate/client";

import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";

jest.setTimeout(120_000);

const WITHIN = { withinMs: 30_000, everyMs: 200 };
const base64 = (text: string): string => Buffer.from(text).toString("base64");

// Goal: quotas that root sets with the command hold at every member and over every protocol, and others go
// on. Method: the command speaks gRPC to m1 or m2, HTTP goes to m2, and the client library uses NATS. The
// tests build on each other.
describe("quotas in a cluster with users", () => {
  const owned = new AsyncDisposableStack();
  let cluster: MemberCluster;
  let clients: Record<"root" | "ann" | "bob", QuorateClient>;
  let metrics: HttpCaller;

  const quorate = (user: string, line: string, member = "m1"): Promise<ProcessResult> => {
    const login = [
      "--user",
      `${user}:${user}`,
      "--endpoints",
      cluster.planOf(member).address,
      "--timeout",
      "30",
    ];
    return run(nodeExecutable, [serviceMain("quorate"), ...line.split(" "), ...login], { timeoutMs: 40_000 });
  };
  const overHttp = async (name: string, path: string, body: object) => {
    const http = new HttpCaller(cluster.planOf("m2").address);
    const { token } = (await http.post("/v3/auth/authenticate", { name, password: name })).json as {
      token: string;
    };
    return http.post(path, body, { Authorization: token });
  };

  beforeAll(async () => {
    const flags = ["--bcrypt-cost", "4", "--election-timeout", "3000"];
    cluster = owned.use(await MemberCluster.plan({ members: 2, flags }));
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    metrics = new HttpCaller(address);
    cluster.start("m1");
    cluster.start("m2", "--metrics-with-names", "--listen-metrics-urls", `http://${address}`);
    await cluster.leader();
    const connect = async (user?: string): Promise<QuorateClient> =>
      owned.use(
        await QuorateClient.connect({
          cluster: cluster.name,
          servers: cluster.planOf("m1").natsUrl,
          timeoutMs: 30_000,
          ...(user !== undefined && { credentials: { user, password: user } }),
        }),
      );
    const { auth } = await connect();
    await auth.addRole("all");
    await auth.grantPermission("all", "readwrite", { start: Buffer.from("a"), end: Buffer.from("z") });
    for (const user of ["root", "ann", "bob"]) {
      await auth.addUser(user, user);
      await auth.grantRole(user, user === "root" ? "root" : "all");
    }
    await auth.enable();
    clients = { root: await connect("root"), ann: await connect("ann"), bob: await connect("bob") };
  });
  afterAll(() => owned.disposeAsync());

  it("lets only root set a quota, and only for a user who exists", async () => {
    const [set, byAnn, unknown] = await Promise.all([
      quorate("root", "quota set jobs/ --keys 1 --write-rate 1MiB/s"),
      quorate("ann", "quota set jobs/ --keys 9"),
      quorate("root", "quota set --user nobody --leases 9"),
    ]);
    expect(set.stdout).toBe("prefix jobs/: keys 0 of 1 (0 %), write-rate 1.0 MiB/s\n");
    expect([byAnn.exitCode, byAnn.stderr]).toEqual([1, expect.stringContaining("permission denied")]);
    expect([unknown.exitCode, unknown.stderr]).toEqual([1, expect.stringContaining("user name not found")]);
  });

  it("tells a program the prefix, the limit and the use", async () => {
    await clients.ann.put("jobs/1", "");
    const error = (await clients.ann.put("jobs/2", "").catch((thrown: unknown) => thrown)) as QuotaError;
    expect(error).toBeInstanceOf(QuotaError);
    expect(error).toMatchObject({
      resource: "keys",
      limit: 1,
      used: 1,
      retryMs: undefined,
      outcome: "definite",
    });
    expect(Buffer.from(error.prefix!).toString()).toBe("jobs/");
  });

  it("holds a write rate at all members and over all protocols, except for deletes", async () => {
    await clients.root.quotas.set({ prefix: "logs/" }, { writeRate: 100 });
    // This value takes the rate of the next 1,000 seconds.
    expect((await quorate("ann", `put logs/1 ${"x".repeat(100_000)}`)).stdout).toBe("OK\n");
    const text = /logs\/\\?" has a limit of 100 written bytes a second and uses \d+\. Try again in \d+ ms/;
    const overGrpc = await quorate("ann", "put logs/2 x", "m2");
    expect(overGrpc.stderr).toMatch(new RegExp(`RESOURCE_EXHAUSTED: .*${text.source}`));
    const { status, headers, text: body } = await overHttp("ann", "/v3/kv/put", { key: base64("logs/2") });
    expect([status, Number(headers.get("Retry-After")) > 800]).toEqual([429, true]);
    expect(body).toMatch(text);
    await expect(clients.ann.put("logs/2", "")).rejects.toMatchObject({
      resource: "writeRate",
      retryMs: expect.any(Number),
    });
    await clients.ann.put("other/1", "");
    await clients.ann.delete("logs/1");
  });

  it("counts the watchers of a user at fan-outs and gateways together", async () => {
    expect((await quorate("root", "quota set --user ann --watchers 2")).stdout).toBe(
      "user ann: watchers 2\n",
    );
    const watches = ["a", "b", "c", "d"].map((key) => owned.use(clients.ann.watch(key)));
    const results = await Promise.allSettled(watches.map(({ started }) => started));
    const refusal = {
      status: "rejected",
      reason: expect.objectContaining({ user: "ann", limit: 2, used: 2 }),
    };
    expect(results.filter(({ status }) => status === "rejected")).toEqual([refusal, refusal]);
    expect((await quorate("ann", "watch a", "m2")).stderr).toMatch(
      /RESOURCE_EXHAUSTED.*limit of 2 watchers and uses 2/,
    );
    await owned.use(clients.bob.watch("a")).started;
    // Each range of a watch counts as a watcher.
    await clients.root.quotas.set({ user: "root" }, { watchers: 2 });
    await expect(clients.root.watch(["a", "b", "c"]).next()).rejects.toThrow("the request would add 3");
    await clients.root.quotas.remove({ user: "root" });
  });

  it("holds a user's request rate, except for deletes and renewals", async () => {
    const { ann, bob, root } = clients;
    const { id } = await bob.grantLease(60);
    await root.quotas.set({ user: "bob" }, { requestRate: 1 });
    await eventually("a refusal", WITHIN, async () => {
      const results = await Promise.allSettled([bob.get("a"), bob.get("a"), bob.get("a")]);
      return results.some((result) => result.status === "rejected" && result.reason instanceof QuotaError);
    });
    await Promise.all([
      bob.delete("a"),
      bob.delete("b", { revision: 0 }),
      bob.keepAliveOnce(id),
      ann.get("a"),
    ]);
  });

  it("shows use against limit, and who was refused", async () => {
    await overHttp("ann", "/v3/kv/put", { key: base64("logs/2") });
    await eventually("the metrics", WITHIN, async () => {
      const { text } = await metrics.get("/metrics");
      expect(text).toContain('quorate_quota_used{kind="prefix",name="jobs/",resource="keys"} 1\n');
      expect(text).toContain('quorate_quota_used{kind="user",name="ann",resource="watchers"} 2\n');
      expect(text).toMatch(/quorate_prefix_refused_total\{prefix="logs\/",by="quota"\} [1-9]/);
      return true;
    });
    const open = await new HttpCaller(cluster.planOf("m2").address).get("/metrics");
    expect(open.text).toContain('quorate_quota_fullest_ratio{resource="keys"} 1\n');
    expect(open.text).not.toContain("jobs/");
    await eventually("top", WITHIN, async () => {
      await overHttp("ann", "/v3/kv/put", { key: base64("logs/2") });
      const { stdout } = await quorate("root", "top --limit 20");
      expect(stdout).toMatch(/SLOWED DOWN[^]*\nuser ann +0\.[1-9][^]*\nprefix jobs\/ +keys +1 +1 +100 %/);
      return true;
    });
    const [usage, doctor] = await Promise.all([quorate("ann", "usage jobs/"), quorate("root", "doctor")]);
    expect(usage.stdout).toMatch(/prefix jobs\/ +│ keys +│ 1 +│ 1 +│ 100 %/);
    expect(doctor.stdout).toContain("prefix jobs/ uses 100 % of its quota on keys");
  });

  it("lets writes go on when their quota is removed", async () => {
    expect((await quorate("root", "quota remove logs/")).stdout).toBe("Quota removed\n");
    const { quotas } = JSON.parse((await quorate("root", "quota list -w json")).stdout) as {
      quotas: object[];
    };
    expect(quotas).toMatchObject([
      { prefix: "jobs/", limits: { keys: 1 }, use: { keys: 1 } },
      { user: "ann" },
      { user: "bob" },
    ]);
    expect((await overHttp("ann", "/v3/kv/put", { key: base64("logs/2") })).status).toBe(200);
  });
});
