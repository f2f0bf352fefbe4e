import { SecuredMembers } from "../harness/secured-members";
import { declareMixedQueue } from "./mixed-queue";
import { ReleasedBuild } from "./released-build";
import { declareRollingUpgrades } from "./rolling-upgrades";

describe("a cluster of c79b34b0", () => {
  const release = new ReleasedBuild("c79b34b00037cfad152a514c3abce7eb18466e60");

  declareRollingUpgrades(release, () =>
    SecuredMembers.plan({ members: 3, flags: ["--auto-heal"], program: release.program }),
  );

  declareMixedQueue(release);
});
