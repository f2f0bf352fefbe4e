import type { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { leaderOf } from "../../harness/member-states";
import type { QuorateCluster } from "../../harness/quorate-cluster";
import { LoadedCluster, WITHOUT_QUORUM } from "../support/loaded-cluster";
import type { WriteLoad } from "../support/write-load";

const recoveryMaxMs = 20_000;

// All faults hit one cluster, so that later tests show the corruption of earlier ones.
describe("a cluster of three members", () => {
  let scene: LoadedCluster;
  let cluster: QuorateCluster;
  let client: EtcdClient;

  beforeAll(async () => {
    scene = await LoadedCluster.start({ members: 3 }, recoveryMaxMs);
    ({ cluster, client } = scene);
  }, 60_000);

  afterAll(async () => {
    await scene?.[Symbol.asyncDispose]();
  }, 30_000);

  it("loses no acknowledged write when its leader is killed under load", async () => {
    const load = scene.load("leader-killed/", 32);
    await load.untilAcknowledged(200, recoveryMaxMs);
    const leader = await leaderOf(cluster, recoveryMaxMs);
    await cluster.control("kill", leader);
    await load.untilAcknowledged(200, recoveryMaxMs);
    await load.stop();
    report("leader killed", load);

    expect(await load.violations()).toEqual([]);
    expect(await leaderOf(cluster, recoveryMaxMs)).not.toBe(leader);
    expect(unexpected(load)).toEqual([]);
    await cluster.control("start", leader);
    await scene.expectAllAlike();
  }, 90_000);

  it("replaces a paused leader, which then doesn't answer with old data", async () => {
    const key = Buffer.from("paused");
    await client.put({ key, value: Buffer.from("before") });
    const leader = await leaderOf(cluster, recoveryMaxMs);
    const load = scene.load("leader-paused/", 8);
    await load.untilAcknowledged(100, recoveryMaxMs);
    await cluster.control("pause", leader);
    await load.untilAcknowledged(100, recoveryMaxMs);
    await eventually("a write without the paused member", { withinMs: recoveryMaxMs }, () =>
      client.put({ key, value: Buffer.from("after") }),
    );
    await cluster.control("resume", leader);
    const reads = await Promise.all(Array.from({ length: 50 }, () => client.range({ key })));
    await load.untilAcknowledged(100, recoveryMaxMs);
    await load.stop();
    report("leader paused", load);

    expect(new Set(reads.map(({ kvs }) => Buffer.from(kvs[0]?.value ?? []).toString()))).toEqual(
      new Set(["after"]),
    );
    expect(await load.violations()).toEqual([]);
    await scene.expectAllAlike();
  }, 90_000);

  it("serves without one member, and without two responses only serializable reads and is not ready", async () => {
    const load = scene.load("members-lost/", 4);
    await load.untilAcknowledged(50, recoveryMaxMs);
    const leader = await leaderOf(cluster, recoveryMaxMs);
    const [first, second] = cluster.members.filter((name) => name !== leader) as [string, string];

    const http = new HttpCaller(cluster.address());
    expect((await http.get("/health")).json).toEqual({ health: "true", reason: "" });

    await cluster.control("kill", first);
    await load.untilAcknowledged(100, recoveryMaxMs);
    await load.stop();
    expect(load.failed).toEqual([]);

    await cluster.control("kill", second);
    const from = performance.now();
    await scene.expectNoMajority();
    const refusedAfterMs = performance.now() - from;
    expect(refusedAfterMs).toBeLessThan(12_000);

    const untilStatus = (path: string, status: number): Promise<unknown> =>
      eventually(`${status} from ${path}`, { withinMs: 30_000 }, async () => {
        return (await http.get(path)).status === status;
      });
    await untilStatus("/health", 503);
    expect((await http.get("/livez")).text).toBe("ok\n");
    expect((await http.get("/health?serializable=true")).json).toEqual({ health: "true", reason: "" });
    expect((await http.get("/readyz")).text).toMatch(
      /^\[\+\]data_corruption ok\n\[\+\]serializable_read ok\n\[-\]linearizable_read failed: etcdserver: /,
    );

    await Promise.all([first, second].map((name) => cluster.control("start", name)));
    const backAfterMs = await cluster.untilWritable(recoveryMaxMs);
    await untilStatus("/readyz", 200);
    process.stderr.write(
      `majority lost: refused after ${ms(refusedAfterMs)}, back ${ms(backAfterMs)} after the start\n`,
    );
    expect(await load.violations()).toEqual([]);
    await scene.expectAllAlike();
  }, 90_000);
});

/**
 * Errors that etcd's clients would misunderstand. Without a leader only an unknown outcome may be reported.
 */
function unexpected(load: WriteLoad): string[] {
  return load.failed
    .filter(({ code, text }) => !WITHOUT_QUORUM.some((error) => error.code === code && error.text === text))
    .map(({ code, text }) => `${code} ${text}`);
}

function report(fault: string, load: WriteLoad): void {
  const texts = new Map<string, number>();
  for (const { text } of load.failed) texts.set(text, (texts.get(text) ?? 0) + 1);
  const failures = [...texts].map(([text, count]) => `${count} x "${text}"`).join(", ");
  process.stderr.write(
    `${fault}: ${load.acknowledged.length} writes acknowledged, longest gap ${ms(load.longestGapMs())}` +
      `${failures === "" ? "" : `, without answer: ${failures}`}\n`,
  );
}

function ms(duration: number): string {
  return `${Math.round(duration)} ms`;
}
