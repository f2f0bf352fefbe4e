import { join } from "node:path";
import { QuorateClient } from "@quorate/client";
import { lastCommit } from "../../harness/earlier-build";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { serviceMain } from "../../harness/repository";
import { QueueLoad } from "../../consistency/workloads/queue-load";
import { ReleasedBuild } from "./released-build";

const patience = { withinMs: 120_000 };
const BURST_JOBS = 80;

describe("a queue with workers of the last release and of this build", () => {
  const release = new ReleasedBuild(lastCommit);

  release.scenario("finishes each job once while its members are killed and upgraded", async () => {
    await using cluster = await MemberCluster.plan({ members: 3, program: release.program });
    cluster.startInitialMembers();
    const firstLeader = await cluster.leader();
    // Node's own loader, because that of jest would transform the library.
    const library = join(release.workspace, "libs/client/dist/package/index.js");
    const released = process.getBuiltinModule("module").createRequire(library)(library) as {
      readonly QuorateClient: typeof QuorateClient;
    };
    const servers = cluster.initialMembers.map((name) => cluster.planOf(name).natsUrl);
    const connect = (build: typeof QuorateClient): Promise<QuorateClient> =>
      build.connect({ servers, cluster: cluster.name });
    const builds = [released.QuorateClient, released.QuorateClient, QuorateClient, QuorateClient];
    const load = new QueueLoad(await connect(QuorateClient), await Promise.all(builds.map(connect)));
    await using cleanUp = new AsyncDisposableStack();
    cleanUp.defer(() => load.abandon());
    const untilAllWork = async (): Promise<void> => {
      load.finishers.clear();
      await load.addBurst(BURST_JOBS);
      await eventually("each worker to finish a job", patience, () => load.finishers.size === builds.length);
    };
    const restart = async (name: string): Promise<void> => {
      await load.addBurst(BURST_JOBS);
      await cluster.kill(name);
      cluster.install(name, serviceMain("quorate"));
      cluster.start(name);
      await cluster.leader();
      await untilAllWork();
    };

    await untilAllWork();
    // First a new gateway has an old leader. The last kill ends a leader that has made offers.
    for (const name of cluster.initialMembers) if (name !== firstLeader) await restart(name);
    await restart(firstLeader);
    await restart(await cluster.leader());
    await load.stop(patience.withinMs);
    expect(load.violations).toEqual([]);
  });
});
