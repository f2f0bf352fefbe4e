import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { hasCommit } from "../harness/earlier-build";
import { repositoryRoot } from "../harness/repository";
import { EXCUSES } from "./excuses";

/** The released commits. Add a row for each release. */
export const RELEASES = ["c5cd3175", "4edbb2b1", "10c51d1d", "71829f28", "c79b34b0", "909b5673"];

export interface Release {
  readonly name: string;
  /** The folder with its files. Nothing is built there. */
  readonly root: string;
}

/** Declares the same tests for each release. Its files are there at once, because they decide which tests exist. */
export function describeReleases(declare: (release: Release) => void): void {
  for (const name of RELEASES)
    if (hasCommit(name)) describe(`release ${name}`, () => declare({ name, root: unpack(name) }));
    else it.skip(`release ${name}`, () => undefined);
}

export function isIntended({ name }: Release, finding: string): boolean {
  return EXCUSES.some(({ items }) => items[name]?.includes(finding));
}

/** The findings that break the promise. */
export function breaks(release: Release, findings: readonly string[]): string[] {
  return [...new Set(findings)].filter((finding) => !isIntended(release, finding));
}

/** The text of a file, which is empty if there is no such file. */
export function read(root: string, path: string): string {
  return existsSync(join(root, path)) ? readFileSync(join(root, path), "utf8") : "";
}

function unpack(commit: string): string {
  const root = mkdtempSync(join(tmpdir(), "quorate-released-"));
  afterAll(() => rmSync(root, { recursive: true }));
  const input = execFileSync("git", ["-C", repositoryRoot, "archive", commit], { maxBuffer: Infinity });
  execFileSync("tar", ["-x", "-C", root], { input });
  // Today's code of the messages stands in for that of the release, which takes 8 s to generate.
  const standIns = {
    node_modules: "node_modules",
    "libs/wire/gen": "libs/protocol/gen",
    "libs/protocol/gen": "libs/protocol/gen",
    "libs/etcd-data/gen": "libs/etcd-data/gen",
  };
  for (const [path, today] of Object.entries(standIns))
    if (existsSync(join(root, path, ".."))) symlinkSync(join(repositoryRoot, today), join(root, path));
  return root;
}
