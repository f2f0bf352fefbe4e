import { spawnSync } from "node:child_process";
import { mkdir, readdir, readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { succeed } from "./child-process";
import { nodeExecutable, repositoryRoot } from "./repository";

/** The last release. It has the cluster version of this build, so its members can also replace those of this build. */
export const lastCommit = "909b5673cdcfbd0bab1ea0d7dccc8be2090771c6";

/** The oldest release whose members must work together with members of this version. */
export const earlierCommit = "4edbb2b15db59e0be28b505f8730221639ae5ca3";

/** The first release. Programs that use its client library must work with this version. */
export const firstCommit = "c5cd31758bea726a93605ce09a5e7ba24ba80d13";

const services = ["quorate", "raft-node", "kv-gateway", "watch-fanout"];

/**
 * False if the local history doesn't contain the commit, as in a shallow clone. Ask while the tests are declared, and declare them
 * as skipped then. A test that only returns early would count as passed.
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
 * @param folder The target folder. Must not exist.
 * @returns `folder`: a workspace with the programs of the services.
 * @throws {Error} A step failed. The message contains its output.
 */
export async function buildEarlier(commit: string, folder: string): Promise<string> {
  await checkOut(commit, folder, ["LICENSE", "package.json", "package-lock.json"]);
  await succeed(nodeExecutable, [join(folder, "infra/scripts/bundle-programs.mjs")]);
  return folder;
}

/**
 * Makes a workspace with the libraries and tests of `commit`, whose clusters run this build of the services. Its tests run from
 * source, so it needs no compiler.
 *
 * @param folder The target folder. Must not exist.
 */
export async function earlierTests(commit: string, folder: string): Promise<void> {
  await checkOut(commit, folder, ["tests", "nx.json"]);
  // Its harness asks members on their internal subjects, which a development cluster now keeps from applications.
  const harness = join(folder, "tests/harness/quorate-cluster.ts");
  const text = await readFile(harness, "utf8");
  await writeFile(harness, text.replace('["--broker-port",', '["--open-broker", "--broker-port",'));
  for (const service of services) {
    const compiled = join("services", service, "dist");
    await symlink(join(repositoryRoot, compiled), join(folder, compiled));
  }
}

async function checkOut(commit: string, folder: string, more: readonly string[] = []): Promise<void> {
  await mkdir(folder);
  const archive = `${folder}.tar`;
  const files = ["tsconfig.base.json", "package-lock.json", "LICENSE"];
  const wanted = ["libs", "services", "proto", "infra", ...files, ...more];
  // `git archive` refuses a path that the commit lacks.
  const paths = (await git(["ls-tree", "--name-only", commit, ...wanted])).trim().split("\n");
  await git(["archive", "--output", archive, commit, ...paths]);
  await succeed("tar", ["-xf", archive, "-C", folder]);
  await linkPackages(folder);
  await succeed(nodeExecutable, [join(folder, "infra/scripts/generate-protos.mjs")]);
}

/** Links the installed packages, and the packages of the earlier commit itself in place of today's. */
async function linkPackages(folder: string): Promise<void> {
  const own = "@quorate";
  const from = join(repositoryRoot, "node_modules");
  const to = join(folder, "node_modules");
  await mkdir(join(to, own), { recursive: true });
  for (const name of await readdir(from))
    if (name !== own && name !== "minio") await symlink(join(from, name), join(to, name));
  // Earlier builds import this S3 client, which is no longer installed. No test lets them use S3.
  await mkdir(join(to, "minio"));
  await writeFile(
    join(to, "minio/index.js"),
    "exports.Client = class {};\nexports.S3Error = class extends Error {};\n",
  );
  for (const group of ["libs", "services"]) {
    for (const entry of await readdir(join(folder, group), { withFileTypes: true }))
      if (entry.isDirectory()) await symlink(join("../..", group, entry.name), join(to, own, entry.name));
  }
}

function git(args: readonly string[]): Promise<string> {
  return succeed("git", ["-C", repositoryRoot, ...args]);
}
