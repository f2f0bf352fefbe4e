"use strict";
const { default: Sequencer } = require("@jest/test-sequencer");
const { nameOf, passedSpecs } = require("./step-record.cjs");

/**
 * What takes minutes, longest first. A fresh machine has no record of how long a spec took, and would begin
 * with the largest file: then one worker waits for the other's last one.
 */
const LONGEST = [
  "tests/simulation/cluster.spec.ts",
  "tests/drill/",
  "tests/faults/chaos/witness.spec.ts",
  "tests/e2e/copies/",
  "tests/compatibility/clients/kubernetes/undo/",
  "tests/e2e/manual/walk-throughs.spec.ts",
  "tests/faults/chaos/other-rounds.spec.ts",
  "tests/faults/chaos/sites.spec.ts",
  "tests/faults/networks/",
  "tests/faults/chaos/healing/",
  "tests/faults/containers/",
  "tests/e2e/cli/command-line.spec.ts",
  "tests/packaging/artifacts/",
  "tests/faults/operator-accidents/",
  "tests/compatibility/etcd/membership/",
  "tests/upgrades/public-api/",
  "tests/upgrades/data-and-members/last-release.spec.ts",
  "tests/upgrades/data-and-members/",
  "tests/docs/recipes/",
  "tests/e2e/inspection/",
  "tests/e2e/nats/broker-permissions.spec.ts",
  "tests/e2e/watch/watch.spec.ts",
  "tests/e2e/corruption/corrupt-files.spec.ts",
  "tests/e2e/cli/command-messages.spec.ts",
  "tests/compatibility/limits/",
  "tests/faults/disks-and-clocks/",
  "tests/e2e/",
  "services/backup-agent/src/agent.spec.ts",
  "tests/simulation/regressions.spec.ts",
  "tests/compatibility/clients/",
  "tests/compatibility/etcd/",
  "tests/packaging/deployment/",
  "tests/faults/fuzz/",
  "libs/state-machine/",
];

/** This spec tells within seconds if a mutant no longer fits its source. */
const FIRST = "tests/mutants/all-mutants.spec.ts";

/**
 * This spec fails if a large request costs the leader its term. So it comes last, when other clusters no
 * longer take its processors.
 */
const LAST = "tests/compatibility/limits/limits.spec.ts";

/** How early `path` comes: lower is earlier. */
function rank(path) {
  if (path.endsWith(FIRST)) return -1;
  if (path.endsWith(LAST)) return LONGEST.length + 1;
  const index = LONGEST.findIndex((part) => path.includes(`/${part}`));
  return index === -1 ? LONGEST.length : index;
}

/** Orders the specs, and leaves out those that have passed in an earlier call of `.ci/run --all`. */
module.exports = class LongestFirst extends Sequencer {
  sort(tests) {
    const passed = passedSpecs();
    const left = tests.filter(({ path }) => !passed.has(nameOf(path)));
    return [...super.sort(left)].sort((a, b) => rank(a.path) - rank(b.path));
  }
};
