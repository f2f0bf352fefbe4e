"use strict";
// Every Node process of the tests loads this file first. The suites start some thousand processes, and each would compile the same
// functions. Node's own cache leaves out the functions that V8 compiles at their first call. This cache is made after a program has run.
const { mkdirSync, readFileSync, renameSync, statSync, writeFileSync } = require("node:fs");
const Module = require("node:module");
const { dirname, join, relative } = require("node:path");
const { setFlagsFromString } = require("node:v8");
const { Script } = require("node:vm");
const { getEnvironmentData, setEnvironmentData, isMainThread, threadId } = require("node:worker_threads");

const root = dirname(__dirname);
const FOLDER = join(root, "node_modules/.cache/code");
const BUNDLE = /^services\/[\w-]+\/dist\/(?:main|[\w-]+\.part|threads\/[\w-]+-thread)\.js$/;
/** Most processes are killed, so they can't save at their end. */
const SAVE_AFTER_MS = 3000;
/** The share of processes that add what they have compiled to an existing cache. */
const RENEWING = 0.03;
/** Where the header of a cache has the hash of V8's flags. */
const FLAGS_HASH = [12, 16];

const WASTES_MEMORY = "wastes memory";

if (isMainThread) {
  const isService = /services\/[\w-]+\/(?:dist\/main|bin\/quorate)\.js$/.test(process.argv[1] ?? "");
  const hasLimit =
    process.env.QUORATE_MEMORY_LIMIT || process.argv.some((word) => word.startsWith("--memory-limit"));
  setEnvironmentData(WASTES_MEMORY, isService && !hasLimit);
  // A member would start itself again to get this flag.
  if (process.argv[2] === "member" && !hasLimit) process.execArgv.push("--max-semi-space-size=0");
  // The tests keep all cores busy, so the helper threads of a collection only wait for each other.
  // V8 would refuse the bytecode that comes with the commands after a change of flags, so the program loads first.
  process.nextTick(setFlagsFromString, "--no-parallel-scavenge");
  // Eight seconds after the start, V8 shrinks every heap by two full collections. Most processes end soon afterwards. The flag comes
  // late, because it would keep starting threads from using Node's precompiled modules. The system's Node may not know it.
  if (parseInt(process.versions.node) >= 24) setTimeout(forbidShrinking, 6000).unref();
}

/** V8 aborts if it has begun more collections than the flag allows. So a process that was frozen or busy until then keeps the default. */
function forbidShrinking() {
  if (process.uptime() < 7.5) setFlagsFromString("--memory-reducer-gc-count=0");
}

// Each thread of a service shrinks its heap whenever it becomes idle, with this function if there is one. That takes several full collections.
if (getEnvironmentData(WASTES_MEMORY) === true) globalThis.gc ??= () => undefined;

const loadFile = require.extensions[".js"];
require.extensions[".js"] = (module, file) =>
  (BUNDLE.test(relative(root, file)) ? loadBundle : loadFile)(module, file);

function loadBundle(module, file) {
  const command = /^[a-z]+$/.exec(process.argv[2] ?? "") ?? "";
  const cache = join(FOLDER, `${relative(root, file).replaceAll("/", "-")}-${command}`);
  // V8 itself checks only the length of the source.
  const stamp = Buffer.from(Float64Array.of(statSync(file).mtimeMs).buffer);
  const script = new Script(Module.wrap(readFileSync(file, "utf8")), {
    filename: file,
    cachedData: read(cache, stamp),
  });
  if (script.cachedDataRejected !== false || Math.random() < RENEWING) saveLater(script, cache, stamp);
  script.runInThisContext()(module.exports, Module.createRequire(file), module, file, dirname(file));
}

function read(cache, stamp) {
  let content;
  try {
    content = readFileSync(cache);
  } catch {
    return undefined;
  }
  if (!stamp.equals(content.subarray(0, stamp.length))) return undefined;
  const data = content.subarray(stamp.length);
  // Services change flags of the garbage collector after their start. V8 would refuse the cache for that, though no bytecode differs.
  new Script("").createCachedData().copy(data, FLAGS_HASH[0], ...FLAGS_HASH);
  return data;
}

function saveLater(script, cache, stamp) {
  const save = () => {
    process.off("exit", save);
    try {
      const written = `${cache}.${process.pid}.${threadId}`;
      mkdirSync(FOLDER, { recursive: true });
      writeFileSync(written, Buffer.concat([stamp, script.createCachedData()]));
      renameSync(written, cache);
    } catch {
      // The program under test must not fail for its cache.
    }
  };
  process.on("exit", save);
  setTimeout(save, SAVE_AFTER_MS).unref();
}
