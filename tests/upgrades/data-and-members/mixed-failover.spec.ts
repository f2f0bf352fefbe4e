import { lastCommit } from "../../harness/earlier-build";
import { serviceMain } from "../../harness/repository";
import { SecuredMembers } from "../../harness/secured-members";
import { succeed, startTwoSites, untilLeaderMissed, untilSwitchable } from "../../harness/two-sites";
import { ReleasedBuild, start } from "./released-build";

describe("a cluster of the last release", () => {
  const release = new ReleasedBuild(lastCommit);
  const programOf = (build?: string): string =>
    build === "this build" ? serviceMain("quorate") : release.program;

  for (const [sourceBuild, followerBuild] of [
    ["that release", "this build"],
    ["this build", "that release"],
  ])
    release.scenario(
      `fails over to a standby of ${sourceBuild}, and one of ${followerBuild} follows`,
      async () => {
        await using cluster = await SecuredMembers.plan({ members: 1, spare: 2, program: release.program });
        const { operator } = cluster;
        await startTwoSites(cluster, ["m2", "m3"]);
        await cluster.kill("m3");
        await operator.untilStored("m2", await operator.write("m1"));
        await cluster.kill("m1", "m2");
        start(cluster, "m2", programOf(sourceBuild));
        await untilLeaderMissed(operator, "m2");
        await succeed(operator, "m2", "site", "failover", "--yes");
        await operator.write("m2");
        start(cluster, "m3", programOf(followerBuild));
        await operator.untilConverged(["m2", "m3"], ["m1"]);
        start(cluster, "m1", programOf(followerBuild));
        await untilSwitchable(operator, "m2", "west", ["m1"]);
      },
    );

  for (const [survivorBuild, formerBuild] of [
    ["that release", "this build"],
    ["this build", "that release"],
  ])
    release.scenario(
      `is recovered on a member of ${survivorBuild}, and members of ${formerBuild} join it`,
      async () => {
        await using cluster = await SecuredMembers.plan({ members: 3 });
        const { members, operator, names } = cluster;
        for (const name of names)
          members.install(name, programOf(name === "m1" ? survivorBuild : formerBuild));
        await cluster.bootstrap();
        await cluster.kill("m2", "m3");
        await operator.until("m1 to lose its leader", async () => !(await operator.isReady("m1")));
        expect(await cluster.recover("m1", programOf(survivorBuild))).toMatchObject({ exitCode: 0 });
        await operator.write("m1");
        for (const name of ["m2", "m3"]) members.start(name);
        await operator.untilConverged(names);
      },
    );
});
