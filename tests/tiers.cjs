"use strict";
// Which specs each command runs. A spec belongs to the first tier that names the start of its path, and else to `system`.
const TIERS = {
  /** `npm test`. These need no program but Node and nats-server. */
  quick: [
    "libs/",
    "services/",
    "tests/checkers/",
    "tests/past-bugs/",
    "tests/structure/",
    "tests/docs/links.spec.ts",
    "tests/simulation/cluster.spec.ts",
    "tests/e2e/essentials.spec.ts",
  ],
  /** `npm run test:integration`. */
  integration: [
    "tests/integration/",
    "tests/compatibility/",
    "tests/containers/",
    "tests/performance/steps.spec.ts",
    ...["kv", "watch", "leases", "locks", "http", "users", "member", "membership", "backup", "restore"].map(
      (name) => `tests/e2e/${name}.spec.ts`,
    ),
  ],
  /** `npm run test:kubernetes`, which gives these specs a network of their own. No other command runs them. */
  kubernetes: ["tests/kubernetes/"],
  /** `npm run test:memory`. These need a control group, and the whole machine. No other command runs them. */
  memory: ["tests/memory/"],
};

const tierOf = (path) =>
  Object.keys(TIERS).find((tier) => TIERS[tier].some((start) => path.startsWith(start))) ?? "system";

/**
 * Whether a run includes a spec.
 *
 * @param tier "all" stands for quick, integration and system together. Without a tier, each of their specs can be selected.
 * @param path Relative to the workspace.
 */
exports.runs = (tier, path) => {
  if (["kubernetes", "memory"].includes(tierOf(path))) return tier === tierOf(path);
  return tier === undefined || tier === "all" || tier.split(",").includes(tierOf(path));
};
