import { createRequire } from "node:module";
import { join } from "node:path";
import { QuorateClient } from "@quorate/client";

import { hasCommit } from "../harness/earlier-build";
import { eventually } from "../harness/eventually";
import { leaderOf } from "../harness/member-states";
import { QuorateCluster } from "../harness/quorate-cluster";
import { QueueLoad } from "../workloads/queue-load";
import { ReleasedBuild } from "./released-build";

/** The earlier releases have no queue. */
const COMMITS = ["10c51d1d", "71829f28", "c79b34b0", "909b5673"];
const WAIT = { withinMs: 120_000 };
const releases = COMMITS.map((commit) => new ReleasedBuild(commit));

(COMMITS.every(hasCommit) ? it : it.skip)(
  "workers of all releases finish each job of one queue once, with rising tokens, while services are killed",
  async () => {
    await using cluster = await QuorateCluster.start({ members: 3, gateways: 2, fanouts: 2 });
    await using cleanUp = new AsyncDisposableStack();
    const connect = (library: typeof QuorateClient) =>
      library.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
    const libraries = releases.map(({ workspace }): typeof QuorateClient => {
      const path = join(workspace, "libs/client/dist/package/index.js");
      return (createRequire(path)(path) as { QuorateClient: typeof QuorateClient }).QuorateClient;
    });
    const workers = await Promise.all([...libraries, QuorateClient].map(connect));
    const sharing = workers[COMMITS.indexOf("909b5673")];
    const load = new QueueLoad(await connect(QuorateClient), workers, false, (worker) => worker === sharing);
    cleanUp.defer(() => load.abandon());
    for (const victim of ["gateway1", await leaderOf(cluster, WAIT.withinMs), "fanout1"]) {
      await cluster.tell("kill", victim);
      const target = load.finished + 50;
      await eventually("more jobs to be finished", WAIT, () => load.finished >= target);
      await cluster.tell("start", victim);
    }
    await eventually("each worker to finish a job", WAIT, () => load.finishers.size === workers.length);
    await eventually("a worker to be overtaken", WAIT, () => load.overtaken > 0);
    await load.stop(WAIT.withinMs);
    expect(load.violations).toEqual([]);
  },
  600_000,
);
