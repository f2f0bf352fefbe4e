import { OccurrenceCount, OCCURRENCES, WITNESS_OCCURRENCES } from "../testing/random/occurrence";
import { RandomCluster } from "../testing/random/random-cluster";
import type { Rule } from "../testing/safety-checker";

/**
 * Runs one random cluster per seed, observed by a SafetyChecker. Each property of figure 3 of the Raft paper
 * is a test of its own over the same runs. A failure names its seeds. To repeat one:
 * RAFT_FUZZ_FIRST_SEED=seed RAFT_FUZZ_SEEDS=1.
 */
const SEEDS = Number(process.env["RAFT_FUZZ_SEEDS"] ?? 200);
const FIRST_SEED = Number(process.env["RAFT_FUZZ_FIRST_SEED"] ?? 1);
const STEPS = Number(process.env["RAFT_FUZZ_STEPS"] ?? 3000);

describe.each([
  ["Raft", false, OCCURRENCES],
  ["Raft with a witness", true, WITNESS_OCCURRENCES],
])("%s under random faults", (_, hasWitness, occurrences) => {
  const breaches: { readonly rule: Rule; readonly report: string }[] = [];
  /** The number of runs in which each occurrence happened. */
  const runs = new OccurrenceCount();

  beforeAll(() => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
      const cluster = new RandomCluster(seed, hasWitness);
      cluster.run(STEPS);
      for (const { rule, details: facts } of cluster.checker.violations)
        breaches.push({ rule, report: `seed ${seed}: ${facts}` });
      for (const name of occurrences) if (cluster.occurrences.countOf(name) > 0) runs.record(name);
    }
  }, 300_000);

  it.each<[Rule, string]>([
    ["election safety", "elects at most one leader in a term"],
    ["leader append-only", "never overwrites or deletes in the log of a leader while it leads"],
    ["log matching", "gives entries of equal index and term the same history in all logs"],
    ["leader completeness", "has every committed entry in the log of each leader of a later term"],
    ["state machine safety", "applies the same entry at an index on every member, once and in order"],
    ["committed is durable on a quorum", "commits only entries on the disks of a quorum"],
    ["linearizable reads", "answers reads only at an index that includes everything committed before"],
    ["refused is in no log", "keeps a refused command out of every log"],
    [
      "one change at a time",
      "changes the membership after an own commit, and once the change before is applied",
    ],
    [
      "configurations overlap",
      "elects leaders only by majorities that overlap with those of the newest configuration",
    ],
    ["candidates know the voters", "lets no member campaign or lead that is two changes behind its log"],
    ["committed stays", "takes nothing that is committed out of a log"],
    ["revealed is durable", "reveals only durable terms, votes and entries"],
    ["changes are settled", "goes by no change of the membership whose commit a crash could take back"],
    [
      "liveness",
      "elects and commits once the faults are over, also without a minority, and agrees in the end",
    ],
    ["core invariants", "breaks none of the invariants it checks itself"],
  ])("%s: %s", (rule) => {
    expect(breaches.filter((breach) => breach.rule === rule).map(({ report }) => report)).toEqual([]);
  });

  // Without this, the tests above could pass because nothing relevant ever happened.
  it.each(occurrences)("reaches: %s", (occurrence) => {
    expect(runs.countOf(occurrence)).toBeGreaterThanOrEqual(SEEDS / 100);
  });
});
