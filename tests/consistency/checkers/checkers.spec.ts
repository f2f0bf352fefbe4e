import { seededPrng } from "@quorate/base";
import * as fc from "fast-check";

import { isOk, type Change, type Operation } from "./history";
import { CORRUPTIONS, LIST_CORRUPTIONS, REVISION_CORRUPTIONS } from "./corruptions";
import { checkLinearizable } from "./linearizability/check-linearizable";
import { checkListAppend } from "./list-append/check-list-append";
import type { Mix } from "../workloads/random-request";
import { randomHistory, type RandomHistory } from "./random-history";
import { checkRevisions, checkRevisionsWithoutLog } from "./revision-replay";
import { HistoryViolation } from "./violation";

// Goal: a checker must neither accept a wrong store nor reject a correct one. Method: histories from a model
// of a correct store must be accepted. The same histories with one relevant mistake must be rejected.
// fast-check prints the seed of a failure.
const runs = Number(process.env["QUORATE_CHECKER_RUNS"] ?? 15);
const seeds = fc.integer({ min: 0, max: 0x7fff_ffff });

function historyOf(seed: number, mix: Mix, unknownChance = 0.08): RandomHistory {
  const keys = mix === "register" ? ["a", "b"] : ["a", "b", "c"];
  return randomHistory(seededPrng(seed), { mix, clients: 4, operations: 90, keys, unknownChance });
}

async function forSeeds(check: (seed: number) => void): Promise<void> {
  await fc.assert(fc.property(seeds, check), { numRuns: runs });
}

/** True if the check finds a violation. Any other exception is a mistake in the test. */
function accuses(check: () => void): boolean {
  try {
    check();
    return false;
  } catch (error) {
    if (error instanceof HistoryViolation) return true;
    throw error;
  }
}

const byRevisions = (operations: readonly Operation[], log: readonly Change[]): boolean =>
  accuses(() => checkRevisions(operations, log));
const bySearch = (operations: readonly Operation[]): boolean => accuses(() => checkLinearizable(operations));
const byLists = (operations: readonly Operation[]): boolean => accuses(() => checkListAppend(operations));

describe.each<Mix>(["register", "txn", "list-append"])("histories of a correct store, %s", (mix) => {
  it("are accepted by every checker, including unknown outcomes", async () => {
    await forSeeds((seed) => {
      const { operations, log } = historyOf(seed, mix);
      checkRevisions(operations, log);
      checkLinearizable(operations);
      if (mix === "list-append") checkListAppend(operations);
    });
  });

  it("are accepted without a log if all outcomes are known", async () => {
    await forSeeds((seed) => checkRevisionsWithoutLog(historyOf(seed, mix, 0).operations));
  });

  it("contain enough operations", () => {
    const { operations } = historyOf(1, mix);
    const reads = operations
      .filter(isOk)
      .filter(({ outcome }) => JSON.stringify(outcome).includes("modRevision"));
    expect(reads.length).toBeGreaterThan(15);
    expect(operations.filter(({ outcome }) => outcome.kind === "unknown").length).toBeGreaterThan(3);
  });
});

describe.each<Mix>(["register", "txn"])("histories with one mistake, %s", (mix) => {
  it.each(Object.entries(CORRUPTIONS))("are rejected by both checkers: %s", async (name, corruption) => {
    let places = 0;
    await forSeeds((seed) => {
      const history = historyOf(seed, mix);
      const operations = corruption(seededPrng(seed), history);
      if (operations === undefined) return;
      places += 1;
      expect([byRevisions(operations, history.log), bySearch(operations)]).toEqual([true, true]);
    });
    // Only few histories have a key that is never deleted.
    if (!name.includes("ever deleted")) expect(places).toBeGreaterThan(runs / 3);
  });

  it.each(Object.entries(REVISION_CORRUPTIONS))(
    "are rejected by their revisions: %s",
    async (_name, corruption) => {
      let places = 0;
      await forSeeds((seed) => {
        // No unknown outcomes, because an unknown write could explain the wrong count.
        const history = historyOf(seed, mix, 0);
        const operations = corruption(seededPrng(seed), history);
        if (operations === undefined) return;
        places += 1;
        expect(byRevisions(operations, history.log)).toBe(true);
      });
      expect(places).toBeGreaterThan(runs / 3);
    },
  );
});

describe("list histories with one mistake", () => {
  it.each(Object.entries(LIST_CORRUPTIONS))("are rejected: %s", async (_name, corruption) => {
    let places = 0;
    await forSeeds((seed) => {
      const operations = corruption(seededPrng(seed), historyOf(seed, "list-append"));
      if (operations === undefined) return;
      places += 1;
      expect(byLists(operations)).toBe(true);
    });
    expect(places).toBeGreaterThan(runs / 3);
  });
});

describe("the replay and the search", () => {
  it("agree: the search accepts each history that the replay accepts", async () => {
    await forSeeds((seed) => {
      const { operations, log } = historyOf(seed, "txn");
      const prng = seededPrng(seed);
      // Random shifts of the times give both possible and impossible histories.
      const shaken = operations.map((operation) => ({
        ...operation,
        calledAt: operation.calledAt + (prng.next() % 6),
        returnedAt: operation.returnedAt + 5,
      }));
      if (!byRevisions(shaken, log)) expect(bySearch(shaken)).toBe(false);
    });
  });
});
