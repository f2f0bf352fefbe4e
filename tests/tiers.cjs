"use strict";
// Which specs each command runs. A spec belongs to the first tier that names the start of its path, and else
// to `system`.

const CORE_END_TO_END = [
  "kv/shared-cluster",
  "watch/watch",
  "leases/leases",
  "leases/locks",
  "auth/users",
  "process/member",
  "membership/membership",
  "backup/backup",
  "restore/restore",
].map((name) => `tests/e2e/${name}.spec.ts`);

const TIERS = {
  /** `npm test`. These need no program but Node and nats-server. */
  quick: [
    "libs/",
    "services/",
    "tests/consistency/checkers/",
    "tests/consistency/past-bugs/",
    "tests/structure/",
    "tests/docs/links.spec.ts",
    "tests/docs/supported-upgrades.spec.ts",
    "tests/mutants/all-mutants.spec.ts",
    "tests/drill/verdict.spec.ts",
    "tests/simulation/cluster.spec.ts",
    "tests/simulation/backups/",
    "tests/e2e/essentials.spec.ts",
  ],
  /** `npm run test:integration`. */
  integration: [
    "tests/integration/",
    "tests/compatibility/etcd/",
    "tests/faults/containers/",
    "tests/performance/steps.spec.ts",
    ...CORE_END_TO_END,
  ],
  /**
   * `npm run test:kubernetes`, which gives these specs a network of their own. No other command runs them.
   */
  kubernetes: ["tests/kubernetes/"],
  /** `npm run test:memory`. These need a control group, and the whole machine. No other command runs them. */
  memory: ["tests/faults/memory/"],
  /** `npm run test:processors`. Emulated clusters need the whole machine. No other command runs them. */
  processors: ["tests/packaging/artifacts/processors.spec.ts"],
};

/** The specs of the tiers `integration` and `system` that `.ci/run` runs. */
const GATE = [
  "tests/compatibility/etcd/",
  ...CORE_END_TO_END,
  "tests/faults/chaos/first-round.spec.ts",
  "tests/drill/short.spec.ts",
  "tests/faults/disks-and-clocks/power-loss.spec.ts",
  "tests/faults/fuzz/listeners.spec.ts",
  "tests/upgrades/public-api/",
  ...["released-data", "released-topologies", "last-release"].map(
    (name) => `tests/upgrades/data-and-members/${name}.spec.ts`,
  ),
];

/** This comparison with etcd takes minutes. The gate has a shorter one. */
const NOT_IN_GATE = ["tests/compatibility/etcd/membership/long-walk.spec.ts"];

/**
 * These suites first build the release or the images. They have a part of their own in `.ci/run --all`, so
 * that only one part does that.
 */
const PACKAGING = ["tests/packaging/artifacts/", "tests/faults/containers/"];

/**
 * `npm run test:portable` repeats these specs of other tiers on the portable RocksDB, which is the one that a
 * release ships.
 */
const PORTABLE = [
  "libs/storage-rocksdb/",
  "tests/integration/storage-",
  "tests/faults/disks-and-clocks/power-loss.spec.ts",
  "tests/faults/disks-and-clocks/failing-disks.spec.ts",
  "tests/faults/chaos/first-round.spec.ts",
  "tests/faults/chaos/other-rounds.spec.ts",
];

/**
 * These specs stand beside quick ones, but are slow. They belong to `system`, so that `npm test` and the gate
 * stay short.
 */
const NOT_QUICK = [
  "libs/backup/src/blobs/s3-blob-store.spec.ts",
  "libs/client/src/policy/overload.spec.ts",
  "libs/client/src/queue/queue-cost.spec.ts",
  "libs/client/src/queue/queue-simulation.spec.ts",
  "libs/client/src/transact/busy-keys.spec.ts",
  "libs/state-machine/src/little-memory.spec.ts",
  "services/backup-agent/src/agent.spec.ts",
  "services/backup-agent/src/continuous.spec.ts",
  "services/kv-gateway/src/api/watch/large-revision.spec.ts",
  "services/kv-gateway/src/fair-shares.spec.ts",
  "services/quorate/src/admin/export/key-pages.spec.ts",
  "tests/structure/ci-parts.spec.ts",
  "tests/structure/ci-steps.spec.ts",
];

const isIn = (starts, path) => starts.some((start) => path.startsWith(start));
const tierOf = (path) =>
  Object.keys(TIERS).find((tier) => isIn(TIERS[tier], path) && !NOT_QUICK.includes(path)) ?? "system";

/**
 * Whether a run includes a spec.
 *
 * @param tier "all" stands for quick, integration and system together. Without a tier, each of their specs
 *   can be selected. "gate", "packaging" and "after-gate" divide integration and system between the stages of
 *   CI.
 * @param path Relative to the workspace.
 */
exports.runs = (tier, path) => {
  if (tier === "portable") return isIn(PORTABLE, path);
  const own = tierOf(path);
  if (tier === own) return true;
  if (["kubernetes", "memory", "processors"].includes(own)) return false;
  if (tier === undefined || tier === "all") return true;
  if (isIn(PACKAGING, path)) return tier === "packaging";
  return own !== "quick" && tier === (isIn(GATE, path) && !isIn(NOT_IN_GATE, path) ? "gate" : "after-gate");
};
