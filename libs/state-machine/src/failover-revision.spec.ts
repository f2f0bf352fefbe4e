import * as fc from "fast-check";
import { revisionAfterFailover } from "./failover-revision";
import { RESTORED_REVISION_MAX } from "./last-revision";

const NOW = Date.UTC(2027, 0);

describe("the revision after a failover", () => {
  it("jumps by a billion and leaves room, whatever the clock says", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 2 ** 51 }),
        fc.integer({ min: 0, max: Date.UTC(2300, 0) }),
        (revision, at) => {
          const next = revisionAfterFailover(revision, at);
          expect(next).toBeGreaterThanOrEqual(revision + 1e9);
          expect(next).toBeLessThan(RESTORED_REVISION_MAX);
        },
      ),
    );
  });

  it("begins above all that an unknown earlier failover has reached, even from older data", () => {
    const reached = revisionAfterFailover(5000, NOW) + 100_000;
    expect(revisionAfterFailover(4000, NOW + 1000)).toBeGreaterThan(reached);
  });

  it("keeps two failovers apart that follow a third one at once", () => {
    const first = revisionAfterFailover(5000, NOW);
    expect(revisionAfterFailover(first, NOW + 61_000) - revisionAfterFailover(first + 50, NOW + 60_000)).toBe(
      1e6,
    );
  });
});

it("a repeated recovery of an only member stays below a later recovery of another copy", () => {
  const at = Date.UTC(2027, 0, 5);
  const repeated = revisionAfterFailover(revisionAfterFailover(20, at), at + 5000, true);
  expect(repeated).toBeGreaterThan(revisionAfterFailover(20, at));
  expect(repeated).toBeLessThan(revisionAfterFailover(20, at + 10_000));
  expect(revisionAfterFailover(repeated, at, true)).toBeGreaterThan(repeated);
});
