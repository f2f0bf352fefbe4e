import { spawnSync } from "node:child_process";
import { mkdir, readdir, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { succeed } from "./child-process";
import { nodeExecutable, repositoryRoot } from "./repository";

/** The commit of the last release. Its members, services and libraries work beside those of this build. */
export const lastCommit = "a6b1156420c3a833bf233eadd18ff8cb95cd0414";

/**
 * False if the local history doesn't contain the commit, as in a shallow clone. Call it while the tests are
 * declared, and declare them as skipped then. A test that only returns early would count as passed.
 */
export function hasCommit(commit: string): boolean {
  if (spawnSync("git", ["-C", repositoryRoot, "cat-file", "-e", `${commit}^{commit}`]).status === 0)
    return true;
  process.stderr.write(`Skipped: this clone lacks commit ${commit}. Run "git fetch --unshallow".\n`);
  return false;
}

/**
 * Builds the services at `commit`, with the currently installed packages. Doesn't check types again.
 *
 * @param directory The target directory. Must not exist.
 * @returns `directory`: a workspace with the programs of the services.
 * @throws {Error} A step failed. The message contains its output.
 */
export async function buildEarlier(commit: string, directory: string): Promise<string> {
  await checkOut(commit, directory);
  await succeed(nodeExecutable, [join(directory, "infra/scripts/bundle-programs.mjs")]);
  return directory;
}

async function checkOut(commit: string, directory: string): Promise<void> {
  await mkdir(directory);
  const archive = `${directory}.tar`;
  const files = ["tsconfig.base.json", "package.json", "package-lock.json", "LICENSE"];
  const neededPaths = ["libs", "services", "proto", "infra", ...files];
  // `git archive` refuses a path that the commit lacks.
  const paths = (await git(["ls-tree", "--name-only", commit, ...neededPaths])).trim().split("\n");
  await git(["archive", "--output", archive, commit, ...paths]);
  await succeed("tar", ["-xf", archive, "-C", directory]);
  await linkPackages(directory);
  await succeed(nodeExecutable, [join(directory, "infra/scripts/generate-protos.mjs")]);
}

/** Links the installed packages, and the packages of the earlier commit itself in place of today's. */
async function linkPackages(directory: string): Promise<void> {
  const scope = "@quorate";
  const from = join(repositoryRoot, "node_modules");
  const to = join(directory, "node_modules");
  await mkdir(join(to, scope), { recursive: true });
  for (const name of await readdir(from))
    if (name !== scope && name !== "minio") await symlink(join(from, name), join(to, name));
  // The builds of 0.1 import this S3 client, which is no longer installed. No test lets them use S3.
  await mkdir(join(to, "minio"));
  await writeFile(
    join(to, "minio/index.js"),
    "exports.Client = class {};\nexports.S3Error = class extends Error {};\n",
  );
  for (const group of ["libs", "services"]) {
    for (const entry of await readdir(join(directory, group), { withFileTypes: true }))
      if (entry.isDirectory()) await symlink(join("../..", group, entry.name), join(to, scope, entry.name));
  }
}

function git(args: readonly string[]): Promise<string> {
  return succeed("git", ["-C", repositoryRoot, ...args]);
}
