// RocksDB's binding comes with prebuilt files for macOS, and for Linux on x86-64 with AVX2. Other processors
// get the portable engine, which is compiled from the same sources. The archives, Debian packages and images
// of a release have only that engine, for all processors. Elsewhere the first process that needs it compiles
// it.
/* eslint-disable quorate/no-blocking-calls -- runs once, before a process opens its first database */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { BINDING, fetchBinding, packageDirectory } from "./portable/binding-package";
import { compiledEngine } from "./portable/compile";
import type { Architecture } from "./portable/makefile";
import { processorLevel } from "./portable/processor";

export { compiledEngine };

const ENGINE_FILE_KEY = "quorate.engine-file";
/** The root of the checkout or of the package `quorate`, or the directory of the programs in an image. */
const PROGRAM_DIRECTORY = __dirname.replace(
  /(?:\/(?:libs|services)\/[^/]+\/(?:src|dist))?(?:\/threads)?$/,
  "",
);

/**
 * Returns the module with RocksDB's binding for this processor. Threads that start later inherit the choice.
 *
 * @throws {Error} There is none, and none can be compiled.
 */
export function engineFile(): string {
  const file = (getEnvironmentData(ENGINE_FILE_KEY) as string | undefined) ?? chooseFile();
  setEnvironmentData(ENGINE_FILE_KEY, file);
  return file;
}

function chooseFile(): string {
  const { platform, arch } = process;
  if (platform !== "linux") return prebuiltEnginePath();
  if (arch !== "x64" && arch !== "arm64") throw new Error(`it needs x86-64 or arm64, and this is ${arch}`);
  // A C library that can't tell the level is too old for every engine, and the loader says so.
  const level = arch === "x64" ? (processorLevel() ?? "avx2") : undefined;
  if (level === "older")
    throw new Error(
      "the processor is older than x86-64-v2. In a virtual machine, choose the processor type x86-64-v2 or host",
    );
  // This comes first, because an archive has the binding's package too, but without its prebuilt file.
  if (existsSync(shippedEnginePath(arch))) return shippedEnginePath(arch);
  if (level !== "avx2") return portableEnginePath(arch);
  return existsSync(shippedEnginePath(level)) ? shippedEnginePath(level) : prebuiltEnginePath();
}

function shippedEnginePath(processor: Architecture | "avx2"): string {
  return join(PROGRAM_DIRECTORY, `rocksdb-${processor}.node`);
}

function prebuiltEnginePath(): string {
  if (packageDirectory(BINDING.name) !== undefined) return `${BINDING.name}/binding`;
  return join(fetchBinding(), `prebuilds/${process.platform}-${process.arch}/@nxtedition+rocksdb.node`);
}

/**
 * Returns the path of the portable engine, and compiles it if need be. An installed package keeps a copy,
 * because its service may run as another user, without a cache.
 */
function portableEnginePath(architecture: Architecture): string {
  const file = compiledEngine(architecture);
  if (!PROGRAM_DIRECTORY.includes("/node_modules/")) return file;
  try {
    const temporaryPath = `${shippedEnginePath(architecture)}.${crypto.randomUUID()}`;
    writeFileSync(temporaryPath, readFileSync(file), { flush: true });
    renameSync(temporaryPath, shippedEnginePath(architecture));
  } catch {
    // The package belongs to another user.
  }
  return file;
}
