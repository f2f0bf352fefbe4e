import { setInterval } from "node:timers/promises";

import { connectToStore, untilStoreRuns } from "./control-plane";
import { QUORATE } from "./kubernetes";
import { Scene } from "./scene";
import { report, shell } from "./shell";

const MINUTES = 60;
/** Garbage collections and flushes of RocksDB make the memory swing, so means of quarters are compared. */
const GROWTH_MAX = 1.1;

// It runs only by name: `npm run test:kubernetes -- hour`.
describe("a control plane that runs for an hour", () => {
  const scene = new Scene();
  const { cluster } = scene;

  scene.step("starts", async () => {
    await cluster.boot(1);
    await cluster.init(QUORATE);
    connectToStore(scene);
    await untilStoreRuns(cluster, `quorate/etcd:${QUORATE.imageTag}`);
    await cluster.deploy("changing");
  });

  scene.step(
    "has a member whose memory grows by less than a tenth from the third quarter to the fourth",
    async () => {
      const [pid] = await cluster.first.pidsOf("etcd");
      const samples: number[] = [];
      for await (const _ of setInterval(60_000)) {
        // The member and its broker. The command fails if the member has restarted.
        const kib = await cluster.first.shell(`ps -o rss= --pid ${pid} && ps -o rss= -C nats-server`);
        samples.push(Math.round(sum(kib.split("\n").map(Number)) / 1024));
        report(`minute ${samples.length}: ${samples.at(-1)} MiB`);
        if (samples.length === MINUTES) break;
        await shell("kubectl rollout restart deployment changing");
      }
      const [third, fourth] = [samples.slice(MINUTES / 2, -MINUTES / 4), samples.slice(-MINUTES / 4)];
      expect(sum(fourth) / sum(third)).toBeLessThan(GROWTH_MAX);
    },
    2 * MINUTES * 60_000,
  );
});

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
