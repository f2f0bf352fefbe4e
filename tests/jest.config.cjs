"use strict";
// One jest project for each library, service and suite. Specs run straight from TypeScript source. Processes
// and worker threads run the bundles in `dist`, which the npm scripts bring up to date first. QUORATE_TIER
// selects a tier, or "all".
const { existsSync, readdirSync } = require("node:fs");
const { availableParallelism } = require("node:os");
const { join, resolve } = require("node:path");
const { passedSpecs, stepDirectory } = require("./step-record.cjs");
const { runs } = require("./tiers.cjs");

const root = resolve(__dirname, "..");
const { QUORATE_TIER: tier } = process.env;

// Suites start some thousand processes, each of which would compile the same code: what V8 made of it is
// kept.
process.env.NODE_COMPILE_CACHE ??= join(root, "node_modules/.cache/node-compile");
// Without credentials, the AWS SDK would ask the metadata service of the machine.
process.env.AWS_EC2_METADATA_DISABLED = "true";

const common = {
  // Projects with one id share their transformed files and resolved paths.
  id: "quorate",
  testEnvironment: join(__dirname, "fast-globals.cjs"),
  transform: { "^.+\\.(t|m?j)s$": join(__dirname, "transform.cjs") },
  transformIgnorePatterns: [
    "/node_modules/(?!(commander|@bomb.sh|@peculiar|asn1js|fast-check|fast-string-[a-z-]+|pure-rand)/)",
    "/libs/[^/]+/gen/",
  ],
  moduleNameMapper: {
    "^@quorate/(member|raft-node|kv-gateway|watch-fanout|backup-agent)$": `${root}/services/$1/src/index.ts`,
    "^@quorate/([^/]+)$": `${root}/libs/$1/src/index.ts`,
    "^@quorate/client/internal$": `${root}/libs/client/src/internal.ts`,
    // An `import()` names the compiled file.
    "^(\\.\\.?/[\\w/-]+(?:\\.part)?)\\.js$": "$1",
  },
  modulePathIgnorePatterns: ["/dist/"],
};

const subdirectories = (group) =>
  readdirSync(join(root, group), { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !["dist", "node_modules"].includes(entry.name))
    .map(({ name }) => `${group}/${name}`);

/** These directories only group suites. `SUITE` in `.ci/own-files.cjs` names them too. */
const GROUPS = ["compatibility", "consistency", "faults", "packaging", "upgrades"].map(
  (name) => `tests/${name}`,
);
const suites = subdirectories("tests").flatMap((directory) =>
  GROUPS.includes(directory) ? subdirectories(directory) : directory,
);

function projectOf(displayName, directory) {
  const specs = existsSync(join(root, directory))
    ? readdirSync(join(root, directory), { recursive: true })
    : [];
  const testMatch = specs
    .map((name) => `${directory}/${name}`)
    .filter((path) => path.endsWith(".spec.ts") && !path.includes("/node_modules/") && runs(tier, path))
    .map((path) => `<rootDir>/${path}`);
  if (testMatch.length === 0) return [];
  return [
    {
      ...common,
      displayName,
      rootDir: root,
      roots: [join(root, directory)],
      testMatch,
      ...(directory === "services/quorate" && {
        setupFilesAfterEnv: [join(__dirname, "empty-working-directory.cjs")],
      }),
      ...wholeRunHooks(directory),
    },
  ];
}

/** What a suite does once, before and after all its specs, if it has such files. */
function wholeRunHooks(directory) {
  const [setup, teardown] = ["setup", "teardown"].map((when) => join(root, directory, `global-${when}.ts`));
  return existsSync(setup) ? { globalSetup: setup, globalTeardown: teardown } : {};
}

// In a step of `.ci/run`, a skipped test is a failure, and each spec's result is recorded.
const reporters = stepDirectory && [
  "default",
  ...["skips", "record"].map((name) => join(__dirname, `${name}-reporter.cjs`)),
];

module.exports = {
  testSequencer: join(__dirname, "longest-first.cjs"),
  // Two even on two cores, where jest would take one, since many suites wait for elections. With more, some
  // clusters miss their deadlines.
  maxWorkers: Math.max(2, availableParallelism() - 1),
  maxConcurrency: 2,
  // A machine may be slow or busy; what hangs is still told. Tests that take longer by nature say so
  // themselves.
  testTimeout: 60_000,
  ...(reporters && { reporters }),
  // A step may have been interrupted right after its last spec.
  passWithNoTests: passedSpecs().size > 0,
  projects: [
    ...["libs", "services"]
      .flatMap(subdirectories)
      .flatMap((directory) => projectOf(directory.split("/")[1], directory)),
    ...suites.flatMap((directory) => projectOf(directory, directory)),
  ],
};
