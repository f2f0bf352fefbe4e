import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";

import { repositoryRoot } from "./repository";

// Small C libraries that LD_PRELOAD loads into real processes, where they replace system calls.

/**
 * The compiler's flags. The sources limit the length of paths, but the compiler can't verify that, so its
 * warnings about truncation are off.
 */
const FLAGS = [
  "-shared",
  "-fPIC",
  "-O2",
  "-Wall",
  "-Wextra",
  "-Wno-format-truncation",
  "-fvisibility=hidden",
];

/** True if the libraries can be compiled here: on Linux with a C compiler and its headers. */
export function preloadingAvailable(): boolean {
  if (process.platform !== "linux") return false;
  return spawnSync("cc", ["-E", "-"], { input: "#include <stdio.h>\n" }).status === 0;
}

/** Like `describe`, but skipped with a reason if the libraries can't be compiled. */
export function describeWithPreloading(title: string, suite: () => void): void {
  if (preloadingAvailable()) return describe(title, suite);
  process.stderr.write(`Skipped "${title}": it needs Linux and a C compiler (gcc and libc6-dev).\n`);
  describe.skip(title, suite);
}

/**
 * Compiles a library, unless this was done before.
 *
 * @param name A file in `tests/faults/disks-and-clocks`, without `.c`.
 * @returns The path of the library.
 * @throws {Error} There is no compiler, or it failed. The message contains its output.
 */
export function compileLibrary(name: string): string {
  const source = join(repositoryRoot, "tests/faults/disks-and-clocks", `${name}.c`);
  const version = createHash("sha256").update(readFileSync(source)).digest("hex").slice(0, 16);
  const directory = join(repositoryRoot, "node_modules", ".cache", "quorate-faults-shim");
  const library = join(directory, `${name}-${version}.so`);
  if (existsSync(library)) return library;
  mkdirSync(directory, { recursive: true });
  // Compiles to a temporary name first, because another worker may do the same at the same time.
  const unfinished = join(directory, `${name}-${version}-${process.pid}.so`);
  execFileSync("cc", [...FLAGS, "-o", unfinished, source, "-lpthread", "-ldl"], { stdio: "pipe" });
  renameSync(unfinished, library);
  return library;
}

/** Combines several environments with preloaded libraries. */
export function mergeEnvironments(
  environments: readonly Readonly<Record<string, string>>[],
): Record<string, string> {
  const libraries = environments.flatMap(({ LD_PRELOAD }) => LD_PRELOAD ?? []);
  const variables = environments.flatMap((environment) => Object.entries(environment));
  return {
    ...Object.fromEntries(variables),
    ...(libraries.length > 0 && { LD_PRELOAD: libraries.join(":") }),
  };
}
