import * as fc from "fast-check";
import type { MemberId } from "@quorate/raft";
import { revisionAfterFailover } from "./failover-revision";
import { RESTORED_REVISION_MAX } from "./last-revision";
import { revisionAfterOldFailover } from "./migrations/old-rules";

const NOW = Date.UTC(2027, 0);

describe("the revision after a failover", () => {
  it("jumps by a billion from a counted revision, whatever the clock says", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 1e12 - 1 }),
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

  it("stays with the clock when it follows another at once, so that a later one from older data lands above it", () => {
    const first = revisionAfterFailover(20, NOW);
    const second = revisionAfterFailover(first + 50, NOW + 5000);
    expect(second).toBe(first + 5e6);
    expect(revisionAfterFailover(20, NOW + 10_000)).toBeGreaterThan(second + 100_000);
  });

  it("jumps by a billion if the clock is behind the revision, and keeps two such jumps apart", () => {
    const first = revisionAfterFailover(5000, NOW);
    const [one, other] = [NOW - 61_000, NOW - 60_000].map((at) => revisionAfterFailover(first + 50, at));
    expect(one).toBeGreaterThanOrEqual(first + 50 + 1e9);
    expect(other! - one!).toBe(1e6);
  });

  it("stays an exact number", () => {
    expect(revisionAfterFailover(2 ** 53 - 10, NOW)).toBe(Number.MAX_SAFE_INTEGER);
  });

  it("keeps its rule for the entries of old failovers", () => {
    const entry = { kind: "failover", clusterId: 1n, id: 1n as MemberId, at: NOW } as const;
    expect(revisionAfterOldFailover(5000, entry)).toBe(31_536e9);
    expect(revisionAfterOldFailover(31_536e9 - 5e6, entry)).toBe(31_536e9 + 1e9);
  });
});
