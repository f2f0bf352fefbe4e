import { renameSync } from "node:fs";
import { join } from "node:path";

import { run } from "../../harness/child-process";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import {
  checkTwoClusters,
  cutOffOneMember,
  healRolledBackDisk,
  keepWritesOfOnlyHolder,
  loseMemberDuringHealing,
  wipe,
} from "./accidents";
import { follow } from "./advice";
import { ApartSite } from "./separate-services-site";

jest.setTimeout(600_000);

function walk(title: string, test: (site: ApartSite) => Promise<void>): void {
  it(title, async () => {
    await using site = await ApartSite.start();
    await site.found();
    await test(site);
  });
}

describe("services apart", () => {
  walk(
    "report two clusters when a lone founder starts without its volume, and no gateway mixes them",
    async (site) => {
      const { cluster, operator, names } = site;
      const fronts = [...names.map((name) => site.gatewayOf(name)), "fanout1"];
      const ofGrown = await operator.write("n1");
      await site.kill(...names, ...fronts);
      // This is the command line of an initial member to which the others were added later.
      site.setFlag("n1", "--initial-cluster", `n1=${cluster.process("n1").memberId}`);
      site.setFlag("n1", "--initial-cluster-state", "new");
      renameSync(site.diskOf("n1"), `${site.diskOf("n1")}.unmounted`);
      site.start("n1", "gateway1");
      const ofEmpty = await operator.write("n1");
      // A gateway serves the cluster that it hears first. So gateway2 needs its home member, and gateway3 may
      // get either.
      site.start("n2", "n3", "gateway3", "fanout1");
      await operator.until("n2 to be up", () => Promise.resolve(site.logOf("n2").includes("member is up")));
      site.start("gateway2");
      await checkTwoClusters(site, { ofGrown, ofEmpty });

      // Gateways and fan-outs that have met the empty cluster first stay with it, and their logs ask for a
      // restart.
      await site.kill("n1", ...fronts);
      renameSync(site.diskOf("n1"), `${site.diskOf("n1")}.moved`);
      operator.acceptLossOf([ofEmpty]);
      site.start("n1", ...fronts);
      await operator.untilHealthy(names);
    },
  );

  walk(
    "don't count a machine that is cut off, and its gateway doesn't speak for the cluster",
    cutOffOneMember,
  );

  walk(
    "keep a gateway with its raft-node through healings, also after a restart with the first id",
    async (site) => {
      for (const restarted of [[], ["gateway3"]]) {
        await site.kill("n3", ...restarted);
        wipe(site, "n3");
        site.start("n3", ...restarted);
        await site.operator.untilConverged(site.names);
      }
    },
  );

  walk("replace a raft-node whose disk went back", healRolledBackDisk);

  walk("keep the writes that only one raft-node has, and tell how to read them", (site) =>
    keepWritesOfOnlyHolder(site, join(site.diskOf("n1"), "set-aside-1")),
  );

  walk("are recovered under their name when a second raft-node dies during a healing", async (site) => {
    const { operator, names } = site;
    await loseMemberDuringHealing(site);
    const words = [serviceMain("quorate"), "recover", "--yes", "--data-dir", site.diskOf("n1")];
    expect(await run(nodeExecutable, words, { timeoutMs: 90_000 })).toMatchObject({ exitCode: 0 });
    site.start("n2");
    await operator.untilHealthy(names);
  });

  walk("go on with --force-new-cluster when a second raft-node dies during a healing", async (site) => {
    const { cluster, operator, names } = site;
    const fronts = [...names.map((name) => site.gatewayOf(name)), "fanout1"];
    await loseMemberDuringHealing(site);

    await site.kill(...names, ...fronts);
    for (const name of [...names, ...fronts]) site.setFlag(name, "--cluster", "forced");
    for (const name of names) site.setFlag(name, "--cluster-id", "f0");
    const survivor = cluster.supervisorOf("n1");
    survivor.replan({ command: [...survivor.command, "--force-new-cluster"] });
    site.start("n1", ...fronts);
    await operator.write("n1");
    for (const name of ["n2", "n3"]) {
      // A second voter takes the leader away until it runs, so it must not wait for one.
      const isLearner = name === "n3";
      const add = `quorate member add ${name} --peer-urls=https://${name}:2380`;
      const added = await follow(operator, "n1", isLearner ? `${add} --learner` : add);
      const id = /QUORATE_MEMBER_ID="?(\w+)/.exec(added)![1]!;
      wipe(site, name);
      site.setFlag(name, "--member-id", id);
      site.setFlag(name, "--initial-cluster-state", "join");
      if (!isLearner)
        await operator.until("n1 to lose its majority", async () => !(await operator.isReady("n1")));
      site.start(name);
      await (isLearner ? follow(operator, "n1", `quorate member promote ${id}`) : operator.write(name));
    }
    await operator.untilHealthy(names);
  });
});
