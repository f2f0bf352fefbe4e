// The last step of `.ci/run --since`:   run-nearest.js COMMIT [SECONDS LEFT_FILE]
// Runs the checks nearest to a change for so many seconds, and lists in the file those that didn't fit. With only a commit, it prints the checks.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

import { repositoryRoot as root } from "../harness/repository";
import { MUTANTS } from "../mutants/all-mutants";
import { importGraph, reachable } from "../structure/import-graph";
import { changeSince } from "./change";
import { rank, type Check, type Spec } from "./rank";
import { runInTime, type RunChecks } from "./schedule";

const load = createRequire(join(root, "tests/package.json"));
const { runs } = load("./tiers.cjs") as { readonly runs: (tier: string, path: string) => boolean };
const { stepFolder, passedSpecs } = load("./step-record.cjs") as {
  readonly stepFolder: string;
  readonly passedSpecs: () => ReadonlySet<string>;
};

const TIERS_AFTER_GATE = ["after-gate", "packaging", "memory", "processors"];
/** No spec begins this late before the end, because a spec that is killed can't remove its directories and containers. */
const LAST_SPEC_MS = 120_000;

const read = (path: string): string => (existsSync(path) ? readFileSync(path, "utf8") : "");
const lineOf = ({ kind, name, reason }: Check): string =>
  `${kind === "mutant" ? "mutant " : ""}${name} (${reason})\n`;

function specsAfterGate(): Spec[] {
  const graph = importGraph(root, ["libs", "services", "tests"]);
  return [...graph.keys()]
    .filter((path) => path.endsWith(".spec.ts") && TIERS_AFTER_GATE.some((tier) => runs(tier, path)))
    .map((path) => {
      const imports = reachable(graph, path);
      const own = [path, ...imports].filter((file) => file.startsWith(`${dirname(path)}/`));
      return { path, imports, text: own.map((file) => read(join(root, file))).join("\n") };
    });
}

/** Runs Node, and kills it with its children after `withinMs`. That is no failure. */
async function runNode(
  args: readonly string[],
  withinMs: number,
  variables: NodeJS.ProcessEnv = {},
): Promise<void> {
  const env = { ...process.env, ...variables };
  const child = spawn(process.execPath, args, { cwd: root, env, stdio: ["ignore", 1, 2], detached: true });
  let isLate = false;
  const timer = setTimeout(() => (isLate = process.kill(-child.pid!, "SIGKILL")), withinMs);
  await once(child, "exit");
  clearTimeout(timer);
  if (child.exitCode !== 0 && !isLate) process.exitCode = 1;
}

async function runNearest(checks: readonly Check[], seconds: number, leftFile: string): Promise<void> {
  const [caught, failures] = [join(stepFolder, "caught"), join(stepFolder, "failures")];
  const hasResult = (name: string): boolean =>
    passedSpecs().has(name) ||
    read(caught).split("\n").includes(name) ||
    `\n${read(failures)}`.includes(`\n${name}: `);
  const run: RunChecks = async (kind, all, withinMs) => {
    const names = all.filter((name) => !hasResult(name));
    if (names.length === 0) return;
    if (kind === "mutant") {
      const flags = ["--specs", "--caught", caught, "--failures", failures];
      await runNode(["tests/dist/mutants/run-mutants.js", ...flags, ...names], withinMs);
    } else if (withinMs > LAST_SPEC_MS) {
      const jest = [load.resolve("jest/bin/jest"), "--config", "tests/nearest/jest.config.cjs"];
      await runNode([...jest, "--runTestsByPath", ...names], withinMs, {
        QUORATE_TIER: kind === "spec" ? "after-gate" : kind.tier,
        QUORATE_LAST_START: `${Date.now() + withinMs - LAST_SPEC_MS}`,
      });
    }
  };
  await runInTime(checks, () => (seconds - process.uptime()) * 1000, run);
  // A process that was killed has no exit code for the failures that it had found until then.
  if (existsSync(failures)) process.exitCode = 1;
  const left = checks.filter(({ name }) => !hasResult(name));
  writeFileSync(leftFile, left.map(lineOf).join(""));
  console.log(`${checks.length - left.length} of the ${checks.length} nearest checks have run.`);
}

async function main([commit = "HEAD", seconds, leftFile]: readonly string[]): Promise<void> {
  const checks = rank(changeSince(root, commit), specsAfterGate(), MUTANTS);
  console.log(
    `${checks.length} checks outside the gate are near the change:\n${checks.map(lineOf).join("")}`,
  );
  if (leftFile !== undefined) await runNearest(checks, Number(seconds), leftFile);
}

void main(process.argv.slice(2));
