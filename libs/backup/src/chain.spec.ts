import { findClockJumps, compareByAge } from "./backup-order";
import { requireChain, findChainToTarget } from "./chain";
import { NoSuchBackupError } from "./errors";
import type { Manifest } from "./manifest";
import { sampleManifest, NOON } from "../testing/sample-backups";

const minutes = (count: number): number => NOON + count * 60_000;
const full = sampleManifest({
  revision: 100,
  compactRevision: 40,
  createdAt: minutes(0),
  random: "0000000a",
});
const first = sampleManifest({
  on: full,
  revision: 150,
  compactRevision: 40,
  createdAt: minutes(5),
  random: "0000000b",
});
const second = sampleManifest({
  on: first,
  revision: 220,
  compactRevision: 150,
  createdAt: minutes(10),
  random: "0000000c",
  marks: [
    { time: minutes(6), revision: 170 },
    { time: minutes(8), revision: 200 },
  ],
});
const again = sampleManifest({
  revision: 210,
  compactRevision: 160,
  createdAt: minutes(9),
  random: "0000000d",
});
const all = [again, second, full, first].toSorted(compareByAge);
const ids = (chain: readonly Manifest[]): string[] =>
  chain.map(({ random: _, ...manifest }: Manifest & { random?: string }) => manifest.id);

