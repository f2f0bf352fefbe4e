import { lastCommit } from "../harness/earlier-build";
import { SecuredMembers } from "../harness/secured-members";
import { declareMixedQueue } from "./mixed-queue";
import { ReleasedBuild } from "./released-build";
import { declareRollingUpgrades } from "./rolling-upgrades";

describe("a cluster of the last release", () => {
  const release = new ReleasedBuild(lastCommit);

  declareRollingUpgrades(release, () =>
    SecuredMembers.plan({ members: 3, flags: ["--auto-heal"], program: release.program }),
  );

  declareMixedQueue(release);
});
