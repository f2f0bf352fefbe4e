import { WriteLoad } from "../../e2e/support/write-load";
import { EtcdClient } from "../../harness/etcd-client";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { hangBroker, loseVolume } from "./permanent-faults";
import { ChartCluster } from "./chart-cluster";
import { checkSetUp, skippedBecause } from "./docker-access";
import { orKeepEvidence } from "./evidence";

/** Longer than the chart's startup probe waits, so that a pod which never starts leaves its logs. */
const STEP_MS = 900_000;
const WRITES_PER_STEP = 10;
const settings = { "ballast-bytes": "0", "election-timeout": "500" };
const pod = (ordinal: number): string => `demo-quorate-${ordinal}`;

// Goal: the chart's pods heal and scale with nobody's help, and lose nothing. Method: they run as containers,
// with the chart's commands, files and probes, while a client writes. The tests build on each other.
(skippedBecause() === undefined ? describe : describe.skip)("the chart's pods in containers", () => {
  let directory: TemporaryDirectory;
  let cluster: ChartCluster;
  let client: EtcdClient;
  let load: WriteLoad;

  beforeAll(async () => {
    checkSetUp();
    directory = await temporaryDirectory("chart");
    cluster = await ChartCluster.create(directory.path);
    await orKeepEvidence(cluster, () => cluster.apply({ settings }));
    await cluster.untilAllVote();
    client = new EtcdClient({ address: cluster.address(pod(0)), deadlineMs: 5000 });
    load = new WriteLoad({ prefix: "chart/", writers: 2, pace: "calm" }, client);
  }, STEP_MS);

  afterAll(async () => {
    await load?.stop();
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, 60_000);

  const step = (what: string, act: () => Promise<unknown>): void =>
    it(
      what,
      () =>
        orKeepEvidence(cluster, async () => {
          await act();
          await cluster.untilReady();
          await load.untilAcknowledged(WRITES_PER_STEP, STEP_MS);
        }),
      STEP_MS,
    );
  const scale = async (replicas: number): Promise<Readonly<Record<string, string>>> => {
    await cluster.apply({ settings, replicas });
    return cluster.untilAllVote();
  };

  step("heal after a founder has lost its volume", () => loseVolume(cluster, pod(1)));

  step("heal after a broker has begun to hang", () => hangBroker(cluster, pod(0)));

  step("scale to five and to three, and up again over an old volume", async () => {
    const three = await cluster.untilAllVote();
    const five = await scale(5);
    expect(await scale(3)).toEqual(three);
    const again = await scale(4);
    expect(again).toMatchObject(three);
    expect(again[pod(3)]).not.toBe(five[pod(3)]);
  });

  it("all have every acknowledged write", async () => {
    await load.stop();
    for (const name of cluster.members) {
      const reader = new EtcdClient({ address: cluster.address(name) });
      expect(await load.violations(reader).finally(() => reader.close())).toEqual([]);
    }
  });
});
