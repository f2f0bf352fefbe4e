import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { runMutant, ROOT, type MutantDetection } from "./mutant-runner";
import { MUTANTS } from "./all-mutants";
import { mutatedSource, MutantError, type Mutant } from "./mutant";

const usage = `Plants bugs, one after another, and shows which check catches each.

  npm run mutants [-- OPTION... NAME...]     all mutants, or those with these names

  --seeds N         simulate at most so many seeds (2000)
  --specs           leave the simulation out, where a mutant has other suites: quicker
  --jobs N          mutants under way at once (the number of processors)
  --markdown FILE   write the table as Markdown too
  --caught FILE     leave out the mutants that this file names, and add each one that is caught
  --failures FILE   add a line to this file for each mutant that is not caught
  --shard K/N       take only every Nth mutant, beginning with the Kth
  --list            show what there is, and end

Ends with 1 if a mutant survives, if the simulation does not catch one that it must, or if one does not fit the source any more.`;

/** The result of a mutant. */
interface MutantResult {
  readonly mutant: Mutant;
  readonly seconds: number;
  readonly outcome: MutantDetection | "survived" | MutantError;
  /** True if the simulation should have caught the mutant, but did not. */
  readonly wasMissedBySimulation: boolean;
}

interface Options {
  readonly seeds: number;
  readonly jobs: number;
  readonly specsOnly: boolean;
  readonly markdown: string | undefined;
  readonly caughtFile: string | undefined;
  readonly failuresFile: string | undefined;
}

async function main(): Promise<void> {
  const { values, positionals: names } = parseArgs({
    allowPositionals: true,
    options: {
      seeds: { type: "string", default: "2000" },
      jobs: { type: "string", default: String(availableParallelism()) },
      specs: { type: "boolean", default: false },
      markdown: { type: "string" },
      caught: { type: "string" },
      failures: { type: "string" },
      shard: { type: "string", default: "1/1" },
      list: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) return console.log(usage);
  const chosen = selectShard(findMutants(names), values.shard);
  if (values.list) return chosen.forEach(({ name, breaks }) => console.log(`${name}: ${breaks}`));
  const seeds = Number(values.seeds);
  const jobs = Number(values.jobs);
  if (!(seeds >= 1) || !(jobs >= 1)) throw new TypeError("--seeds and --jobs are numbers from 1 on");
  const { specs: specsOnly, markdown, caught: caughtFile, failures: failuresFile } = values;
  const alreadyCaught =
    caughtFile && existsSync(caughtFile) ? readFileSync(caughtFile, "utf8").split("\n") : [];
  const remaining = chosen.filter(({ name }) => !alreadyCaught.includes(name));
  await runAll(remaining, { seeds, jobs, specsOnly, markdown, caughtFile, failuresFile });
}

function selectShard(mutants: readonly Mutant[], shard: string): readonly Mutant[] {
  const [, shardNumber = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.map(Number) ?? [];
  if (shardNumber < 1 || shardNumber > count) throw new TypeError("--shard is K/N, with K from 1 to N");
  return mutants.filter((_, index) => index % count === shardNumber - 1);
}

function findMutants(names: readonly string[]): readonly Mutant[] {
  if (names.length === 0) return MUTANTS;
  return names.map((name) => {
    const mutant = MUTANTS.find((candidate) => candidate.name === name);
    if (mutant === undefined) throw new TypeError(`there is no mutant ${name}; --list shows those there are`);
    return mutant;
  });
}

async function runAll(mutants: readonly Mutant[], options: Options): Promise<void> {
  const { jobs, markdown, caughtFile, failuresFile } = options;
  const results: MutantResult[] = [];
  const waiting = [...mutants];
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const result = await run(mutant, options);
      results.push(result);
      console.log(formatResult(result));
      if (failuresFile && !isCaught(result)) appendFileSync(failuresFile, `${formatResult(result)}\n`);
      if (caughtFile && isCaught(result) && !result.wasMissedBySimulation)
        appendFileSync(caughtFile, `${mutant.name}\n`);
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  const table = formatTable(mutants.map((mutant) => results.find((result) => result.mutant === mutant)!));
  console.log(`\n${table}`);
  if (markdown !== undefined) await writeFile(markdown, `${table}\n`);
  const caught = results.filter(isCaught);
  const bySeeds = caught.filter(({ outcome }) => (outcome as MutantDetection).suite === "simulation");
  const escaped = results.filter((result) => result.wasMissedBySimulation);
  console.log(
    `\n${caught.length} of ${results.length} mutants were caught, ${bySeeds.length} by the simulation.`,
  );
  if (escaped.length > 0)
    console.log(`The simulation should have caught ${escaped.map(({ mutant }) => mutant.name).join(", ")}.`);
  if (caught.length < results.length || escaped.length > 0) process.exitCode = 1;
}

function isCaught({ outcome }: MutantResult): boolean {
  return outcome !== "survived" && !(outcome instanceof MutantError);
}

async function run(mutant: Mutant, { seeds, specsOnly }: Options): Promise<MutantResult> {
  const begin = performance.now();
  const ended = (outcome: MutantResult["outcome"], escaped = false): MutantResult => ({
    mutant,
    seconds: (performance.now() - begin) / 1000,
    outcome,
    wasMissedBySimulation: escaped,
  });
  try {
    mutatedSource(ROOT, mutant);
    const specs = mutant.suites.filter((suite) => suite !== "simulation");
    const isSimulated = specs.length < mutant.suites.length && !(specsOnly && specs.length > 0);
    for (const suite of isSimulated ? (["simulation", ...specs] as const) : specs) {
      const detection = await runMutant(mutant, suite, seeds);
      if (detection !== undefined) return ended(detection, isSimulated && detection.suite !== "simulation");
    }
    return ended("survived", isSimulated);
  } catch (error) {
    if (error instanceof MutantError) return ended(error);
    throw error;
  }
}

function formatResult({ mutant, seconds, outcome }: MutantResult): string {
  return `${mutant.name}: ${describe(outcome)} (${seconds.toFixed(0)} s)`;
}

function describe(outcome: MutantResult["outcome"]): string {
  if (outcome === "survived") return "SURVIVED";
  if (outcome instanceof MutantError) return `CANNOT BE PLANTED: ${outcome.message}`;
  const check = shortened(outcome.check);
  return outcome.seed === undefined ? `${outcome.suite}: ${check}` : `seed ${outcome.seed}: ${check}`;
}

function formatTable(results: readonly MutantResult[]): string {
  const rows = results.map(({ mutant, seconds, outcome }) => {
    const [suite, check, seed] =
      outcome === "survived" || outcome instanceof MutantError
        ? ["-", describe(outcome), "-"]
        : [outcome.suite, outcome.check, outcome.seed ?? "-"];
    return [mutant.name, mutant.breaks, suite, check, seed, seconds.toFixed(0)];
  });
  const head = ["mutant", "what it breaks", "caught by", "check", "seed", "seconds"];
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.map(cell).join(" | ")} |`).join("\n");
}

function cell(value: string | number): string {
  return shortened(String(value)).replaceAll("|", "\\|").replaceAll("`", "'");
}

function shortened(text: string): string {
  return text.length > 120 ? `${text.slice(0, 117)}...` : text;
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 2;
});
