import { chmod } from "node:fs/promises";

import { HttpCaller } from "../../harness/http-caller";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { leaderOf } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { temporaryFolder, type TemporaryFolder } from "../../harness/temporary-folder";
import { enableUsers } from "../users";
import { missingForPatroni, PatroniNode, type PatroniMember } from "./patroni-node";

jest.setTimeout(120_000);

const missing = missingForPatroni();
if (missing.length > 0) console.warn(`Skipped Patroni, which needs ${missing.join(", ")}.`);

const hasRole =
  (role: PatroniMember["role"]) =>
  (member: PatroniMember): boolean =>
    member.role === role && ["running", "streaming"].includes(member.state);

/** Waits until one server is the primary and the other one follows it. */
async function pair(
  nodes: readonly PatroniNode[],
): Promise<{ primary: PatroniNode; replica: PatroniNode; timeline: number }> {
  return await eventually("a primary with a replica", { withinMs: 60_000, everyMs: 200 }, async () => {
    const members = await nodes[0]!.members().catch(() => []);
    const [primary, replica] = [members.find(hasRole("leader")), members.find(hasRole("replica"))];
    if (primary?.timeline === undefined || replica?.timeline !== primary.timeline) return undefined;
    const named = (name: string): PatroniNode => nodes.find((node) => node.name === name)!;
    return { primary: named(primary.name), replica: named(replica.name), timeline: primary.timeline };
  });
}

const untilReplicated = (at: PatroniNode, rows: number): Promise<unknown> =>
  eventually(`${rows} rows`, { withinMs: 20_000, everyMs: 100 }, async () => {
    return (await at.sql("SELECT count(*) FROM orders").catch(() => "")) === `${rows}`;
  });

const describeWithPatroni = missing.length === 0 ? describe : describe.skip;

// Unmodified Patroni, which logs in with a password, and whose leader key decides which PostgreSQL takes writes. The tests build on each other.
describeWithPatroni("two servers of PostgreSQL under Patroni", () => {
  let cluster: QuorateCluster;
  let folder: TemporaryFolder;
  let nodes: readonly PatroniNode[];

  beforeAll(async () => {
    cluster = await QuorateCluster.start({ members: 3, gateways: 2 });
    await enableUsers(cluster.address(), "/service/");
    folder = await temporaryFolder("patroni");
    await chmod(folder.path, 0o755); // PostgreSQL's user needs access to this folder.
    const gateways = ["gateway1", "gateway2"].map((name) => cluster.address(name));
    nodes = await Promise.all(["a", "b"].map((name) => PatroniNode.create(folder.path, name, gateways)));
    for (const node of nodes) node.start();
  });

  afterAll(async () => {
    for (const node of nodes ?? []) await node.kill();
    await folder?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  it("agree on a primary", async () => {
    const { primary, replica } = await pair(nodes);
    await primary.sql("CREATE TABLE orders AS SELECT generate_series(1, 100) AS id");
    await untilReplicated(replica, 100);
    await expect(replica.sql("INSERT INTO orders VALUES (0)")).rejects.toThrow(/read-only/);
  });

  it("keep their primary while the store loses its leader and a gateway", async () => {
    const { primary, timeline } = await pair(nodes);
    const renewals = (): number => primary.log.split("the leader with the lock").length;
    for (const victim of [await leaderOf(cluster, 20_000), "gateway1", "gateway2"]) {
      await cluster.tell("kill", victim);
      const before = renewals();
      await eventually("the primary to renew its lock", { withinMs: 20_000 }, () => renewals() > before + 2);
      await cluster.tell("start", victim);
    }
    const after = await pair(nodes);
    expect([after.primary.name, after.timeline]).toEqual([primary.name, timeline]);
    expect(primary.log).not.toContain("demot");
  });

  it("replace a lost primary, which comes back as a replica", async () => {
    const { primary: lost, replica: next } = await pair(nodes);
    await lost.kill();
    await eventually("the replica to take writes", { withinMs: 60_000, everyMs: 200 }, () =>
      next.sql("INSERT INTO orders VALUES (101)").then(
        () => true,
        () => false,
      ),
    );
    lost.start();
    await untilReplicated(lost, 101);
    expect((await pair(nodes)).primary).toBe(next);
  });
});

describeWithPatroni("two sites, each with PostgreSQL and one member, and a witness", () => {
  it("fail over when the primary's site is lost, and take that site back", async () => {
    await using stack = new AsyncDisposableStack();
    const [folder, witness] = [
      stack.use(await temporaryFolder("patroni")),
      stack.use(await temporaryFolder("witness")),
    ];
    await chmod(folder.path, 0o755);
    const members = stack.use(
      await MemberCluster.plan({ members: 2, flags: [`--witness=file://${witness.path}`] }),
    );
    members.startFounders();
    for (const { address } of members.plans)
      await eventually("an open witness", { withinMs: 60_000, everyMs: 200 }, async () =>
        (await new HttpCaller(address).post("/v3/maintenance/status", {})).text.includes('"witness":"open"'),
      );
    await enableUsers(members.plans[0]!.address, "/service/");
    const nodes = await Promise.all(
      members.plans.map(({ name, address }) => PatroniNode.create(folder.path, name, [address])),
    );
    for (const node of nodes) stack.adopt(node, () => node.kill()).start();
    const { primary: lost, replica: next } = await pair(nodes);
    await lost.sql("CREATE TABLE orders AS SELECT generate_series(1, 100) AS id");
    await untilReplicated(next, 100);

    await Promise.all([lost.kill(), members.kill(lost.name)]);
    await eventually("the replica to take writes", { withinMs: 60_000, everyMs: 200 }, async () => {
      await next.sql("INSERT INTO orders VALUES (101)");
      return true;
    });
    members.start(lost.name);
    lost.start();
    await untilReplicated(lost, 101);
    expect((await pair(nodes)).primary).toBe(next);
  }, 240_000);
});
