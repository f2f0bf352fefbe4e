import { setInterval } from "node:timers/promises";

import { connectToStore, untilStoreRuns } from "./control-plane";
import { QUORATE } from "./kubernetes";
import { Scene } from "./scene";
import { report, shell } from "./shell";

const MINUTES = 60;
/** Garbage collections and flushes of RocksDB make the memory swing, so means of quarters are compared. */
const GROWTH_MAX = 1.03;
/** Prints the MiB of each use of memory, from the metrics at the address that kubeadm sets. */
const USES = `curl -sS http://127.0.0.1:2381/metrics | awk -F '[" ]' '/^quorate_memory_bytes/ { printf "%s %d ", $2, $4 / 2^20 }'`;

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
    "has a member whose memory grows by less than 3 % from the third quarter to the fourth",
    async () => {
      const [pid] = await cluster.first.pidsOf("etcd");
      // The writer adds keys without end, and a store that grows may take more memory. So it writes only briefly in each minute.
      await scene.stopWriting();
      const samples: number[] = [];
      for await (const _ of setInterval(60_000)) {
        // The member and its broker, without the pages of their code, which the kernel drops and reads again as it likes.
        // The command fails if the member has restarted.
        const kib = await cluster.first.shell(
          `awk '/^RssAnon/ { print $2 }' /proc/{${pid},$(pgrep -x nats-server)}/status`,
        );
        samples.push(Math.round(sum(kib.split("\n").map(Number)) / 1024));
        const uses = await cluster.first.shell(USES);
        report(`minute ${samples.length}: ${samples.at(-1)} MiB (${uses.trim()})`);
        if (samples.length === MINUTES) break;
        await shell("kubectl rollout restart deployment changing");
        await scene.stopWriting();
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
