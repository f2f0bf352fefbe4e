import { SecuredMembers } from "../harness/secured-members";
import { declareMixedQueue } from "./mixed-queue";
import { ReleasedBuild } from "./released-build";
import { declareRollingUpgrades } from "./rolling-upgrades";

describe("a cluster of 71829f28", () => {
  const release = new ReleasedBuild("71829f28717fb5604b689bea0ecb010df56d218f");

  declareRollingUpgrades(release, () =>
    SecuredMembers.plan({ members: 3, flags: ["--auto-heal"], program: release.program }),
  );

  declareMixedQueue(release);
});
