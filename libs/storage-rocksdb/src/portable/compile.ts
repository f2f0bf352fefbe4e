/* eslint-disable quorate/no-blocking-calls -- runs once, before a process opens its first database */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { BINDING, cacheError, cacheDirectory, fetchBinding, packageDirectory } from "./binding-package";
import { type Architecture, makefile, recipeName } from "./makefile";

/** How long the compilation takes on one core of a Xeon at 2 GHz. */
const COMPILE_MINUTES = 11;
const MEMORY_BYTES_PER_COMPILE_JOB = 1.2 * 2 ** 30;
/** A command prefix that makes the command get SIGTERM when this process exits. */
const EXIT_WITH_PARENT = ["setpriv", "--pdeathsig=TERM"] as const;
const REQUIRED_TOOLS_TEXT =
  "It needs g++ 12 or newer, make, util-linux, and zstd's static library: apt install g++ make libzstd-dev";

/** The tools that compile for another architecture than this machine's. */
export interface CrossTools {
  readonly compiler: string;
  /** A directory with zstd's headers and `libzstd.a` for that architecture. */
  readonly zstd: string;
}

/**
 * Returns the path of the portable engine (RocksDB built without AVX2) in the user's cache. If the file is
 * missing, compiles it and reports that on standard error.
 *
 * @throws {Error} The compilation failed.
 */
export function compiledEngine(architecture: Architecture, crossTools?: CrossTools): string {
  const directory = cacheDirectory(recipeName(architecture, systemRelease()));
  const enginePath = join(directory, "engine.node");
  if (existsSync(enginePath)) return enginePath;
  try {
    prepareDirectory(directory, architecture, crossTools);
  } catch (error) {
    throw ["EACCES", "EROFS"].includes((error as NodeJS.ErrnoException).code ?? "")
      ? cacheError(error)
      : error;
  }
  const runSuccessfully = (program: string, ...args: string[]): boolean =>
    spawnSync(program, args, { cwd: directory, stdio: ["ignore", 2, 2] }).status === 0;
  const makeCommand = [
    "make",
    "--silent",
    ...(crossTools === undefined ? [] : [`CXX=${crossTools.compiler}`]),
  ];
  if (!runSuccessfully(...EXIT_WITH_PARENT, ...makeCommand, "tools"))
    throw new Error(`RocksDB must be compiled for this processor. ${REQUIRED_TOOLS_TEXT}`);
  const parallelJobCount = Math.max(
    1,
    Math.min(availableParallelism(), Math.floor(process.availableMemory() / MEMORY_BYTES_PER_COMPILE_JOB)),
  );
  process.stderr.write(
    `Compiling RocksDB for ${architecture === "x64" ? "x86-64-v2" : architecture}, once, in ${directory}.\n` +
      `All parts take about ${Math.ceil(COMPILE_MINUTES / parallelJobCount)} min on a server, and several times as long on a small board. ` +
      "If you stop it, the next start goes on from there.\n",
  );
  // Several members may start at the same time. A file lock lets one of them compile, while the others wait
  // and then use the result.
  if (!runSuccessfully("flock", "--nonblock", "lock", "true"))
    process.stderr.write("Waiting for another process that compiles it.\n");
  if (
    !runSuccessfully(
      ...EXIT_WITH_PARENT,
      "flock",
      "--no-fork",
      "lock",
      ...makeCommand,
      `--jobs=${parallelJobCount}`,
    )
  )
    throw new Error(
      `RocksDB's compilation in ${directory} failed, for the reason above. The next start goes on from there`,
    );
  return enginePath;
}

function prepareDirectory(
  directory: string,
  architecture: Architecture,
  crossTools: CrossTools | undefined,
): void {
  const bindingDirectory = packageDirectory(BINDING.name) ?? fetchBinding();
  const symlinkTargets = {
    binding: bindingDirectory,
    "napi-macros": packageDirectory("napi-macros"),
    "node-api-headers": packageDirectory("node-api-headers"),
    zstd: crossTools?.zstd,
  };
  // Another process may be compiling here, so each file is replaced in one step.
  const temporaryPath = join(directory, `new-${crypto.randomUUID()}`);
  for (const [name, target] of Object.entries(symlinkTargets)) {
    if (target === undefined) continue;
    symlinkSync(target, temporaryPath);
    renameSync(temporaryPath, join(directory, name));
  }
  writeFileSync(
    temporaryPath,
    makefile(architecture, readFileSync(join(bindingDirectory, "deps/rocksdb/rocksdb.gyp"), "utf8")),
  );
  renameSync(temporaryPath, join(directory, "Makefile"));
}

/**
 * Returns the name and version of the Linux distribution. They are part of the build's cache key, because a
 * home directory or a CI cache may be shared with an older system.
 */
function systemRelease(): string {
  const text = existsSync("/etc/os-release") ? readFileSync("/etc/os-release", "utf8") : "";
  return text.match(/^(?:VERSION_)?ID=.*/gm)?.join() ?? "";
}
