import { lastCommit } from "../../harness/earlier-build";
import { declareMixedQueue } from "./mixed-queue";
import { ReleasedBuild } from "./released-build";
import { declareRollingUpgrades } from "./rolling-upgrades";

describe("a cluster of the last release", () => {
  const release = new ReleasedBuild(lastCommit);

  declareRollingUpgrades(release);
  declareMixedQueue(release);
});
