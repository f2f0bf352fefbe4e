"use strict";
// Finds the Node that runs Quorate, and prints its path:   node own-node.js [--install]
// That Node is no dependency of the package, because npm would put it on the PATH of every `npm run` in the user's project. It is
// fetched from the user's registry when the package is installed. If scripts were off then, the first command fetches it.
const { execFileSync } = require("node:child_process");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const { dirname, join } = require("node:path");

const NODE_MAJOR_MIN = 26;
const PLATFORM = `${process.platform}-${process.arch}`;
const IN_PACKAGE = join(__dirname, "../runtime");
const IN_CHECKOUT = join(__dirname, "../../../node_modules/.bin");
const FETCH_MS = 10 * 60_000;

/**
 * @param options `installing`: fetch it even if this Node would do.
 * @returns The path of a Node that is new enough.
 * @throws {Error} There is none, and none can be fetched.
 */
function ownNode({ installing = false } = {}) {
  const wanted = nodePackage();
  const folders = [IN_PACKAGE, ...cacheFolders(wanted)];
  const present = [IN_CHECKOUT, ...(installing ? [IN_PACKAGE] : folders)].find(hasNode);
  if (present !== undefined) return join(present, "node");
  const isNewEnough = Number(process.versions.node.split(".")[0]) >= NODE_MAJOR_MIN;
  if (isNewEnough && (!installing || wanted === undefined)) return process.execPath;
  try {
    if (wanted === undefined) throw new Error(`none is offered for ${PLATFORM}`);
    const folder = folders.find(canWrite);
    if (folder === undefined) throw new Error(`it may not write to ${folders.join(" or ")}`);
    aloneIn(folder, () => fetchNode(wanted, folder));
    return join(folder, "node");
  } catch (error) {
    throw new Error(
      `Quorate could not fetch its own Node: ${error.message.trim()}\nIt needs Node ${NODE_MAJOR_MIN} or newer, and this is ` +
        `${process.version}. Install a newer one, or run \`quorate version\` once where npm reaches its registry.`,
    );
  }
}

/** The build copies name, version and checksum from the lock file. */
function nodePackage() {
  const list = join(__dirname, "../dist/node-packages.json");
  return fs.existsSync(list) ? require(list)[PLATFORM] : undefined;
}

/** For users who may not write into the package. A user in a container may have no home. */
function cacheFolders(wanted) {
  const { XDG_CACHE_HOME, HOME } = process.env;
  const cache = XDG_CACHE_HOME || (HOME && join(HOME, ".cache"));
  return wanted && cache ? [join(cache, "quorate", `${wanted.name}-${wanted.version}`)] : [];
}

function hasNode(folder) {
  return fs.existsSync(join(folder, "node"));
}

function canWrite(folder) {
  try {
    fs.mkdirSync(folder, { recursive: true });
    fs.accessSync(folder, fs.constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** The members of a test cluster start at once, and one download serves them all. Two at a time would only waste time. */
function aloneIn(folder, fetch) {
  const lock = join(folder, "fetching");
  const giveUpAt = Date.now() + FETCH_MS;
  while (isHeldByAnother(lock) && !hasNode(folder) && Date.now() < giveUpAt)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  try {
    if (!hasNode(folder)) fetch();
  } finally {
    fs.rmSync(lock, { force: true });
  }
}

/** Takes the lock if it is free. It is a link whose target is the holder's id. */
function isHeldByAnother(lock) {
  try {
    fs.symlinkSync(String(process.pid), lock);
    return false;
  } catch {
    try {
      const holder = Number(fs.readlinkSync(lock));
      return holder !== process.pid && process.kill(holder, 0);
    } catch {
      return false;
    }
  }
}

function fetchNode({ name, version, integrity }, folder) {
  console.error(`Fetching Node ${version} for Quorate, once.`);
  const work = fs.mkdtempSync(join(folder, "download-"));
  // The user's project may name a registry in its .npmrc.
  const cwd = process.env.INIT_CWD ?? process.cwd();
  const env = { ...process.env, PATH: `${process.env.PATH}:${dirname(process.execPath)}` };
  const run = (program, ...args) =>
    execFileSync(program, args, { cwd, env, stdio: ["ignore", "ignore", "pipe"], timeout: FETCH_MS });
  try {
    run(
      "npm",
      "pack",
      `${name}@${version}`,
      "--prefer-offline",
      "--loglevel=error",
      "--pack-destination",
      work,
    );
    const file = join(work, `${name}-${version}.tgz`);
    if (`sha512-${createHash("sha512").update(fs.readFileSync(file)).digest("base64")}` !== integrity)
      throw new Error(`the registry's ${name} ${version} has a wrong checksum`);
    run("tar", "-xzf", file, "--no-same-owner", "-C", work, "package/bin/node");
    // In one step, so that nobody runs half a file.
    fs.renameSync(join(work, "package/bin/node"), join(folder, "node"));
  } finally {
    fs.rmSync(work, { recursive: true, force: true });
  }
}

module.exports = { ownNode };

if (require.main === module) {
  const installing = process.argv.includes("--install");
  try {
    const node = ownNode({ installing });
    if (!installing) console.log(node);
  } catch (error) {
    console.error(error.message);
    // The client library works without it, and the first command tries again.
    process.exitCode = installing ? 0 : 1;
  }
}
