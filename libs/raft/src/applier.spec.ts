import { createRaftLog, sizedEntries } from "../testing/log-fixtures";
import { logIndex } from "../testing/lone-member";
import { Applier } from "./applier";

/** Each hand-over has one entry, and two of them may be outstanding. */
function applier(): Applier {
  return new Applier({ applyBytesMax: 100 }, logIndex(0), {
    log: createRaftLog(sizedEntries(9, 100), { commit: 9 }),
  });
}

/** Returns the first index of the next hand-over. */
function next(of: Applier): number | undefined {
  const effect = of.takeApplyEffect();
  return effect?.kind === "apply" ? effect.entries[0]!.index : undefined;
}

function busy(): Applier {
  const made = applier();
  expect([next(made), next(made), next(made)]).toEqual([1, 2, undefined]);
  return made;
}

describe("Applier", () => {
  it("hands entries over again only after a pause, and then limits them as before", () => {
    const one = busy();
    one.unpause();
    one.pause();
    expect([next(one), next(one), next(one)]).toEqual([3, 4, 5]);
    one.unpause();
    expect([next(one), next(one), next(one)]).toEqual([1, 2, undefined]);
    one.unpause();
    one.reportApplied(logIndex(1));
    expect(next(one)).toBe(3);
  });

  it("goes on behind a snapshot, also one before the entries that were only read", () => {
    const one = busy();
    one.pause();
    one.suspend();
    one.resume(logIndex(1));
    expect([next(one), next(one), next(one)]).toEqual([2, 3, undefined]);
    one.suspend();
    one.resume(logIndex(3));
    one.reportApplied(logIndex(3));
    expect(next(one)).toBe(4);
  });

  it("stops if the state goes back, or beyond what was handed over", () => {
    const one = busy();
    expect(() => one.reportApplied(logIndex(3))).toThrow("only entries that were handed over");
    one.reportApplied(logIndex(2));
    expect(() => one.reportApplied(logIndex(1))).toThrow("never moves back");
    expect(() => one.resume(logIndex(1))).toThrow("does not take the state back");
  });
});
