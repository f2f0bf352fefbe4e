import { missingPrograms } from "../control-plane";
import { Cluster } from "./cluster";
import { play } from "./play";
import { drawScenario, LARGE_FILLER, type Scenario } from "./scenario";

jest.setTimeout(900_000);

const missing = missingPrograms();
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

/** The first test says what they were chosen for. */
const FIXED_SEEDS = [18, 1, 23, 24, 12, 21, 31];
const seeds = process.env["QUORATE_SEED"]?.split(",").map(Number) ?? FIXED_SEEDS;

const CASES: Readonly<Record<string, (scenario: Scenario) => boolean>> = {
  "manifests that are applied again": ({ isAppliedAgain }) => isAppliedAgain,
  "an interruption between a StatefulSet and its late claim": ({ interruptedAt, encryption, statefulSets }) =>
    interruptedAt !== undefined &&
    encryption === "nothing" &&
    statefulSets.some(
      ({ lateReplicas, isOperated, recreated }) => lateReplicas > 0 && !isOperated && recreated !== "before",
    ),
  "a StatefulSet that is younger than the claims that it owns": ({ statefulSets }) =>
    statefulSets.some(({ ownsClaims, recreated }) => ownsClaims && recreated === "before"),
  "live claims that a new StatefulSet owns": ({ deleted, statefulSets }) =>
    deleted === "part" &&
    statefulSets.some(
      ({ ownsClaims, recreated, fate }) => ownsClaims && recreated === "after" && fate === "kept",
    ),
  "a large namespace": ({ filler }) => filler.count === LARGE_FILLER,
  "encrypted Secrets": ({ encryption }) => encryption === "secrets",
  "everything encrypted": ({ encryption }) => encryption === "everything",
  "encrypted objects whose owners were created anew": ({ encryption, deleted, isAppliedAgain }) =>
    encryption === "everything" && deleted === "namespace" && isAppliedAgain,
};

it.each(Object.entries(CASES))("the fixed seeds of the undo have %s", (_, isCase) => {
  expect(FIXED_SEEDS.map(drawScenario).some(isCase)).toBe(true);
});

(missing.length === 0 ? describe : describe.skip).each([
  ...Map.groupBy(seeds.map(drawScenario), ({ encryption }) => encryption),
])("an undo in a Kubernetes that encrypts %s", (encryption, scenarios) => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await Cluster.start(encryption);
  });

  afterAll(() => cluster?.[Symbol.asyncDispose]());

  it.each(scenarios)("keeps its promises and loses nothing live, with seed $seed", (scenario) =>
    play(scenario, cluster),
  );
});
