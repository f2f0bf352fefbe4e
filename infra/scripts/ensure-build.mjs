// Builds what a command needs. The programs are built only if a source is newer, so that a second `npm start`
// doesn't wait.
// The script `prepare` of each published package runs this file:   node ensure-build.mjs [client|testcontainers]
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { ensureDependencies } from "./ensure-deps.mjs";
import { projects, root } from "./projects.mjs";
import { runStep } from "./run-step.mjs";

/** Holds the time at which the last complete build of the programs began. */
const stampPath = join(root, "node_modules/.cache/quorate/programs");

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [library] = process.argv.slice(2);
  // npm says where a package comes from when it packs it, and when `npx quorate` links a checkout. A checkout
  // has no use for types.
  const { npm_package_resolved: origin, npm_command: command } = process.env;
  const isPacked = library !== undefined || (origin !== undefined && command !== "exec");
  // `npm start` leaves out the tools that write types.
  if (isPacked) await ensureDependencies({ tools: true });
  await ensureProgramsBuilt();
  if (library === "testcontainers") compile("libs/testcontainers");
  else if (isPacked) await ensureClientTypes();
}

export async function ensureProgramsBuilt() {
  if (areProgramsStale()) await build("Building the programs");
}

export async function ensureEverythingBuilt() {
  await build("Building", "--compile");
  await ensureClientTypes();
}

/** They take seconds, so they are written only if a source is newer. */
export async function ensureClientTypes() {
  const { directory, testsUse } = projects().find(({ name }) => name === "client");
  const sources = [directory, ...testsUse.map((name) => `libs/${name}`)].map((path) => `${path}/src`);
  if (isNewest(newestChange(join(root, directory, "dist/package/index.d.ts")), sources)) return;
  await import("./client-types.mjs");
}

function compile(project) {
  const tsc = join(root, "node_modules/typescript-native/bin/tsc");
  execFileSync(process.execPath, [tsc, "-b", join(root, project)], { stdio: "inherit" });
}

async function build(title, ...args) {
  const startedAt = Date.now();
  rmSync(stampPath, { force: true });
  // The output is shown only after a failure: stdout belongs to the command that follows.
  const { code, output, error } = await runStep(
    title,
    process.execPath,
    [join(root, "infra/scripts/build.mjs"), ...args],
    {
      cwd: root,
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
  if (code !== 0) throw new Error(`${output}${error?.message ?? ""}\nThe build failed: see above.`);
  mkdirSync(dirname(stampPath), { recursive: true });
  writeFileSync(stampPath, String(startedAt));
}

function areProgramsStale() {
  const outputs = [
    stampPath,
    join(root, "libs/protocol/gen"),
    join(root, "libs/etcd-data/gen"),
    join(root, "services/quorate/dist/main.js"),
  ];
  if (!outputs.every((path) => existsSync(path))) return true;
  const sources = projects().map(({ directory }) => `${directory}/src`);
  return !isNewest(Number(readFileSync(stampPath, "utf8")), sources);
}

/**
 * Whether what was built at this time is newer than its sources, and than all that every build depends on.
 */
function isNewest(builtAt, sources) {
  const inputs = [...sources, "proto", "infra/scripts", "package-lock.json"];
  return inputs.every((path) => newestChange(join(root, path)) <= builtAt);
}

/** Includes the times of directories, which change when a file is added, removed or renamed. */
function newestChange(path) {
  const stat = statSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return 0;
  if (!stat.isDirectory()) return stat.mtimeMs;
  return readdirSync(path).reduce(
    (newest, name) => Math.max(newest, newestChange(join(path, name))),
    stat.mtimeMs,
  );
}
