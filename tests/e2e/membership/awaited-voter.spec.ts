import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WAIT = { withinMs: 60_000, everyMs: 200 };
const KEY = { key: "aw==" };
const VALUE = "dg==";

interface JsonResponse {
  readonly member: { readonly ID: string };
  readonly members: readonly unknown[];
  readonly kvs: readonly { readonly value: string }[];
}

async function post(cluster: MemberCluster, name: string, path: string, body: object): Promise<JsonResponse> {
  const url = `http://${cluster.planOf(name).address}/v3/${path}`;
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return (await response.json()) as JsonResponse;
}

async function writeAt(cluster: MemberCluster, name: string, key = KEY): Promise<void> {
  await eventually(`a write at ${name}`, WAIT, () => post(cluster, name, "kv/put", { ...key, value: VALUE }));
}

/** The member takes a write, has the first one, and lists so many members. */
async function expectServing(cluster: MemberCluster, name: string, members: number): Promise<void> {
  await writeAt(cluster, name, { key: "bGF0ZXI=" });
  expect((await post(cluster, name, "kv/range", KEY)).kvs).toMatchObject([{ value: VALUE }]);
  expect((await post(cluster, name, "cluster/member/list", {})).members).toHaveLength(members);
}

/** @returns The id of the new voter, which is the last of the plans. */
async function addVoter(cluster: MemberCluster): Promise<string> {
  const peerURLs = [cluster.plans.at(-1)!.peerUrl];
  return BigInt((await post(cluster, "m1", "cluster/member/add", { peerURLs })).member.ID).toString(16);
}

/** @returns All that the command prints, without the line breaks and borders of tables. */
async function quorate(cluster: MemberCluster, ...words: readonly string[]): Promise<string> {
  const args = [serviceMain("quorate"), ...words, "--endpoints", cluster.planOf("m1").address];
  const { stdout, stderr } = await run(nodeExecutable, args, { timeoutMs: WAIT.withinMs });
  return `${stdout}${stderr}`.replace(/[\s│]+/g, " ");
}

/**
 * Waits until m1 says in its log that the voter costs the majority.
 *
 * @returns The line.
 */
function loggedAdvice(cluster: MemberCluster, id: string): Promise<string> {
  return eventually("m1 to tell the way out", WAIT, () =>
    cluster
      .logOf("m1")
      .split("\n")
      .find((line) => line.includes(`member ${id} was added as a voter, and has never started`)),
  );
}

// Goal: a voter starts although the cluster has no majority without it. If it never comes, the operator is
// told the way out.
describe("a voter that a majority needs", () => {
  it.concurrent(
    "starts as an initial member that was left out, while another initial member is down",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 3 });
      for (const name of ["m1", "m2"]) cluster.start(name, "--initial-cluster-without", "m3");
      await writeAt(cluster, "m1");
      await cluster.kill("m2");

      cluster.start("m3");

      await expectServing(cluster, "m3", 3);
    },
    180_000,
  );

  it.concurrent(
    "never comes to a single member, which tells how to go on alone",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 1 }, 1);
      cluster.startInitialMembers();
      await writeAt(cluster, "m1");
      const id = await addVoter(cluster);

      const texts = [await loggedAdvice(cluster, id)];
      for (const words of [["doctor"], ["status"], ["member", "remove", id, "--timeout", "2"]])
        texts.push(await quorate(cluster, ...words));
      for (const text of texts) {
        expect(text).toContain(`member ${id} was added as a voter, and has never started`);
        expect(text).toContain("once with --force-new-cluster (a raft-node also needs a new --cluster-id");
        expect(text).not.toContain("member remove");
      }

      for (const once of [["--force-new-cluster"], []]) {
        await cluster.stop("m1");
        cluster.start("m1", ...once, "--initial-cluster-token", "alone");
        await expectServing(cluster, "m1", 1);
      }
    },
    180_000,
  );

  it.concurrent(
    "is missing beside a member that is down: it is removed when that one is back, or it starts",
    async () => {
      await using cluster = await MemberCluster.plan({ members: 2 }, 1);
      cluster.startInitialMembers();
      await writeAt(cluster, "m1");
      await writeAt(cluster, "m2");
      const id = await addVoter(cluster);
      await writeAt(cluster, "m1"); // m1 has applied the addition
      await cluster.kill("m2");

      const remedy = `start the voters that are down, and then remove it: quorate member remove ${id}`;
      expect(await loggedAdvice(cluster, id)).toContain(remedy);
      cluster.start("m2");
      await writeAt(cluster, "m2");
      expect(await quorate(cluster, "member", "remove", id)).toContain("removed from cluster");
      await expectServing(cluster, "m2", 2);

      await addVoter(cluster);
      await writeAt(cluster, "m1");
      await cluster.kill("m2");
      cluster.start("m3");
      await expectServing(cluster, "m3", 3);
    },
    180_000,
  );
});
