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
    "tests/simulation/first-seeds.spec.ts",
    "tests/e2e/essentials.spec.ts",
  ],
  /** `npm run test:integration`. */
  integration: [
    "tests/integration/",
    "tests/compatibility/",
    "tests/containers/",
    ...["kv", "watch", "leases", "locks", "http", "users", "member", "membership", "backup", "restore"].map(
      (name) => `tests/e2e/${name}.spec.ts`,
    ),
  ],
};

/** @param path Relative to the workspace. */
exports.tierOf = (path) =>
  Object.keys(TIERS).find((tier) => TIERS[tier].some((start) => path.startsWith(start))) ?? "system";
