// Orders the checks that the gate lacks by their nearness to a change.
//
// Most of these specs start processes, and import nothing of the code that they test. By coverage, each of them would depend on nearly every
// file. So nearness is a guess from imports and names, and a link counts the less, the more specs have it.
import { basename, dirname } from "node:path";

import type { Mutant } from "../mutants/mutant";
import type { Change } from "./change";

export interface Spec {
  readonly path: string;
  /** The files that it imports, also through other files. */
  readonly imports: ReadonlySet<string>;
  /** Its source, with that of the helpers from its own directory. */
  readonly text: string;
}

/** A suite with a long setup, or one that needs an idle machine. It runs alone, and only after a change of its own subject. */
export interface CostlySuite {
  /** The start of the paths of its specs. */
  readonly path: string;
  readonly tier: string;
  /** It doesn't begin with less time than this. */
  readonly minutesMin: number;
  readonly subject: RegExp;
}

export interface Check {
  readonly kind: "mutant" | "spec" | CostlySuite;
  /** The name of a mutant, or the path of a spec. */
  readonly name: string;
  readonly reason: string;
}

/** Each changed file adds at most this many specs, so that a small change has a short run. */
const SPECS_PER_FILE = 5;
const WEIGHTS = { use: 4, wordInName: 2, wordInText: 1 } as const;
const EMPTY_WORDS = new Set(["lib", "service", "test", "src", "spec", "index", "infra"]);

const ENGINE = "libs/storage-rocksdb/src/(engine-file|portable/)|infra/scripts/engine";
const PACKAGING =
  "infra/(release/|images/|scripts/(bundle-programs|nats-server))|services/quorate/bin/|package-lock";

const COSTLY: readonly CostlySuite[] = [
  {
    path: "tests/release/processors.",
    tier: "processors",
    minutesMin: 15,
    subject: new RegExp(`^(${ENGINE}|${PACKAGING})`),
  },
  { path: "tests/memory/", tier: "memory", minutesMin: 10, subject: /^(tests|libs\/service\/src)\/memory\// },
  { path: "tests/limits/limits.", tier: "after-gate", minutesMin: 5, subject: /^tests\/limits\// },
  {
    path: "tests/containers/",
    tier: "packaging",
    minutesMin: 8,
    subject: /^(tests\/containers|libs\/testcontainers|infra\/images)\//,
  },
  {
    path: "tests/release/",
    tier: "packaging",
    minutesMin: 15,
    subject: new RegExp(`^(tests/release/|${PACKAGING})`),
  },
];

const kindOf = (spec: string): Check["kind"] => COSTLY.find(({ path }) => spec.startsWith(path)) ?? "spec";

/** Returns the checks near a change, the nearest first. */
export function rank(
  change: Change,
  specs: readonly Spec[],
  mutants: readonly Pick<Mutant, "name" | "file">[],
): Check[] {
  const files = change.files.filter((file) => file !== "package-lock.json" || change.hasOtherPackages);
  const sources = files.filter((file) => !file.endsWith(".spec.ts"));
  const usual = specs.filter(({ path }) => kindOf(path) === "spec");
  const ofMutants = (reason: string, isNear: (mutant: (typeof mutants)[number]) => boolean): Check[] =>
    mutants.filter(isNear).map(({ name }) => ({ kind: "mutant", name, reason }));
  const ofSuite = (kind: CostlySuite): Check[] => {
    const cause = sources.find((file) => kind.subject.test(file) && !file.endsWith(".md"));
    return specs
      .filter(({ path }) => kindOf(path) === kind && (cause !== undefined || files.includes(path)))
      .map(({ path }) => ({ kind, name: path, reason: `${cause ?? "it"} has changed` }));
  };
  const checks: Check[] = [
    ...ofMutants("it has changed", ({ name }) => change.mutantLines.includes(`"${name}"`)),
    ...ofMutants("its file has changed", ({ file }) => files.includes(file)),
    ...usual
      .filter(({ path }) => files.includes(path))
      .map(({ path }): Check => ({ kind: "spec", name: path, reason: "it has changed" })),
    ...COSTLY.flatMap(ofSuite),
    ...specsNear(sources, usual),
    ...ofMutants("its directory has changed", ({ file }) =>
      files.some((one) => dirname(one) === dirname(file)),
    ),
  ];
  return checks.filter(({ name }, at) => checks.findIndex((first) => first.name === name) === at);
}

function specsNear(files: readonly string[], specs: readonly Spec[]): Check[] {
  const links = files.flatMap((file) =>
    [...scoresOf(file, specs)]
      .map(([name, score]) => ({ name, score, file }))
      .sort(byScore)
      .slice(0, SPECS_PER_FILE),
  );
  return [...Map.groupBy(links.sort(byScore), ({ name }) => name).values()]
    .map((ofSpec) => ({ ...ofSpec[0]!, score: ofSpec.reduce((sum, { score }) => sum + score, 0) }))
    .sort(byScore)
    .map(({ name, file }) => ({ kind: "spec", name, reason: `near ${file}` }));
}

function byScore(one: { readonly score: number }, other: { readonly score: number }): number {
  return other.score - one.score;
}

function scoresOf(file: string, specs: readonly Spec[]): Map<string, number> {
  const scores = new Map<string, number>();
  const share = (weight: number, isLinked: (spec: Spec) => boolean): void => {
    const linked = specs.filter(isLinked);
    for (const { path } of linked) scores.set(path, (scores.get(path) ?? 0) + weight / linked.length);
  };
  const hasCommonName = /\.ts$|README|package\.json|tsconfig/.test(file);
  share(
    WEIGHTS.use,
    ({ imports, text }) => imports.has(file) || text.includes(hasCommonName ? file : basename(file)),
  );
  // A page or a helper of tests affects only the specs that read it.
  if (file.endsWith(".md") || file.startsWith("tests/")) {
    if (file.startsWith("docs/")) share(WEIGHTS.wordInText, ({ path }) => path.startsWith("tests/docs/"));
    return scores;
  }
  for (const word of wordsOf(file)) {
    share(WEIGHTS.wordInName, ({ path }) => wordsOf(path).has(word));
    share(WEIGHTS.wordInText, ({ text }) => text.includes(word));
  }
  return scores;
}

/** The words of a path, without the `s` of a plural. */
function wordsOf(path: string): Set<string> {
  const words = path.replace(/\.\w+$/, "").match(/[a-z0-9]+/g) ?? [];
  return new Set(
    words.map((word) => word.replace(/(?<=...)s$/, "")).filter((word) => !EMPTY_WORDS.has(word)),
  );
}
