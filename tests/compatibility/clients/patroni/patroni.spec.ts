import { chmod } from "node:fs/promises";

import { succeed } from "../../../harness/child-process";
import { HttpCaller } from "../../../harness/http-caller";
import { eventually } from "../../../harness/eventually";
import { MemberCluster } from "../../../harness/member-cluster";
import { leaderOf } from "../../../harness/member-states";
import { QuorateCluster } from "../../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../../harness/temporary-directory";
import { enableUsers, ROOT_LOGIN } from "../users";
import { missingForPatroni, PatroniNode, type PatroniMember, type PatroniTiming } from "./patroni-node";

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

// Unmodified Patroni, which logs in with a password, and whose leader key decides which PostgreSQL takes
// writes. The tests build on each other.
describeWithPatroni("two servers of PostgreSQL under Patroni", () => {
  let cluster: QuorateCluster;
  let directory: TemporaryDirectory;
  let nodes: readonly PatroniNode[];

  beforeAll(async () => {
    cluster = await QuorateCluster.start({ members: 3, gateways: 2 });
    await enableUsers(cluster.address(), "/service/");
    directory = await temporaryDirectory("patroni");
    await chmod(directory.path, 0o755); // PostgreSQL's user needs access to this directory.
    const gateways = ["gateway1", "gateway2"].map((name) => cluster.address(name));
    nodes = await Promise.all(["a", "b"].map((name) => PatroniNode.create(directory.path, name, gateways)));
    for (const node of nodes) node.start();
  });

  afterAll(async () => {
    for (const node of nodes ?? []) await node.kill();
    await directory?.[Symbol.asyncDispose]();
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
      await cluster.control("kill", victim);
      const before = renewals();
      await eventually("the primary to renew its lock", { withinMs: 20_000 }, () => renewals() > before + 2);
      await cluster.control("start", victim);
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

/** Waits until both members say that either of them may be lost. */
async function untilWitnessOpen(members: MemberCluster): Promise<void> {
  for (const { address } of members.plans)
    await eventually("an open witness", { withinMs: 120_000, everyMs: 200 }, async () => {
      const { text } = await new HttpCaller(address).get("/metrics");
      return (
        text.includes("\nquorate_witness_available 1\n") &&
        text.includes("\nquorate_witness_claimed 0\n") &&
        (await new HttpCaller(address).get("/health")).text.includes('"reason":""')
      );
    });
}

/**
 * Starts two members with a witness, and beside each a Patroni of the same name that uses only this member.
 */
async function twoSites(
  stack: AsyncDisposableStack,
  flags: readonly string[] = [],
  timing?: PatroniTiming,
): Promise<{ members: MemberCluster; nodes: readonly PatroniNode[] }> {
  const directory = stack.use(await temporaryDirectory("patroni"));
  const witness = stack.use(await temporaryDirectory("witness"));
  await chmod(directory.path, 0o755);
  const members = stack.use(
    await MemberCluster.plan({ members: 2, flags: [`--witness=file://${witness.path}`, ...flags] }),
  );
  members.startInitialMembers();
  await untilWitnessOpen(members);
  await enableUsers(members.plans[0]!.address, "/service/");
  const nodes = await Promise.all(
    members.plans.map(({ name, address }) => PatroniNode.create(directory.path, name, [address], timing)),
  );
  for (const node of nodes) stack.adopt(node, () => node.kill()).start();
  return { members, nodes };
}

/** Moves the leadership of the store to this member. */
async function lead(members: MemberCluster, name: string): Promise<void> {
  const endpoints = members.plans.map(({ address }) => address).join();
  const quorate = (...words: readonly string[]): Promise<string> =>
    succeed(nodeExecutable, [
      serviceMain("quorate"),
      ...words,
      `--endpoints=${endpoints}`,
      `--user=${ROOT_LOGIN}`,
    ]);
  const rows = (await quorate("member", "list")).split("\n").map((line) => line.split(", "));
  await quorate("move-leader", rows.find((row) => row[2] === name)![0]!);
  await eventually(`${name} to lead`, { withinMs: 60_000, everyMs: 200 }, async () => {
    const { text } = await new HttpCaller(members.planOf(name).address).get("/metrics");
    return text.includes("\netcd_server_is_leader 1\n");
  });
}

describeWithPatroni("two sites, each with PostgreSQL and one member, and a witness", () => {
  it("keep their primary through the loss of the other site, whichever member has led", async () => {
    await using stack = new AsyncDisposableStack();
    // Patroni's installers set this election timeout. `ttl` and `retry_timeout` are Patroni's defaults. With
    // its `loop_wait` of 10 s, a request could miss most of the failover by chance.
    const timing = { ttl: 30, loop_wait: 1, retry_timeout: 10 };
    const { members, nodes } = await twoSites(stack, ["--election-timeout=5000"], timing);
    const { primary, replica, timeline } = await pair(nodes);
    await primary.sql("CREATE TABLE orders (id integer)");
    const renewals = (): number => primary.log.split("the leader with the lock").length;

    for (const [round, leader] of [replica, primary].entries()) {
      await untilWitnessOpen(members);
      await lead(members, leader.name);
      await Promise.all([replica.kill(), members.kill(replica.name)]);
      const before = renewals();
      await eventually("the primary to renew its lock", { withinMs: 60_000 }, () => renewals() > before + 2);
      expect(primary.log).not.toMatch(/demot/i);
      await primary.sql(`INSERT INTO orders VALUES (${round})`);

      members.start(replica.name);
      replica.start();
      const after = await pair(nodes);
      expect([after.primary.name, after.timeline]).toEqual([primary.name, timeline]);
      await untilReplicated(replica, round + 1);
    }
    expect(primary.log).not.toMatch(/demot/i);
  }, 480_000);

  it("fail over when the primary's site is lost, and take that site back", async () => {
    await using stack = new AsyncDisposableStack();
    const { members, nodes } = await twoSites(stack);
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
