import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { TcpLink } from "../../harness/tcp-link";

const HOST = "127.0.0.2";
const SOON = { withinMs: 30_000, everyMs: 200 };

// Goal: a member whose broker is cut off from the others counts as cut off, although its direct connections
// still work.
describe("a member whose broker is cut off", () => {
  const cleanUp = new AsyncDisposableStack();
  const links = new Map<number, TcpLink>();
  let cluster: MemberCluster;

  beforeAll(async () => {
    const open = async (port: number): Promise<void> =>
      void links.set(port, cleanUp.use(await TcpLink.open(port, { host: HOST, port })));
    cluster = cleanUp.use(await MemberCluster.plan({ members: 3, advertised: { host: HOST, open } }));
    cluster.startInitialMembers();
  });
  afterAll(() => cleanUp.disposeAsync());

  function cutBrokerOf(cut: string): void {
    for (const { name, peerUrl } of cluster.plans) {
      const link = links.get(Number(new URL(peerUrl).port))!;
      if (name === cut) link.cut();
      else link.cutFrom(new RegExp(`"server_name":"${cut}\\b`));
    }
  }

  async function isReady(name: string): Promise<boolean> {
    return (await new HttpCaller(cluster.planOf(name).address).get("/readyz")).status === 200;
  }

  async function stateOf(name: string): Promise<string> {
    const client = new EtcdClient({ address: cluster.planOf(name).address });
    const put = client.put({ key: Buffer.from(name), value: Buffer.from("v") }, 2000);
    const [takesPuts, ready] = await Promise.all([
      put.then(Boolean, () => false).finally(() => client.close()),
      isReady(name),
    ]);
    return `${ready ? "ready" : "not ready"}, ${takesPuts ? "takes puts" : "takes no puts"}`;
  }

  /** Waits until only the member `cut` is out of service. */
  async function untilOnlyOut(cut: string | undefined): Promise<void> {
    const wanted = cluster.initialMembers.map((name) =>
      name === cut ? "not ready, takes no puts" : "ready, takes puts",
    );
    await eventually(`${cut ?? "no member"} to be out of service`, SOON, async () => {
      expect(await Promise.all(cluster.initialMembers.map(stateOf))).toEqual(wanted);
      return true;
    });
  }

  it.each(["leader", "follower"])(
    "is not ready as a %s, while the others take puts, and comes back with its broker",
    async (role) => {
      // No put comes before the first cut. So reads have a direct way to the leader, and puts have none.
      await eventually("all members to be ready", SOON, async () =>
        (await Promise.all(cluster.initialMembers.map(isReady))).every(Boolean),
      );
      const leader = await cluster.leader();
      const cut = cluster.initialMembers.find((name) => (name === leader) === (role === "leader"))!;

      cutBrokerOf(cut);
      try {
        await untilOnlyOut(cut);
      } finally {
        for (const link of links.values()) link.heal();
      }
      await untilOnlyOut(undefined);
    },
    150_000,
  );
});
