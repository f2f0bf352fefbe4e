import { sampleBranch, minutes, sampleTarget } from "../testing/sample-histories";
import { findSurroundingBackups } from "./surrounding-backups";
import type { Manifest } from "./manifest";
import { planRestore, type RestoreRequest } from "./restore-plan";

/** The log indexes of the two sides. */
function sides(backups: readonly Manifest[], target: RestoreRequest["target"]) {
  const found = findSurroundingBackups(planRestore(sampleTarget(backups), { target }), { target });
  return found && [found.earlier?.index, found.later.index];
}

const ofA = sampleBranch({ clusterId: 0xan });
const full = { ...ofA(20, 0), compactRevision: 5 };
const next = ofA(30, 5, full);
/** Something has changed without a new revision. */
const sameRevision = { ...ofA(30, 10, next), appliedIndex: 31 };

describe("the backups that tell the users of a restore point", () => {
  it("are not needed at the end of a backup", () => {
    for (const target of [
      "newest",
      { backup: next.id },
      { revision: 20 },
      { time: minutes(5) + 1000 },
    ] as const)
      expect(sides([full, next, sameRevision], target)).toBeUndefined();
  });

  it("lie around a revision or a time between two backups", () => {
    expect(sides([full, next], { revision: 25 })).toEqual([20, 30]);
    expect(sides([full, next, sameRevision], { revision: 30 })).toEqual([30, 31]);
    expect(sides([full, next, sameRevision], { time: minutes(7) })).toEqual([30, 31]);
  });

  it("have no earlier side within the first backup", () => {
    expect(sides([full, next], { revision: 10 })).toEqual([undefined, 20]);
  });

  it("are not needed for a time at which a continuous backup had nothing to store", () => {
    const stream = (sinceIndex: number) => ({
      parent: undefined,
      stream: { id: "s", sinceIndex, pieces: 1 },
    });
    const watched = { ...sameRevision, ...stream(30), marks: [{ time: minutes(8), revision: 30 }] };
    const backups = [{ ...full, ...stream(0) }, { ...next, ...stream(20) }, watched];
    expect(sides(backups, { time: minutes(7) })).toBeUndefined();
    expect(sides(backups, { time: minutes(9) })).toEqual([30, 31]);
    // Retention has removed the pieces in between.
    const base = { ...ofA(30, 10), ...stream(0), appliedIndex: 33, marks: watched.marks };
    expect(sides([...backups.slice(0, 2), base], { time: minutes(7) })).toEqual([30, 33]);
  });

  it("reach as far as a clock that was set back has shown the time", () => {
    const afterJump = { ...sameRevision, marks: [3, 4].map((at) => ({ time: minutes(at), revision: 30 })) };
    expect(sides([full, next, afterJump], { time: minutes(3) })).toEqual([20, 31]);
  });
});
