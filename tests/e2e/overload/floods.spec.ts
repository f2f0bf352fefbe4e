import { connect, type Socket } from "node:net";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { flood, FLOOD_PROTOCOLS } from "../../harness/flood";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";

const CONNECTIONS_MAX = 1000;
const CALLERS = 100;
const PUTS = 10;
/** Generous: the floods and the other client share this process and a small machine with the member. */
const PROGRESS_MS = 50_000;
const PUT = { key: Buffer.from("k"), value: Buffer.from("v") };

// Goal: whatever one client sends, another one still gets answers. tests/performance/fairness.bench.ts
// measures how much slower they are.
describe("a member that one client floods", () => {
  let members: MemberCluster;
  let other: EtcdClient;

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1, flags: ["--max-connections", `${CONNECTIONS_MAX}`] });
    members.start("m1");
    await members.leader();
    other = new EtcdClient({ address: members.planOf("m1").address });
  }, 60_000);

  afterAll(async () => {
    other?.close();
    await members?.[Symbol.asyncDispose]();
  });

  /**
   * Returns how often the limits were reached that a silent client can reach. Which one it is depends on the
   * speed of the machine.
   */
  async function silentClientsCounted(): Promise<number> {
    const { text } = await new HttpCaller(members.planOf("m1").address).get("/metrics");
    const limits = /^quorate_gateway_limits_reached_total{limit="(?:.*connections|first-bytes)"} (\d+)$/gm;
    return [...text.matchAll(limits)].reduce((sum, [, count]) => sum + Number(count), 0);
  }

  /** Makes puts one after another, each with a new value. */
  async function makesProgress(): Promise<void> {
    const startedAt = performance.now();
    for (let at = 0; at < PUTS; at += 1) await other.put({ ...PUT, value: Buffer.from(`${at}`) });
    expect(performance.now() - startedAt).toBeLessThan(PROGRESS_MS);
  }

  it("with silent connections serves new clients", async () => {
    const { hostname: host, port } = new URL(`http://${members.planOf("m1").address}`);
    const silent: Socket[] = [];
    let closed = 0;
    for (let at = 0; at < 2 * CONNECTIONS_MAX; at += 1) {
      const socket = connect({ host, port: Number(port) });
      socket.on("error", () => undefined).on("close", () => (closed += 1));
      silent.push(socket);
    }
    await eventually("most of them to be closed", { withinMs: PROGRESS_MS }, () => closed > CONNECTIONS_MAX);
    const late = new EtcdClient({ address: members.planOf("m1").address });
    await late.put(PUT);
    late.close();
    expect(await silentClientsCounted()).toBeGreaterThan(CONNECTIONS_MAX);
    for (const socket of silent) socket.destroy();
  });

  it.each(FLOOD_PROTOCOLS)("with requests over %s serves another client", async (way) => {
    const { address, natsUrl } = members.planOf("m1");
    let isOver = false;
    const responses = flood(
      { protocol: way, address, natsUrl, cluster: members.name, callers: CALLERS },
      () => isOver,
    );
    await makesProgress();
    isOver = true;
    expect(await responses).toBeGreaterThan(CALLERS);
  });
});
