// Brings node_modules in step with package-lock.json, so that every documented command works in a fresh
// clone. A sound installation stays as it is, whoever made it. Imports only built-in modules, because it
// installs the others.
import { existsSync, mkdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { root } from "./projects.mjs";
import { runStep } from "./run-step.mjs";

/**
 * npm writes this list of what it has installed as its last step, so an interrupted installation has none.
 */
const INSTALLED_LIST = "node_modules/.package-lock.json";
/** It is optional only so that a plain `npm ci` survives its install script. */
const BINDING = "node_modules/@nxtedition/rocksdb";
// Not in node_modules, which `npm ci` removes.
const lockPath = join(root, ".nx", "install.lock");
const NODE_MAJOR_MIN = 26;
const LOCK_WAIT_MS = 10 * 60_000;

/** @param options `tools`: also the packages of tests and checks, which take most of the time. */
export async function ensureDependencies({ tools }) {
  if (npmArguments(root, { tools }) !== undefined) await withLock(() => install(tools));
  checkNode();
}

/**
 * Returns the arguments with which npm installs what the checkout in `directory` lacks, or `undefined` if it
 * lacks nothing.
 */
export function npmArguments(directory, { tools }) {
  const packagesIn = (file) =>
    existsSync(join(directory, file)) ? JSON.parse(readFileSync(join(directory, file), "utf8")).packages : {};
  const installed = packagesIn(INSTALLED_LIST);
  const wrong = Object.entries(packagesIn("package-lock.json"))
    // npm leaves out the optional packages of other platforms.
    .filter(
      ([path, { optional }]) =>
        path.includes("node_modules/") && (!optional || path in installed || path === BINDING),
    )
    .filter(
      ([path, { version }]) =>
        !(path in installed) || installed[path].version !== version || !existsSync(join(directory, path)),
    )
    .map(([, wanted]) => wanted);
  if (wrong.some(({ dev, devOptional }) => !dev && !devOptional)) {
    const hasTools = Object.values(installed).some(({ dev }) => dev);
    return tools || hasTools ? ["ci", "--include=dev"] : ["ci", "--omit=dev"];
  }
  // `npm ci` deletes node_modules first. A cluster may run from there, so the tools are only added.
  return tools && wrong.length > 0 ? ["install", "--no-save", "--include=dev"] : undefined;
}

async function install(tools) {
  const args = npmArguments(root, { tools });
  if (args === undefined) return; // another process did it while this one waited for the lock
  rmSync(join(root, INSTALLED_LIST), { force: true });
  // `npm_execpath` is the npm that runs this script; without it, the one on PATH.
  const npm = process.env.npm_execpath;
  const [program, ...first] = npm !== undefined && npm.endsWith(".js") ? ["node", npm] : ["npm"];
  // No package needs its install script, and that of RocksDB's binding fails on the processors that it has no
  // prebuilt file for.
  const flags = ["--ignore-scripts", "--loglevel=error", "--no-progress", "--no-audit", "--no-fund"];
  const title = args[0] === "ci" ? "Installing packages" : "Installing the packages of the tests and checks";
  const options = { cwd: root, env: installEnvironment(), stdio: ["ignore", 2, 2] };
  const { code, error } = await runStep(title, program, [...first, ...args, ...flags], options);
  if (code !== 0) {
    throw new Error(
      `npm ${args[0]} failed (${error?.message ?? `exit code ${code}`}). Fix what it reports above and try again.`,
    );
  }
}

/**
 * The environment of the outer npm command would leak its flags into `npm ci` (`npm start --omit=dev`, a
 * workspace, a log level), and its PATH leads to the very `node` that `npm ci` is about to remove. How to
 * reach the registry stays.
 */
function installEnvironment() {
  const kept =
    /^npm_config_(registry|cache|cafile|ca|proxy|https_proxy|noproxy|userconfig|globalconfig|offline|prefer_offline)$/i;
  const env = {};
  for (const [name, value] of Object.entries(process.env)) {
    if (/^npm_(config|lifecycle|package)_/i.test(name) && !kept.test(name)) continue;
    env[name] = value;
  }
  const separator = process.platform === "win32" ? ";" : ":";
  env.PATH = (process.env.PATH ?? "")
    .split(separator)
    .filter((entry) => !/node_modules[\\/]\.bin[\\/]?$/.test(entry))
    .join(separator);
  return env;
}

/** Two commands started at once install once. */
async function withLock(work) {
  mkdirSync(dirname(lockPath), { recursive: true });
  const giveUpAt = Date.now() + LOCK_WAIT_MS;
  let told = false;
  while (!tryLock()) {
    if (holderIsGone()) {
      rmSync(lockPath, { recursive: true, force: true });
      continue;
    }
    if (Date.now() > giveUpAt)
      throw new Error(`Another installation still runs. If it does not, remove ${lockPath} and try again.`);
    if (!told) console.error("Waiting for another process that installs dependencies ...");
    told = true;
    await pause(250);
  }
  process.once("exit", unlock);
  await work();
  unlock();
}

/** The lock is a link whose target is the holder's id: it is made in one step, on every file system. */
function tryLock() {
  try {
    symlinkSync(String(process.pid), lockPath);
    return true;
  } catch (error) {
    if (error.code === "EEXIST") return false;
    throw error;
  }
}

function unlock() {
  process.off("exit", unlock);
  rmSync(lockPath, { force: true });
}

/** Whether the holder was killed. Another program may have its id by now, above all in containers. */
function holderIsGone() {
  try {
    const pid = Number(readlinkSync(lockPath));
    process.kill(pid, 0);
    return (
      process.platform === "linux" && !readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("infra/scripts")
    );
  } catch (error) {
    return error.code !== "EPERM";
  }
}

/** The Node of the services comes as an optional dependency, which npm skips on platforms without it. */
function checkNode() {
  if (existsSync(join(root, "node_modules", ".bin", "node"))) return;
  if (Number(process.versions.node.split(".")[0]) >= NODE_MAJOR_MIN) return;
  throw new Error(
    `Quorate runs on Node ${NODE_MAJOR_MIN} or newer, but ${process.execPath} is ${process.version}. No ready Node comes with the ` +
      `dependencies for ${process.platform}/${process.arch}: install Node ${NODE_MAJOR_MIN} and try again.`,
  );
}
