import { spawn } from "node:child_process";
import { join } from "node:path";
import { prefix, QuorateClient } from "@quorate/client";
import { killAndWait, run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable } from "../../harness/repository";
import type { ReleasedBuild } from "./released-build";

const CONNECT = `
  const [library, servers, cluster] = process.argv.slice(1);
  require(library).QuorateClient.connect({ servers, cluster }).then(async (client) => {
    const queue = client.queue("mails", { ttlSeconds: 2 });`;
/** Leaves jobs in each state, and ends without releasing the one that it holds. */
const PRODUCER = `${CONNECT}
    for (const text of ["held", "waiting"]) await queue.add(text);
    for (const id of ["moved", "cancelled"]) await queue.add(id, { id, delayMs: 86_400_000 });
    await queue.take();
    process.exit(0);
  });`;
const WORKER = `${CONNECT}
    await queue.work((job) => job.finish((tx) => tx.put("done/" + job.text, "")));
  });`;

/** Declares the test of a queue that the client libraries of a release and of this build share. */
export function declareMixedQueue(release: ReleasedBuild): void {
  release.scenario("has a queue that goes on with workers of both builds", async () => {
    await using cluster = await QuorateCluster.start({ members: 1 });
    await using client = await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
    await using cleanUp = new AsyncDisposableStack();
    const args = [join(release.workspace, "libs/client/dist/package"), cluster.brokerUrl, cluster.name];
    expect(await run(nodeExecutable, ["-e", PRODUCER, ...args], { timeoutMs: 60_000 })).toMatchObject({
      exitCode: 0,
    });
    const queue = client.queue("mails");
    expect([await queue.reschedule("moved", { delayMs: 100 }), await queue.cancel("cancelled")]).toEqual([
      true,
      true,
    ]);
    await queue.add("new", { id: "new", delayMs: 100 });

    // The worker of this build releases what it gets, so that the other one finishes it.
    const handled = new Set<string>();
    void queue.work((job) => (handled.add(job.text), job.release({ delayMs: 50 })));
    await eventually("the new worker to get each job", { withinMs: 60_000 }, () => handled.size === 4);
    cleanUp.adopt(spawn(nodeExecutable, ["-e", WORKER, ...args], { stdio: "inherit" }), killAndWait);
    await eventually("an empty queue", { withinMs: 60_000 }, async () => {
      const { waiting, taken } = await queue.counts();
      return waiting + taken === 0;
    });
    const { keyValues } = await client.range(prefix("done/"));
    expect(keyValues.map(({ keyText, version }) => `${keyText} ${version}`)).toEqual(
      ["held", "moved", "new", "waiting"].map((text) => `done/${text} 1`),
    );
  });
}
