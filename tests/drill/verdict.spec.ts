// Goal: the drill can't pass by overlooking something. Method: made-up results with one mistake each.
import { KEYS } from "./application/keys";
import { Ledger } from "./application/ledger";
import { longestGap } from "./application/progress";
import { checkEqual, type Contents } from "./contents";
import { surprisesIn, type ExpectedFailure } from "./expected-failures";
import { keptRevisionIn } from "./installation/installation";
import { drawPlan, eventsOf, TOPOLOGIES, type Cell } from "./table";
import { brokenInvariants } from "./verdict";

describe("the ledger", () => {
  const NOTHING = new Set<string>();
  const missingIn = (ledger: Ledger) => ledger.missing(NOTHING, 100).map(({ key }) => key);

  function ledgerAfter(output: string): Ledger {
    const ledger = new Ledger();
    ledger.add({ key: "early job", calledAt: 1, returnedAt: 2 });
    ledger.add({ key: "kept put", calledAt: 3, returnedAt: 5, revision: 10 });
    ledger.add({ key: "late job", calledAt: 4, returnedAt: 6 });
    ledger.add({ key: "late put", calledAt: 6, returnedAt: 7, revision: 11 });
    ledger.add({ key: "put to the new cluster", calledAt: 20, returnedAt: 21, revision: 1000 });
    ledger.announce({ keptRevision: keptRevisionIn(output), goneAt: 10 });
    return ledger;
  }

  it("excuses only the old cluster's writes after the announced revision", () => {
    const ledger = ledgerAfter("Site east.\nMay be lost: writes after revision 10 that have not reached m4.");
    expect(missingIn(ledger)).toEqual(["early job", "kept put", "put to the new cluster"]);
  });

  it("excuses nothing if the command names no loss", () => {
    expect(missingIn(ledgerAfter("Recovered, at revision 1000."))).toHaveLength(5);
  });

  it("counts a loss once, and demands a surviving write again in the next event", () => {
    const ledger = ledgerAfter("LOST: every write after revision 10.");
    expect(ledger.settle(new Set(["late put"]), 100)).toBe(4);
    expect(missingIn(ledger)).toEqual(["late put"]);
  });
});

describe("the checks of the store", () => {
  const stored = (value: string, version = 1) => ({ value, version, modRevision: 7 });
  const SOUND: Contents = new Map([
    [KEYS.count, stored('{"count":3}', 3)],
    [`${KEYS.accounts}0`, stored("-4")],
    [`${KEYS.accounts}1`, stored("4")],
  ]);

  it.each([
    ["once", `${KEYS.results}a/1`, stored("", 2)],
    ["transactions", `${KEYS.accounts}1`, stored("5")],
    ["lock", KEYS.count, stored('{"count":3}', 4)],
  ])("find a mistake in %s", (check, key, wrong) => {
    const changed = new Map(SOUND).set(key, wrong);
    expect(brokenInvariants(changed)).toEqual([expect.stringMatching(`^${check}: `)]);
    expect(() => checkEqual("a copy", changed, SOUND)).toThrow(key);
    expect(() => checkEqual("a copy", SOUND, changed)).toThrow(key);
  });
});

describe("an expected failure", () => {
  const entry: ExpectedFailure = {
    fault: "Deaf.",
    topologies: ["members"],
    events: ["pause"],
    findings: /^stalled/,
  };
  const cell = (findings: string[], event = "pause") =>
    ({ topology: "members", event, findings }) as unknown as Cell;

  it("hides only its own findings in its own cells", () => {
    expect(surprisesIn(cell(["stalled: a", "loss: b"]), [entry])).toEqual(["loss: b"]);
    expect(surprisesIn(cell(["stalled: a"], "crash"), [entry])).toEqual(["stalled: a"]);
  });

  it("must occur, unless it depends on chance", () => {
    expect(surprisesIn(cell([]), [entry])).toEqual([expect.stringContaining("did not occur")]);
    expect(surprisesIn(cell([]), [{ ...entry, dependsOn: "timing" }])).toEqual([]);
  });
});

it("downtime includes an outage that has not ended", () => {
  expect(longestGap([1, 14, 11], 10, 15)).toBe(3);
  expect(longestGap([1, 14, 11], 10, 30)).toBe(16);
});

it("seeds reach every cell of the table, and no other", () => {
  const plans = Array.from({ length: 500 }, (_, seed) => drawPlan(seed));
  const table = TOPOLOGIES.map((topology) => ({ topology, events: eventsOf(topology) }));
  const cellsOf = (all: typeof plans) =>
    new Set(all.flatMap(({ topology, events }) => events.map((one) => `${topology} ${one}`)));
  expect(cellsOf(plans)).toEqual(cellsOf(table));
});
