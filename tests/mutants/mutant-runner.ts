import { execFile, fork, spawn } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { MUTATION_VARIABLE, type Mutant, type SpecSuite, type Suite } from "./mutant";
import type { SeedReport } from "./run-seeds";

/** Describes the check that caught a mutant in one suite. */
export interface MutantDetection {
  readonly suite: Suite;
  /** The class and first line of the error, or the name of the spec. */
  readonly check: string;
  /** The seed of the simulation, or the name of a regression file. */
  readonly seed: string | undefined;
}

/** This file runs compiled, from tests/dist/mutants. The processes that it starts run from source. */
export const ROOT = resolve(__dirname, "../../..");

/** A mutant may cause an endless loop. A simulation without output for this time is ended. */
const SEED_MS_MAX = 180_000;
/** The specs of a suite are ended after this time. Jest's own deadline can't end a loop that never waits. */
const SPECS_MS_MAX = 600_000;

/**
 * Runs `mutant` in one suite.
 *
 * @returns `undefined`: it survived.
 */
export async function runMutant(
  mutant: Mutant,
  suite: Suite,
  seeds: number,
): Promise<MutantDetection | undefined> {
  return suite === "simulation" ? runAgainstSeeds(mutant, seeds) : runAgainstSpecs(mutant, suite);
}

/** Simulates seeds, from the first one on, until one fails. */
function runAgainstSeeds(mutant: Mutant, count: number): Promise<MutantDetection | undefined> {
  const child = fork(
    resolve(ROOT, "tests/mutants/run-seeds.ts"),
    [mutant.needsWitness ? "witness" : "usual", String(count)],
    {
      execArgv: ["--require", join(__dirname, "load-source.js")],
      env: mutantEnvironment(mutant),
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    },
  );
  let errors = "";
  child.stderr?.on("data", (chunk: Buffer) => (errors = (errors + chunk.toString()).slice(-2000)));
  return new Promise((settle, fail) => {
    let seed: string | undefined;
    let watchdog: NodeJS.Timeout | undefined;
    const end = (detection: MutantDetection | undefined): void => {
      clearTimeout(watchdog);
      child.kill("SIGKILL");
      settle(detection);
    };
    const resetWatchdog = (): void => {
      clearTimeout(watchdog);
      watchdog = setTimeout(
        () => end({ suite: "simulation", check: "a seed does not end", seed }),
        SEED_MS_MAX,
      );
    };
    child.on("message", (report: SeedReport) => {
      resetWatchdog();
      if (report.kind === "begun") ({ seed } = report);
      else if (report.kind === "survived") end(undefined);
      else end({ suite: "simulation", check: report.check, seed: report.seed });
    });
    child.on("exit", (code) => {
      clearTimeout(watchdog);
      fail(
        new Error(`the simulation of ${mutant.name} ended with ${code} before it told anything: ${errors}`),
      );
    });
    resetWatchdog();
  });
}

/** Runs the specs of a suite until one fails. */
async function runAgainstSpecs(mutant: Mutant, suite: SpecSuite): Promise<MutantDetection | undefined> {
  const directory = await mkdtemp(join(tmpdir(), "quorate-mutants-"));
  try {
    const report = join(directory, "report.json");
    const program = suite === "kubernetes-undo" ? await bundleCommands(mutant, directory) : {};
    const child = spawn(
      process.execPath,
      [
        require.resolve("jest/bin/jest", { paths: [ROOT] }),
        ...["--config", resolve(ROOT, "tests/mutants/jest.config.cjs"), ...jestArgsForSuite(suite)],
        ...(mutant.needsWitness && suite === "lives" ? ["--testNamePattern", "witness"] : []),
        ...[
          "--runInBand",
          "--bail",
          "--reporters",
          resolve(ROOT, "tests/mutants/first-failure-reporter.cjs"),
        ],
      ],
      {
        cwd: ROOT,
        env: { ...mutantEnvironment(mutant), ...program, QUORATE_MUTANT_REPORT: report },
        stdio: "ignore",
        timeout: SPECS_MS_MAX,
        killSignal: "SIGKILL",
      },
    );
    await new Promise((settle) => child.on("exit", settle));
    if (child.killed)
      throw new Error(`a spec of ${suite} does not end with ${mutant.name}; give its loop a bound`);
    const failedCheck = parseFailure(await readFile(report, "utf8"));
    return failedCheck === undefined ? undefined : { suite, check: failedCheck, seed: undefined };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * A spec that starts `quorate` runs a bundle, which jest's transformer never sees.
 *
 * @returns The variable that names the mutated one.
 */
async function bundleCommands(mutant: Mutant, directory: string): Promise<NodeJS.ProcessEnv> {
  const script = resolve(ROOT, "tests/mutants/bundle-commands.mjs");
  await promisify(execFile)(process.execPath, [script, directory], { env: mutantEnvironment(mutant) });
  return { QUORATE_PROGRAM: directory };
}

/** @throws {Error} No spec ran. */
function parseFailure(text: string): string | undefined {
  const { specs: count, failed } = JSON.parse(text) as { readonly specs: number; readonly failed?: string };
  if (failed === undefined && count === 0) throw new Error("the suite has no specs");
  return failed;
}

/** `SPECS_OF_MUTANTS` in `.ci/own-files.cjs` must cover these specs. */
function jestArgsForSuite(suite: SpecSuite): string[] {
  switch (suite) {
    case "transcripts":
      return jestArgs("raft", "interaction");
    case "paper":
      return jestArgs("raft", "src/paper/");
    case "core-random":
      return jestArgs("raft", "random-cluster");
    case "search":
      return jestArgs("tests/consistency/model-checking", undefined);
    case "healing":
      return jestArgs("tests/simulation", "healing");
    case "lives":
      return jestArgs("tests/simulation", "simulation/lifecycle/");
    case "recovery":
      return jestArgs("tests/simulation", "simulation/disaster-recovery/");
    case "client-policy":
      return jestArgs("tests/simulation", "simulation/client-policy/client-policy");
    case "write-order":
      return jestArgs("tests/simulation", "simulation/client-policy/write-order");
    case "backups":
      return jestArgs("tests/simulation", "simulation/backups/");
    case "kubernetes-undo":
      return jestArgs("tests/compatibility/clients", "kubernetes/undo/undo.spec");
    case "scenes":
      return jestArgs("tests/simulation", "corruption|disk-stall|fail-stop|force-new-cluster");
    default: {
      const [project, path] = suite.slice("unit:".length).split("/");
      return jestArgs(project!, path);
    }
  }
}

function jestArgs(project: string, path: string | undefined): string[] {
  return ["--selectProjects", project, ...(path === undefined ? [] : ["--testPathPatterns", path])];
}

function mutantEnvironment({ file, find, replace }: Mutant): NodeJS.ProcessEnv {
  return { ...process.env, [MUTATION_VARIABLE]: JSON.stringify({ file, find, replace }) };
}
