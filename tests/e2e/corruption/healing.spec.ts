import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { brokerOf } from "../../harness/process-tree";
import { corruptData } from "./disk-corruption";

const WITHIN_MS = 60_000;
const key = Buffer.from("kept");

// Goal: with --auto-heal, corrupt data need neither a person nor a supervisor. Method: real members, started
// once each.
describe("three members with --auto-heal", () => {
  let cluster: MemberCluster;

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 3, flags: ["--auto-heal", "--election-timeout", "500"] });
    cluster.startInitialMembers();
    await cluster.leader();
    await through("m1", (client) => client.put({ key, value: Buffer.from("acknowledged") }));
  }, WITHIN_MS);

  afterAll(() => cluster?.[Symbol.asyncDispose]());

  it("replace a member whose log is corrupt, and keep its data", async () => {
    const before = await idOf("m2");
    await cluster.kill("m2");
    corruptData.logManifest(nodeDir("m2"));
    cluster.start("m2");

    expect(await healed("m2")).not.toBe(before);
    expect(existsSync(join(nodeDir("m2"), "set-aside-1", "state", "CURRENT"))).toBe(true);
  }, 90_000);

  it("replace a member whose young log has lost the only file with its rows", async () => {
    const before = await idOf("m3");
    await cluster.kill("m3");
    corruptData.logWalRemoved(nodeDir("m3"));
    cluster.start("m3");

    expect(await healed("m3")).not.toBe(before);
  }, 90_000);

  it("fetch a corrupt state again under the same id", async () => {
    const before = await idOf("m1");
    await cluster.kill("m1");
    writeFileSync(join(nodeDir("m1"), "state", "CURRENT"), "rubbish");
    cluster.start("m1");

    expect(await healed("m1")).toBe(before);
    expect(existsSync(join(nodeDir("m1"), "state.damaged-1"))).toBe(true);
  }, 90_000);

  it("wait for their own broker when it ends, and don't try those of the others", async () => {
    process.kill(brokerOf(cluster.pidOf("m1")!)!, "SIGKILL");
    await eventually("a new broker", { withinMs: WITHIN_MS }, () =>
      cluster.logOf("m1").includes("the broker ended"),
    );
    await healed("m1");

    expect(cluster.logOf("m2") + cluster.logOf("m3")).not.toContain("authentication error");
  }, 90_000);

  /**
   * Waits until the member has the data and is one of three voters, without alarms.
   *
   * @returns Its id.
   */
  function healed(name: string): Promise<string> {
    return eventually(`${name} to be healed`, { withinMs: WITHIN_MS }, () =>
      through(name, async (client) => {
        const { header, isLearner, errors } = await client.status(1000);
        const { members } = await client.memberList();
        const { kvs } = await client.range({ key, serializable: true });
        expect({ isLearner, errors, value: kvs[0]?.value?.toString() }).toEqual({
          isLearner: false,
          errors: [],
          value: "acknowledged",
        });
        expect(members.map((member) => `${member.name} ${member.isLearner}`).sort()).toEqual([
          "m1 false",
          "m2 false",
          "m3 false",
        ]);
        return `${header?.memberId}`;
      }),
    ).catch((error: unknown) => {
      throw new Error(cluster.initialMembers.map((each) => cluster.logOf(each)).join("\n"), { cause: error });
    });
  }

  function idOf(name: string): Promise<string> {
    return through(name, async (client) => `${(await client.status()).header?.memberId}`);
  }

  function nodeDir(name: string): string {
    return join(cluster.planOf(name).dataDir, "member");
  }

  async function through<T>(name: string, use: (client: EtcdClient) => Promise<T>): Promise<T> {
    const client = new EtcdClient({ address: cluster.planOf(name).address });
    try {
      return await use(client);
    } finally {
      client.close();
    }
  }
});
