"use strict";
const { default: Sequencer } = require("@jest/test-sequencer");
const { nameOf, passedSpecs } = require("./step-record.cjs");

/**
 * What takes minutes, longest first. A fresh machine has no record of how long a spec took, and would begin with the largest
 * file: then one worker waits for the other's last one.
 */
const LONGEST = [
  "tests/simulation/cluster.spec.ts",
  "tests/drill/",
  "tests/chaos/witness.spec.ts",
  "tests/copies/",
  "tests/clients/kubernetes/undo/",
  "tests/e2e/walk-throughs.spec.ts",
  "tests/chaos/other-rounds.spec.ts",
  "tests/chaos/sites.spec.ts",
  "tests/networks/",
  "tests/chaos/healing/",
  "tests/containers/",
  "tests/e2e/command-line.spec.ts",
  "tests/release/",
  "tests/lifecycle/",
  "tests/compatibility/membership/",
  "tests/released/",
  "tests/upgrade/last-release.spec.ts",
  "tests/upgrade/",
  "tests/recipes/",
  "tests/inspection/",
  "tests/e2e/broker-permissions.spec.ts",
  "tests/e2e/watch.spec.ts",
  "tests/e2e/damaged-files.spec.ts",
  "tests/e2e/command-messages.spec.ts",
  "tests/limits/",
  "tests/faults-shim/",
  "tests/e2e/",
  "services/backup-agent/src/agent.spec.ts",
  "tests/simulation/regressions.spec.ts",
  "tests/clients/",
  "tests/compatibility/",
  "tests/deployment/",
  "tests/fuzz/",
  "libs/state-machine/",
];

/** This spec tells within seconds if a planted bug no longer fits its source. */
const FIRST = "tests/mutants/all-mutants.spec.ts";

/** This spec fails if a large request costs the leader its term. So it comes last, when other clusters no longer take its processors. */
const LAST = "tests/limits/limits.spec.ts";

/** How early `path` comes: lower is earlier. */
function place(path) {
  if (path.endsWith(FIRST)) return -1;
  if (path.endsWith(LAST)) return LONGEST.length + 1;
  const at = LONGEST.findIndex((part) => path.includes(`/${part}`));
  return at === -1 ? LONGEST.length : at;
}

/** Orders the specs, and leaves out those that have passed in an earlier call of `.ci/run --all`. */
module.exports = class LongestFirst extends Sequencer {
  sort(tests) {
    const passed = passedSpecs();
    const left = tests.filter(({ path }) => !passed.has(nameOf(path)));
    return [...super.sort(left)].sort((one, other) => place(one.path) - place(other.path));
  }
};
