import { spawn } from "node:child_process";
import { AccessError, exactly, prefix, QuorateClient } from "@quorate/client";
import { CapturedOutput, killAndWait, run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WITHIN = { withinMs: 30_000 };
const root = { user: "root", password: "root-secret" };
const ann = { user: "ann", password: "ann-secret" };

describe("users of the client library and the command line", () => {
  let members: MemberCluster;
  let admin: QuorateClient;
  let client: QuorateClient;

  const connect = (credentials?: typeof ann): Promise<QuorateClient> =>
    QuorateClient.connect({
      servers: members.planOf("m1").natsUrl,
      cluster: members.name,
      timeoutMs: 15_000,
      ...(credentials !== undefined && { credentials }),
    });

  /** Reaches the cluster at its client address. */
  const quorate = (
    args: readonly string[],
    environment: Record<string, string> = {},
  ): Promise<ProcessResult> =>
    run(nodeExecutable, [serviceMain("quorate"), ...args, "--endpoints", members.planOf("m1").address], {
      environment,
      timeoutMs: 30_000,
    });

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1, flags: ["--bcrypt-cost", "4"] }, 1);
    members.start("m1");
    await members.leader();
    admin = await connect(root);
    await admin.auth.addUser(root.user, root.password);
    await admin.auth.addRole("root");
    await admin.auth.grantRole("root", "root");
    await admin.auth.addRole("jobs");
    await admin.auth.grantPermission("jobs", "readwrite", prefix("jobs/"));
    await admin.auth.addUser(ann.user, ann.password);
    await admin.auth.grantRole(ann.user, "jobs");
    await admin.auth.enable();
    client = await connect(ann);
  }, 60_000);

  afterAll(async () => {
    await client?.close();
    await admin?.close();
    await members?.[Symbol.asyncDispose]();
  });

  it("may use what their roles allow, with all calls", async () => {
    const jobs = client.namespace("jobs/");
    await client.put("jobs/1", "new");
    expect((await jobs.get("1"))?.text).toBe("new");
    await using lease = await client.lease(60);
    await client.put("jobs/leased", "", { lease: lease.id });
    await client.keepAliveOnce(lease.id);
    await using lock = await jobs.mutex("lock").lock();
    expect(lock.lost.aborted).toBe(false);
    await using leadership = await jobs.election("leader").campaign("ann");
    await leadership.proclaim("still ann");
    expect(await client.members()).toHaveLength(1);
    expect(await client.auth.rolesOf("ann")).toEqual(["jobs"]);
    expect(await admin.auth.permissionsOf("jobs")).toEqual([{ access: "readwrite", range: prefix("jobs/") }]);
  }, 40_000);

  it("watch what they may read, until they may no longer", async () => {
    const events = client.watch(prefix("jobs/seen/"));
    await events.started;
    await client.put("jobs/seen/1", "here");
    expect((await events.next()).value?.keyValue.text).toBe("here");
    await using informer = client.informer(prefix("jobs/seen/"), { decode: ({ text }) => text });
    await informer.synced;
    expect((await client.history("jobs/seen/1")).versions).toHaveLength(1);
    await expect(client.watch("other").next()).rejects.toMatchObject({ reason: "permission-denied" });
    await admin.auth.revokeRole("ann", "jobs");
    await expect(events.next()).rejects.toMatchObject({ reason: "permission-denied" });
    await admin.auth.grantRole("ann", "jobs");
  }, 40_000);

  it("are told why they may not do the rest", async () => {
    const reasonOf = (call: Promise<unknown>): Promise<unknown> =>
      call.then(
        () => "done",
        (error: unknown) => (error instanceof AccessError ? error.reason : error),
      );
    await using stranger = await connect({ ...ann, password: "guess" });
    await using nobody = await connect();
    expect(
      await Promise.all([
        reasonOf(client.put("other", "")),
        reasonOf(client.auth.users()),
        reasonOf(stranger.get("jobs/1")),
        reasonOf(nobody.get("jobs/1")),
      ]),
    ).toEqual(["permission-denied", "permission-denied", "wrong-password", "user-needed"]);
  }, 40_000);

  it("stay logged in when their password changes, if the client can learn the new one", async () => {
    let password = ann.password;
    await using rotating = await QuorateClient.connect({
      servers: members.planOf("m1").natsUrl,
      cluster: members.name,
      credentials: () => ({ user: "ann", password }),
    });
    await rotating.put("jobs/1", "before");
    password = "next-secret";
    await admin.auth.changePassword("ann", password);
    await Promise.all([rotating.put("jobs/1", "after"), rotating.put("jobs/2", "after")]);
    await admin.auth.changePassword("ann", ann.password);
    expect((await admin.range(exactly("jobs/1"))).keyValues[0]?.version).toBeGreaterThan(1);
  }, 40_000);

  it("log in on the command line by flags and variables", async () => {
    const get = ["get", "jobs/1", "--print-value-only"];
    const { stdout } = await quorate([...get, "--user", "ann:ann-secret"]);
    expect(stdout).toBe("after\n");
    expect((await quorate(get, { ETCDCTL_USER: "ann", ETCDCTL_PASSWORD: "ann-secret" })).stdout).toBe(stdout);
    expect(await quorate(get)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("This cluster requires authentication: --user NAME") as string,
    });
  }, 40_000);

  it("watch on the command line what they may read", async () => {
    const place = ["--endpoints", members.planOf("m1").address, "--user", "ann:ann-secret"];
    const watch = spawn(nodeExecutable, [serviceMain("quorate"), "watch", "--prefix", "jobs/", ...place]);
    const output = new CapturedOutput(watch);
    try {
      await eventually("the event", WITHIN, async () => {
        await client.put("jobs/watched", "here");
        return output.stdout.includes("jobs/watched\nhere\n");
      });
    } finally {
      await killAndWait(watch);
    }
    expect(await quorate(["watch", "other", "--user", "ann:ann-secret"])).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("permission denied") as string,
    });
  }, 40_000);

  it("let new members join", async () => {
    const { peerUrl } = members.planOf("m2");
    // The broker lets applications change no members.
    const add = ["member", "add", "m2", "--learner", "--peer-urls", peerUrl, "--user", "root:root-secret"];
    expect(await quorate(add)).toMatchObject({ exitCode: 0 });
    members.start("m2");
    await eventually("m2 to run as a member", WITHIN, async () =>
      (await admin.members()).some(({ name }) => name === "m2"),
    );
  }, 60_000);
});
