import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { repositoryRoot } from "../harness/repository";

/** The released commits. Add a row for each release. */
const RELEASES = ["c5cd3175", "4edbb2b1", "10c51d1d"];

/** The differences that are intended. A pattern matches `COMMIT FINDING`, or `COMMIT TITLE` of a test or a group. */
const INTENDED: readonly { readonly pattern: RegExp; readonly reason: string }[] = [
  { pattern: /^\w+ InformerEntry\.toJSON is now required$/, reason: "10c51d1d stays: results have `toJSON`" },
  {
    pattern: /^\w+ ConnectOptions\.cluster is now optional$/,
    reason: "10c51d1d stays: it finds the only cluster",
  },
  {
    pattern: /^c5cd3175 ends with its loop, its informer and its client$/,
    reason: "Since 4edbb2b1, `informer` of a closed client rejects `synced` and no longer throws",
  },
  {
    pattern:
      /^\w+ ((Informer|Watch|Session|Queue)Dependencies|QueueContext|ClusterAuth\(dependencies\))\.\w+ is now required$/,
    reason: "The client makes these objects. No manual shows their constructors",
  },
  {
    pattern:
      /^c5cd3175 (Transport\.(isDirect|openInbox) is now|ServiceEndpoint\.handler\(failed\) is now|KeyRange\.\w+ is gone, at Pick\.watch)/,
    reason: "Only a program with its own transport, or its own stand-in for the client, sees this",
  },
  {
    pattern:
      /^\w+ (refuses options that don't exist, |the options of a call$|is refused by list if it finds nothing)/,
    reason: "These refusals are now warnings",
  },
  {
    pattern: /^10c51d1d doesn't finish a job without its result if the handler hides/,
    reason: "It takes a failed job again at once, but retries now back off",
  },
];

export interface Release {
  readonly name: string;
  /** The folder with its files. Nothing is built there. */
  readonly root: string;
}

/** Declares the same tests for each release. Its files are there at once, because they decide which tests exist. */
export function describeReleases(declare: (release: Release) => void): void {
  for (const name of RELEASES) {
    if (spawnSync("git", ["-C", repositoryRoot, "cat-file", "-e", name]).status !== 0) {
      it(`release ${name}`, () =>
        void process.stderr.write(`skipped: the history here does not go back to ${name}\n`));
      continue;
    }
    describe(`release ${name}`, () => declare({ name, root: unpack(name) }));
  }
}

export function isIntended({ name }: Release, finding: string): boolean {
  return INTENDED.some(({ pattern }) => pattern.test(`${name} ${finding}`));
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
  for (const path of ["node_modules", "libs/wire/gen", "libs/etcd-data/gen"])
    if (existsSync(join(root, path, ".."))) symlinkSync(join(repositoryRoot, path), join(root, path));
  return root;
}
