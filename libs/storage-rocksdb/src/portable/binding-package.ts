/* eslint-disable quorate/no-blocking-calls -- runs once, before a process opens its first database */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";

/** The npm package of RocksDB's binding. Version and checksum are the same as in `package-lock.json`. */
export const BINDING = {
  name: "@nxtedition/rocksdb",
  version: "12.2.12",
  integrity:
    "sha512-Y2FIp8O5F0F7MwFuAON9tAzhOIbPdZUj4O2sI/ddtxLlp9H9La/kaKGQRdEMl4oy3GFe5UmNZIQmI5dp9jWRqw==",
} as const;

const FETCH_TIMEOUT_MS = 10 * 60_000;

/** Returns the directory of an installed npm package. */
export function packageDirectory(name: string): string | undefined {
  try {
    return dirname(createRequire(__filename).resolve(`${name}/package.json`));
  } catch {
    return undefined;
  }
}

/** Returns a directory in the user's cache, and makes it if need be. */
export function cacheDirectory(name: string): string {
  try {
    const cache = process.env["XDG_CACHE_HOME"] || join(homedir(), ".cache");
    const directory = resolve(cache, "quorate/rocksdb", `${BINDING.version}-${name}`);
    mkdirSync(directory, { recursive: true });
    return directory;
  } catch (cause) {
    throw cacheError(cause);
  }
}

export function cacheError(cause: unknown): Error {
  const problem = `RocksDB must be prepared for this processor, but this user can't write to the cache (${(cause as Error).message})`;
  return new Error(
    `${problem}. Set XDG_CACHE_HOME to a writable directory, or use an archive or image of a release`,
    { cause },
  );
}

/**
 * Returns the directory of the binding's npm package in the cache, and downloads the package first if
 * necessary. The download is needed where the package's prebuilt file doesn't run: there its install script
 * fails, and npm omits the package because it is optional.
 */
export function fetchBinding(): string {
  const directory = join(cacheDirectory("sources"), "package");
  if (existsSync(directory)) return directory;
  const packageSpec = `${BINDING.name}@${BINDING.version}`;
  process.stderr.write(`Fetching the npm package ${packageSpec}, once.\n`);
  const workDirectory = mkdtempSync(`${directory}-`);
  const run = (program: string, ...args: string[]): void => {
    // npm runs in the current directory, so that a registry in the .npmrc of the user's project is used.
    const { status, error } = spawnSync(program, args, {
      stdio: ["ignore", "ignore", 2],
      timeout: FETCH_TIMEOUT_MS,
    });
    if (status !== 0)
      throw new Error(`${packageSpec} can't be fetched: ${error?.message ?? `${program} failed`}`);
  };
  try {
    run(
      "npm",
      "pack",
      packageSpec,
      "--prefer-offline",
      "--loglevel=error",
      "--pack-destination",
      workDirectory,
    );
    const file = join(workDirectory, readdirSync(workDirectory)[0]!);
    if (`sha512-${hash("sha512", readFileSync(file), "base64")}` !== BINDING.integrity)
      throw new Error(`the registry's ${packageSpec} has a wrong checksum`);
    run("tar", "-xzf", file, "--no-same-owner", "-C", workDirectory);
    renameSync(join(workDirectory, "package"), directory);
  } catch (error) {
    if (!existsSync(directory)) throw error; // otherwise another process was faster
  } finally {
    rmSync(workDirectory, { recursive: true, force: true });
  }
  return directory;
}
