import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { hasCommit, lastCommit } from "../../harness/earlier-build";
import { repositoryRoot } from "../../harness/repository";

/**
 * Declares tests of the last release. Its files are there at once, because they decide which tests exist.
 *
 * @param declare Gets the directory with its files. Nothing is built there.
 */
export function describeRelease(declare: (root: string) => void): void {
  if (hasCommit(lastCommit)) describe("the last release", () => declare(unpack(lastCommit)));
  else it.skip("the last release", () => undefined);
}

export function read(root: string, path: string): string {
  return readFileSync(join(root, path), "utf8");
}

function unpack(commit: string): string {
  const root = mkdtempSync(join(tmpdir(), "quorate-released-"));
  afterAll(() => rmSync(root, { recursive: true }));
  const input = execFileSync("git", ["-C", repositoryRoot, "archive", commit], { maxBuffer: Infinity });
  execFileSync("tar", ["-x", "-C", root], { input });
  // Today's code of the messages stands in for that of the release, which takes 8 s to generate.
  for (const path of ["node_modules", "libs/protocol/gen", "libs/etcd-data/gen"])
    symlinkSync(join(repositoryRoot, path), join(root, path));
  return root;
}
