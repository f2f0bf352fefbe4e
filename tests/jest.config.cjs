"use strict";
// One jest project per workspace folder that has specs. Unit specs run straight from TypeScript source; whatever
// starts processes or worker threads runs the compiled `dist`, which `npm test` brings up to date first.
const { existsSync, readdirSync } = require("node:fs");
const { availableParallelism } = require("node:os");
const { join, resolve } = require("node:path");

const root = resolve(__dirname, "..");

// Suites start some thousand processes, each of which would compile the same code: what V8 made of it is kept.
process.env.NODE_COMPILE_CACHE ??= join(root, "node_modules/.cache/node-compile");

const common = {
  testEnvironment: join(__dirname, "fast-globals.cjs"),
  transform: {
    "^.+\\.(t|m?j)s$": [
      "@swc/jest",
      {
        jsc: { parser: { syntax: "typescript" }, target: "es2024" },
        module: { type: "commonjs" },
        sourceMaps: "inline",
      },
    ],
  },
  transformIgnorePatterns: ["/node_modules/(?!(commander)/)", "/libs/wire/gen/"],
  moduleNameMapper: {
    "^@quorate/(raft-node|kv-gateway|watch-fanout|backup-agent)$": `${root}/services/$1/src/index.ts`,
    "^@quorate/([^/]+)$": `${root}/libs/$1/src/index.ts`,
  },
  modulePathIgnorePatterns: ["/dist/"],
};

const folders = ["libs", "services"].flatMap((group) =>
  readdirSync(join(root, group))
    .map((name) => join(group, name))
    .filter((path) => existsSync(join(root, path, "src"))),
);
const suites = [
  "checkers",
  "past-bugs",
  "mutants",
  "fuzz",
  "simulation",
  "integration",
  "compatibility",
  "limits",
  "faults-shim",
  "performance",
  "e2e",
  "inspection",
  "clients",
  "recipes",
  "upgrade",
  "chaos",
  "containers",
  "deployment",
  "release",
  "docs",
  "structure",
].filter((name) => existsSync(join(__dirname, name)));

/** What a suite does once, before and after all its specs, if it has such files. */
function wholeRunHooks(name) {
  const [setup, teardown] = ["setup", "teardown"].map((when) => join(__dirname, name, `global-${when}.ts`));
  return existsSync(setup) ? { globalSetup: setup, globalTeardown: teardown } : {};
}

module.exports = {
  testSequencer: join(__dirname, "longest-first.cjs"),
  // Three even on two cores, where jest would take one: many suites wait for processes, elections and the ends of leases.
  maxWorkers: Math.max(3, availableParallelism() - 1),
  // A machine may be slow or busy; what hangs is still told. Tests that take longer by nature say so themselves.
  testTimeout: 60_000,
  projects: [
    ...folders.map((path) => ({
      ...common,
      displayName: path.split("/")[1],
      rootDir: root,
      roots: [join(root, path, "src")],
    })),
    ...suites.map((name) => ({
      ...common,
      displayName: `tests/${name}`,
      rootDir: root,
      roots: [join(__dirname, name)],
      ...wholeRunHooks(name),
    })),
  ],
};
