import { lastCommit } from "../harness/earlier-build";
import { serviceMain } from "../harness/repository";
import { SecuredMembers } from "../harness/secured-members";
import { succeed, twoSites, untilLeaderMissed, untilSwitchable } from "../harness/two-sites";
import { ReleasedBuild, start } from "./released-build";

describe.each(["c79b34b00037cfad152a514c3abce7eb18466e60", lastCommit])("a cluster of %s", (commit) => {
  const release = new ReleasedBuild(commit);

  for (const [sourceBuild, followerBuild] of [
    ["that release", "this build"],
    ["this build", "that release"],
  ])
    release.scenario(
      `fails over to a standby of ${sourceBuild}, and one of ${followerBuild} follows`,
      async () => {
        const programOf = (build?: string): string =>
          build === "this build" ? serviceMain("quorate") : release.program;
        await using cluster = await SecuredMembers.plan({ members: 1, spare: 2, program: release.program });
        const { operator } = cluster;
        await twoSites(cluster, ["m2", "m3"]);
        await cluster.kill("m3");
        await operator.untilStored("m2", await operator.write("m1"));
        await cluster.kill("m1", "m2");
        start(cluster, "m2", programOf(sourceBuild));
        await untilLeaderMissed(operator, "m2");
        await succeed(operator, "m2", "site", "failover", "--yes");
        await operator.write("m2");
        start(cluster, "m3", programOf(followerBuild));
        await operator.untilWhole(["m2", "m3"], ["m1"]);
        start(cluster, "m1", programOf(followerBuild));
        await untilSwitchable(operator, "m2", "west", ["m1"]);
      },
    );
});
