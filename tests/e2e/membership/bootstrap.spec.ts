import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";

const WITHIN_MS = 60_000;
/** Exit code of a member that needs an operator. */
const DATA_DIRECTORY = 73;

// Goal: no operation on initial members replaces or abandons the last copy of the data by accident. Method:
// two of three initial members lose their disks. The tests build on each other.
describe("initial members that lost their disks", () => {
  let members: MemberCluster;

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 3 });
    members.startInitialMembers();
    await members.leader();
    // The tests expect revision 2, so the put must not be repeated.
    await withClient("m1", (client) => client.range({ key: Buffer.from("only") }));
    await withClient("m1", (client) =>
      client.put({ key: Buffer.from("only"), value: Buffer.from("copy") }, WITHIN_MS),
    );
    await Promise.all(members.initialMembers.map((name) => members.stop(name)));
    for (const name of ["m2", "m3"]) await members.wipe(name);
  }, 120_000);

  afterAll(() => members?.[Symbol.asyncDispose](), 30_000);

  /**
   * Each attempt has a new connection, because a refused client waits longer each time before it tries again.
   */
  function withClient<T>(name: string, call: (client: EtcdClient) => Promise<T>): Promise<T> {
    return eventually(`${name} to answer`, { withinMs: WITHIN_MS, everyMs: 200 }, async () => {
      const client = new EtcdClient({ address: members.planOf(name).address });
      try {
        return await call(client);
      } finally {
        client.close();
      }
    });
  }

  function logs(name: string, text: string): Promise<unknown> {
    return eventually(`${name} to log "${text}"`, { withinMs: WITHIN_MS }, () =>
      members.logOf(name).includes(text),
    );
  }

  it("wait for the initial member with the data, and serve nothing", async () => {
    members.start("m2");
    members.start("m3");
    await logs(
      "m2",
      "waiting for m1: a new cluster begins only when every initial member has said that it is empty",
    );
    await logs("m2", "--initial-cluster-without m1");
    await expect(new HttpCaller(members.planOf("m2").address).get("/readyz")).rejects.toThrow();
  }, 90_000);

  it("never vote with it, and all of them name the initial member with the data", async () => {
    members.start("m1");
    await logs("m1", '"emptyDisks":"m2, m3"');
    await logs("m2", "this member has lost its data. They are on m1 (revision 2,");
    expect(members.logOf("m1")).toContain(`quorate recover --data-dir ${members.planOf("m1").dataDir}`);
    expect(members.logOf("m1")).not.toContain('"role":"leader"');
    await Promise.all(members.initialMembers.map((name) => members.kill(name)));
  }, 90_000);

  it("start a cluster without it on request, and it keeps its data and stays out", async () => {
    for (const name of ["m2", "m3"]) members.start(name, "--initial-cluster-without", "m1");
    await withClient("m2", async (client) => {
      expect((await client.range({ key: Buffer.from("only") })).kvs).toEqual([]);
      return true;
    });
    members.start("m1");
    expect(await members.ended("m1")).toBe(DATA_DIRECTORY);
    expect(members.logOf("m1")).toMatch(
      /began another cluster named stacked, without the data of m1 \(revision 2,/,
    );
    expect(members.logOf("m1")).toContain("may be the only copy");
  }, 120_000);

  it("leave a copy that one command turns into a new cluster", async () => {
    members.start("m1", "--force-new-cluster", "--initial-cluster-token", "survivor");
    const found = await withClient("m1", (client) => client.range({ key: Buffer.from("only") }));
    expect(found.kvs.map(({ value }) => Buffer.from(value ?? []).toString())).toEqual(["copy"]);
  }, 90_000);
});