describe("findChainToTarget", () => {
  it.each<[string, Parameters<typeof findChainToTarget>[1], readonly Manifest[], number]>([
    ["the newest", "newest", [full, first, second], 220],
    ["the end of a full backup", { revision: 100 }, [full], 100],
    ["a past revision in a full backup", { revision: 41 }, [full], 41],
    ["the middle of an incremental backup", { revision: 120 }, [full, first], 120],
    ["the shorter of two chains", { revision: 205 }, [again], 205],
    ["the only one of two chains that isn't compacted there", { revision: 155 }, [full, first, second], 155],
    ["a time between backups", { time: minutes(7) }, [again], 170],
    ["the exact time of a backup", { time: minutes(5) }, [full, first], 150],
    ["a time after all backups", { time: minutes(500) }, [full, first, second], 220],
  ])("finds %s", (_, target, chain, revision) => {
    const found = findChainToTarget(all, target);
    expect([ids(found.chain), found.revision]).toEqual([ids(chain), revision]);
  });

  it("takes no earlier state if the revision of a time was compacted before the next backup", () => {
    const marks = [{ time: minutes(6), revision: 155 }];
    const late = sampleManifest({ revision: 210, compactRevision: 160, createdAt: minutes(9), marks });
    const [backups, time] = [[full, first, late], minutes(7)];
    expect(() => findChainToTarget(backups, { time })).toThrow("No backup has revision 155");
  });

  it.each<[string, Parameters<typeof findChainToTarget>[1], RegExp]>([
    [
      "was compacted before the first backup",
      { revision: 40 },
      /No backup has revision 40\. Available: 41 to 220/,
    ],
    ["is after the last backup", { revision: 221 }, /No backup has revision 221/],
    [
      "is before the first backup",
      { time: minutes(-1) },
      /the first one was made at 2026-11-23T12:00:00.000Z/,
    ],
  ])("reports the available revisions if the target %s", (_, target, why) => {
    expect(() => findChainToTarget(all, target)).toThrow(NoSuchBackupError);
    expect(() => findChainToTarget(all, target)).toThrow(why);
  });

  it("skips chains with a gap, another parent, or another cluster", () => {
    expect(() => findChainToTarget([first, second], "newest")).toThrow(/no full backup/);
    expect(findChainToTarget([full, second], "newest").chain).toEqual([full]);
    const changed = { ...full, data: { ...full.data, sha256: "f".repeat(64) } };
    expect(findChainToTarget([changed, first], "newest").chain).toEqual([changed]);
    const refounded = { ...first, clusterId: 0xddn };
    expect(findChainToTarget([full, refounded], "newest").chain).toEqual([full]);
    expect(() => requireChain([full, second], second.id)).toThrow(NoSuchBackupError);
    expect(() => findChainToTarget([], "newest")).toThrow("There are no backups");
  });

  describe("with several backups of one revision", () => {
    const at = (minute: number, appliedIndex: number, on?: Manifest, revision = 100): Manifest =>
      sampleManifest({ revision, appliedIndex, createdAt: minutes(minute), ...(on && { on }) });
    const base = at(0, 20);
    const password = at(5, 21, base);
    const lease = at(10, 22, password);
    const sameAsLease = at(15, 22);
    const keys = at(20, 40, sameAsLease, 110);
    const role = at(25, 41, keys, 110);
    const nightly = at(30, 60, undefined, 120);
    const user = at(35, 61, nightly, 120);
    const manifests = [user, nightly, role, keys, sameAsLease, lease, password, base].toSorted(compareByAge);

    it.each<[string, Parameters<typeof findChainToTarget>[1], readonly Manifest[]]>([
      ["the last one as the newest", "newest", [nightly, user]],
      ["the last one of a revision", { revision: 110 }, [sameAsLease, keys, role]],
      ["the shorter chain to the same state", { revision: 100 }, [sameAsLease]],
      ["the first one that has an earlier revision", { revision: 105 }, [sameAsLease, keys]],
      ["the one before a time", { time: minutes(4) }, [base]],
      ["the one of a time", { time: minutes(5) }, [base, password]],
      ["the one before a time, not a later full one", { time: minutes(24) }, [sameAsLease, keys]],
    ])("takes %s", (_, target, chain) => {
      expect(ids(findChainToTarget(manifests, target).chain)).toEqual(ids(chain));
    });
  });

  it("accepts both backups that have the same parent", () => {
    const fork = sampleManifest({
      on: full,
      revision: 160,
      compactRevision: 40,
      createdAt: minutes(6),
      random: "0000000e",
    });
    expect(findChainToTarget([full, first, fork], { revision: 155 }).chain).toEqual([full, fork]);
    expect(findChainToTarget([full, first, fork], { revision: 120 }).chain).toEqual([full, first]);
    expect(requireChain([full, first, fork], first.id)).toMatchObject({
      chain: [full, first],
      revision: 150,
      id: first.id,
    });
  });

  it.each<[string, number, Partial<ReturnType<typeof findChainToTarget>>]>([
    [
      "between two marks",
      minutes(7),
      { revision: 170, time: minutes(6), next: { time: minutes(8), revision: 200 } },
    ],
    ["of a mark", minutes(8), { revision: 200, time: minutes(8), next: { time: minutes(8), revision: 200 } }],
    ["after the last backup", minutes(11), { revision: 220, time: minutes(10), next: undefined }],
  ])("returns the marks around a time %s", (_, time, expected) => {
    expect(findChainToTarget(all, { time })).toMatchObject(expected);
  });

  it("returns when a revision had been written", () => {
    expect(findChainToTarget(all, { revision: 180 }).time).toBe(minutes(8));
    expect(findChainToTarget(all, { revision: 100 }).time).toBe(minutes(0));
    expect(findChainToTarget(all, "newest").time).toBe(minutes(10));
  });

  it("uses the highest revision as the newest, even if another clock was ahead", () => {
    const ahead = sampleManifest({ on: full, revision: 110, createdAt: minutes(1440), random: "00000020" });
    const newest = sampleManifest({ on: ahead, revision: 120, createdAt: minutes(10), random: "00000021" });
    const manifests = [newest, ahead, full].toSorted(compareByAge);
    expect(findChainToTarget(manifests, "newest").revision).toBe(120);
    expect(findChainToTarget(manifests, { time: minutes(11) }).revision).toBe(120);
    expect(findChainToTarget(manifests, { time: minutes(5) }).revision).toBe(100);
    expect(findClockJumps(manifests)).toEqual([{ before: ahead, after: newest }]);
  });

  it("finds a time in a year of backups with hundreds of thousands of marks", () => {
    const manifests: Manifest[] = [];
    for (let at = 0; at < 6000; at += 1) {
      const on = at % 288 === 0 ? undefined : manifests.at(-1)!;
      const [createdAt, revision] = [minutes(5 * at), 100 + 60 * at];
      const marks = Array.from({ length: 60 }, (_, mark) => ({
        time: createdAt - (59 - mark) * 5000,
        revision: revision - 59 + mark,
      }));
      const random = at.toString(16).padStart(8, "0");
      const compactRevision = on?.compactRevision ?? revision;
      manifests.push(
        sampleManifest({ createdAt, revision, compactRevision, marks, random, ...(on && { on }) }),
      );
    }
    const found = findChainToTarget(manifests, { time: minutes(5 * 3000) - 5000 });
    expect([found.revision, found.chain.length]).toEqual([100 + 60 * 3000 - 1, (3000 % 288) + 1]);
    expect(() => findChainToTarget(manifests, { revision: 1e6 })).toThrow(
      /Available: …, .* 345700 to 360040$/,
    );
  });

  it("ends also if parents form a circle", () => {
    const circle = {
      ...full,
      kind: "incremental" as const,
      parent: { id: full.id, sha256: full.data.sha256 },
      sinceRevision: 100,
    };
    expect(() => findChainToTarget([circle], "newest")).toThrow(NoSuchBackupError);
  });
});
