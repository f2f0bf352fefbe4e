import * as fc from "fast-check";
import type { Manifest } from "./manifest";
import { compareByAge } from "./backup-order";
import { planRetention, type RetentionPlan, type RetentionPolicy } from "./retention";
import { sampleManifest, NOON } from "../testing/sample-backups";

const NONE: RetentionPolicy = { last: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const HOUR = 60 * 60 * 1000;

/** A full backup made `hours` before noon. */
function aged(hours: number): Manifest {
  return sampleManifest({
    createdAt: NOON - hours * HOUR,
    revision: 10_000 - hours,
    random: hours.toString(16).padStart(8, "0"),
  });
}

const plan = (backups: readonly Manifest[], policy: RetentionPolicy, now = NOON): RetentionPlan<Manifest> =>
  planRetention(backups.toSorted(compareByAge), policy, now);

function keptHours({ keep }: RetentionPlan<Manifest>): number[] {
  return keep.map(({ backup }) => (NOON - backup.createdAt) / HOUR);
}

describe("planRetention", () => {
  const backups = Array.from({ length: 24 * 40 }, (_, hours) => aged(hours));

  it.each<[Partial<RetentionPolicy>, readonly number[]]>([
    [{}, [0]],
    [{ last: 3 }, [2, 1, 0]],
    [{ hourly: 2 }, [1, 0]],
    // The last one of each day: noon today, 23:00 on the days before.
    [{ daily: 3 }, [37, 13, 0]],
    [{ weekly: 2 }, [13, 0]],
    [{ monthly: 2 }, [22 * 24 + 13, 0]],
    [{ last: 1, daily: 2 }, [13, 0]],
  ])("keeps by %j the backups made these hours ago: %j", (policy, hours) => {
    expect(keptHours(plan(backups, { ...NONE, ...policy }))).toEqual(hours);
  });

  it("keeps the parents of kept backups", () => {
    const full = aged(3);
    const first = sampleManifest({
      on: full,
      createdAt: NOON - 2 * HOUR,
      revision: 20_000,
      random: "00000011",
    });
    const second = sampleManifest({
      on: first,
      createdAt: NOON - HOUR,
      revision: 30_000,
      random: "00000012",
    });
    const planned = plan([second, aged(9), first, full], { ...NONE, last: 1 });
    expect(planned.keep.map(({ backup, because }) => [backup.id, because])).toEqual([
      [full.id, ["newest", "needed"]],
      [first.id, ["needed"]],
      [second.id, ["newest", "last"]],
    ]);
    expect(planned.drop.map(({ id }) => id)).toEqual([aged(9).id]);
  });

  it("keeps the newest full backup, even if a newer one has another parent", () => {
    const full = aged(3);
    const newerFull = aged(2);
    const newest = sampleManifest({ on: full, createdAt: NOON - HOUR, revision: 20_000, random: "00000011" });
    const planned = plan([full, newerFull, newest], NONE);
    expect(planned.drop).toEqual([]);
  });

  it("doesn't count a backup with a gap in its chain in place of a restorable one", () => {
    const full = aged(9);
    const missing = sampleManifest({
      on: full,
      createdAt: NOON - 2 * HOUR,
      revision: 20_000,
      random: "00000011",
    });
    const broken = sampleManifest({
      on: missing,
      createdAt: NOON - HOUR,
      revision: 30_000,
      random: "00000012",
    });
    const planned = plan([broken, full], { ...NONE, last: 1, hourly: 1 });
    expect(planned.keep.map(({ backup }) => backup.id)).toEqual([full.id]);
    expect(planned.drop).toEqual([broken]);
    expect(plan([broken], { ...NONE, last: 1 }).drop).toEqual([]);
  });

  it("keeps the newest backup, and doesn't replace it by one whose clock was ahead", () => {
    const ahead = sampleManifest({ createdAt: NOON + 24 * HOUR, revision: 20_000, random: "00000021" });
    const newest = sampleManifest({ createdAt: NOON, revision: 20_010, random: "00000022" });
    const planned = plan([aged(1), ahead, newest], { ...NONE, last: 2 });
    expect(planned.keep.map(({ backup, because }) => [backup.id, because])).toEqual([
      [aged(1).id, ["last"]],
      [ahead.id, ["future"]],
      [newest.id, ["newest", "last"]],
    ]);
    const later = plan([aged(1), ahead, newest], { ...NONE, last: 1 }, NOON + 48 * HOUR);
    expect(later.keep.map(({ backup }) => backup.id)).toEqual([newest.id]);
  });

  it("removes nothing if all backups have a time in the future", () => {
    expect(plan(backups, { ...NONE, last: 1 }, 0).drop).toEqual([]);
  });

  it("never removes a needed parent or the newest backup, with any policy and clock", async () => {
    const count = fc.integer({ min: 0, max: 4 });
    const policies = fc.record({ last: count, hourly: count, daily: count, weekly: count, monthly: count });
    const histories = fc.array(
      fc.record({ hours: fc.integer({ min: 0, max: 2000 }), isFull: fc.boolean() }),
      { minLength: 1, maxLength: 40 },
    );
    await fc.assert(
      fc.property(policies, histories, fc.boolean(), (policy, history, isClockRight) => {
        const manifests: Manifest[] = [];
        const inTime = isClockRight ? history.toSorted((a, b) => b.hours - a.hours) : history;
        for (const [at, { hours, isFull }] of inTime.entries()) {
          const on = isFull ? undefined : manifests.at(-1);
          const fields = {
            createdAt: NOON - hours * HOUR,
            revision: 10 + at,
            random: at.toString(16).padStart(8, "0"),
          };
          manifests.push(sampleManifest(on === undefined ? fields : { ...fields, on }));
        }
        const { keep, drop } = plan(manifests, policy);
        const kept = new Set(keep.map(({ backup }) => backup.id));
        expect(keep.length + drop.length).toBe(manifests.length);
        expect(kept.has(manifests.at(-1)!.id)).toBe(true);
        for (const { backup } of keep)
          if (backup.parent !== undefined) expect(kept).toContain(backup.parent.id);
        expect(keep.length).toBeGreaterThanOrEqual(Math.min(policy.last, manifests.length));
      }),
    );
  });
});
