import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "nats";

import { ANY_MARK } from "@quorate/lineage";
import { encodeLeaderNotice, type LeaderNotice } from "@quorate/wire";
import { startNatsServer } from "@quorate/testing";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { ManagedProcess } from "../../harness/managed-process";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const SOON = { withinMs: 40_000, everyMs: 100 };
const KEY = Buffer.from("key");

// Goal: services apart serve one cluster, although another one of the same name uses their broker.
describe("services that meet a second cluster of their name", () => {
  const cleanUp = new AsyncDisposableStack();
  const processes = new Map<string, ManagedProcess>();
  let directory: string;
  let natsUrl: string;
  let pages: HttpCaller;
  let client: EtcdClient;

  function start(service: string, name: string, flags: readonly string[]): void {
    const common = ["--name", name, "--cluster", "twice", "--nats-url", natsUrl];
    const command = [nodeExecutable, serviceMain(service), ...common, ...flags];
    const kept = new ManagedProcess({ command, logPath: join(directory, `${name}.log`) });
    cleanUp.defer(() => kept.kill());
    processes.set(name, kept);
    kept.start();
  }

  function startNode(name: string, id: string): void {
    start("raft-node", name, [
      ...["--member-id", `a${id}`, "--cluster-id", `c${id}`, "--data-dir", join(directory, name)],
      ...["--initial-cluster", `${name}=a${id}`, "--initial-cluster-state", "new", "--ballast-bytes", "0"],
    ]);
  }

  const logOf = (name: string): string => readFileSync(join(directory, `${name}.log`), "utf8");
  const backups = (): string[] => readdirSync(join(directory, "store/twice"));
  const valueOfKey = async (): Promise<string | undefined> =>
    (await client.range({ key: KEY })).kvs?.[0]?.value?.toString();
  const untilReady = (): Promise<boolean> =>
    eventually("the gateway to be ready", SOON, async () => (await pages.get("/readyz")).status === 200);
  const untilReported = (): Promise<boolean> =>
    eventually("the report", SOON, async () => (await pages.get("/readyz/one_cluster")).status === 503);

  beforeAll(async () => {
    directory = cleanUp.use(await temporaryDirectory("two-clusters")).path;
    const broker = await startNatsServer();
    cleanUp.defer(() => broker.stop());
    natsUrl = broker.url;
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    // An initial member begins no cluster while it hears another one. So the empty cluster begins first, and
    // comes back later.
    startNode("empty", "2");
    await eventually("the empty cluster", SOON, () => logOf("empty").includes('"role":"leader"'));
    await processes.get("empty")!.kill();
    startNode("real", "1");
    start("kv-gateway", "gateway", ["--listen-client-urls", `http://${address}`]);
    start("watch-fanout", "fanout", []);
    pages = new HttpCaller(address);
    await untilReady();
    client = cleanUp.adopt(new EtcdClient({ address }), (opened) => opened.close());
    await client.put({ key: KEY, value: Buffer.from("real") });
    const schedules = ["--incremental-schedule", "* * * * * *", "--verify-schedule", "off"];
    start("backup-agent", "agent", ["--target", join(directory, "store"), ...schedules]);
    await eventually("a backup", SOON, () => logOf("agent").includes("backed up"));
  }, 90_000);
  afterAll(() => cleanUp.disposeAsync(), 30_000);

  it("stay with their cluster, and report the other one until it is gone", async () => {
    processes.get("empty")!.start();
    await untilReported();
    expect((await pages.get("/health")).text).toMatch(/"false".*TWO CLUSTERS: .*empty \(cluster c2\)/);
    for (const path of ["/livez", "/health?serializable=true"])
      expect((await pages.get(path)).status).toBe(200);
    expect(await valueOfKey()).toBe("real");
    for (const name of ["gateway", "fanout", "agent"])
      await eventually(`the log of ${name}`, SOON, () =>
        /choose the one that stays.*TWO CLUSTERS/.test(logOf(name)),
      );

    await processes.get("empty")!.kill();
    await untilReady();
    expect((await pages.get("/health")).status).toBe(200);
  }, 120_000);

  it("neither serve nor back up an empty cluster while their own is down", async () => {
    const before = backups();
    await processes.get("real")!.kill();
    processes.get("empty")!.start();
    await untilReported();
    await eventually("the agent to refuse", SOON, () =>
      logOf("agent").includes("may have started without its data"),
    );
    expect(backups()).toEqual(before);
    await expect(client.put({ key: KEY, value: Buffer.from("lost") }, 1000)).rejects.toThrow();
  }, 120_000);

  it("change to a successor without ending", async () => {
    // Only `quorate recover` makes a successor, and it needs members. So the test says in the node's name
    // that it is one.
    const nats = cleanUp.adopt(await connect({ servers: natsUrl }), (opened) => opened.close());
    const lineage = { clusterId: 0xc2n, ancestors: [{ clusterId: 0xc1n, mark: ANY_MARK }] };
    const notice = encodeLeaderNotice({
      sender: 0xa3n,
      term: 1,
      leader: 0xa2n,
      lineage,
    } as unknown as LeaderNotice);
    nats.subscribe("q.twice.leader", { callback: (_, message) => void message.respond(notice) });
    await untilReady();
    expect(await valueOfKey()).toBeUndefined();
    expect([...processes.values()].flatMap(({ unrequestedExits: ownExits }) => ownExits)).toEqual([]);
  }, 120_000);
});
