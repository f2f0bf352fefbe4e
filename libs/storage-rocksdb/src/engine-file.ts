// Chooses the native module with RocksDB (the "engine"). RocksDB's binding comes with prebuilt files for
// macOS, and for Linux on x86-64 with AVX2. Other processors get the portable engine, which is compiled from
// the same sources. The archives, Debian packages and images of a release have only the portable engine, for
// all processors. In other installations, the first process that needs the portable engine compiles it.
/* eslint-disable quorate/no-blocking-calls -- runs once, before a process opens its first database */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { BINDING, fetchBinding, packageDirectory } from "./portable/binding-package";
import { compiledEngine } from "./portable/compile";
import type { Architecture } from "./portable/makefile";
import { processorLevel } from "./portable/processor";

export { compiledEngine };

/** The key under which worker threads inherit the path of the chosen native module. */
const ENGINE_FILE_KEY = "quorate.engine-file";
/** The root of the checkout or of the package `quorate`, or the directory of the programs in an image. */
const INSTALLATION_DIRECTORY = __dirname.replace(
  /(?:\/(?:libs|services)\/[^/]+\/(?:src|dist))?(?:\/threads)?$/,
  "",
);

/**
 * Returns the path of the native module with RocksDB's binding for this processor. Threads that start later
 * inherit the choice.
 *
 * @throws {Error} No module exists for this processor, and none can be compiled.
 */
export function engineFile(): string {
  const file = (getEnvironmentData(ENGINE_FILE_KEY) as string | undefined) ?? chooseEngineFile();
  setEnvironmentData(ENGINE_FILE_KEY, file);
  return file;
}

function chooseEngineFile(): string {
  const { platform, arch } = process;
  if (platform !== "linux") return prebuiltEnginePath();
  if (arch !== "x64" && arch !== "arm64") throw new Error(`it needs x86-64 or arm64, and this is ${arch}`);
  // If glibc can't report the processor's feature level, it is too old for every build of RocksDB. The
  // dynamic loader then reports that error.
  const featureLevel = arch === "x64" ? (processorLevel() ?? "avx2") : undefined;
  if (featureLevel === "older")
    throw new Error(
      "the processor is older than x86-64-v2. In a virtual machine, choose the processor type x86-64-v2 or host",
    );
  // An engine file that comes with the installation is tried first. A release archive also contains the
  // binding's npm package, but without that package's prebuilt file.
  if (existsSync(shippedEnginePath(arch))) return shippedEnginePath(arch);
  if (featureLevel !== "avx2") return portableEnginePath(arch);
  return existsSync(shippedEnginePath(featureLevel)) ? shippedEnginePath(featureLevel) : prebuiltEnginePath();
}

function shippedEnginePath(processor: Architecture | "avx2"): string {
  return join(INSTALLATION_DIRECTORY, `rocksdb-${processor}.node`);
}

function prebuiltEnginePath(): string {
  if (packageDirectory(BINDING.name) !== undefined) return `${BINDING.name}/binding`;
  return join(fetchBinding(), `prebuilds/${process.platform}-${process.arch}/@nxtedition+rocksdb.node`);
}

/**
 * Returns the path of the portable engine (RocksDB built without AVX2), and compiles it if necessary. An
 * installed npm package gets a copy of the file, because the service may run as another user, who lacks the
 * cached build.
 */
function portableEnginePath(architecture: Architecture): string {
  const file = compiledEngine(architecture);
  if (!INSTALLATION_DIRECTORY.includes("/node_modules/")) return file;
  try {
    const temporaryPath = `${shippedEnginePath(architecture)}.${crypto.randomUUID()}`;
    writeFileSync(temporaryPath, readFileSync(file), { flush: true });
    renameSync(temporaryPath, shippedEnginePath(architecture));
  } catch {
    // The package directory belongs to another user, so no copy is stored there.
  }
  return file;
}
