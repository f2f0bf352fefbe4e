import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";

/** The difference between a commit and the work tree. */
export interface Change {
  /** The changed, new and deleted files, also those that are not committed. */
  readonly files: readonly string[];
  /** Whether the lock file names other packages. A new dependency between two of our own projects doesn't count. */
  readonly hasOtherPackages: boolean;
  /** The changed lines of the mutants' definitions, with enough lines around them to include the mutant's name. */
  readonly mutantLines: string;
}

const LOCK_FILE = "package-lock.json";

export function changeSince(root: string, commit: string): Change {
  const git = (...args: readonly string[]): string =>
    execFileSync("git", ["-C", root, ...args], { encoding: "utf8", maxBuffer: Infinity });
  const names =
    git("diff", "-z", "--name-only", "--no-renames", commit, "--") +
    git("ls-files", "-z", "--others", "--exclude-standard");
  return {
    files: names.split("\0").slice(0, -1),
    hasOtherPackages: !isDeepStrictEqual(
      packagesIn(git("show", `${commit}:${LOCK_FILE}`)),
      packagesIn(readFileSync(join(root, LOCK_FILE), "utf8")),
    ),
    mutantLines: git("diff", "--unified=8", commit, "--", "*.mutants.ts"),
  };
}

function packagesIn(lockFile: string): unknown[] {
  const { packages } = JSON.parse(lockFile) as {
    readonly packages: Record<string, { readonly link?: boolean }>;
  };
  return Object.entries(packages).filter(
    ([path, { link }]) => path.includes("node_modules/") && link !== true,
  );
}
