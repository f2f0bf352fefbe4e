import * as fc from "fast-check";
import { MemoryBlobStore } from "../testing/memory-blob-store";
import { NOON } from "../testing/sample-backups";
import { SampleStream } from "../testing/sample-stream";
import { findSurroundingBackups } from "./surrounding-backups";
import type { BackupChain } from "./chain";
import { planFromTarget } from "./plan-from-target";
import type { Manifest } from "./manifest";
import { COARSE_TIMESTAMPS_MAX } from "./packed-timestamps";
import { mergeBackups } from "./segments";
import { planRestore, PointUnavailableError, type RestorePlan, type RestoreRequest } from "./restore-plan";
import { isInStream } from "./stream";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../testing/instant-zlib")>("../testing/instant-zlib")
    .instantZlib(jest.requireActual("node:zlib")),
);

interface Step {
  readonly revisions: number;
  readonly ms: number;
  readonly hasFull: boolean;
}

/** Stores a full backup, and a merged backup for each list of steps. */
async function targetOf(merges: readonly (readonly Step[])[]) {
  const store = new MemoryBlobStore();
  const stream = new SampleStream(store);
  const { repository } = stream;
  const [stored, pieces] = [[await stream.write(undefined)], new Array<Manifest>()];
  for (const steps of merges) {
    const parts: Manifest[] = [];
    for (const { revisions, ms, hasFull } of steps) {
      parts.push(await stream.writeSegment(revisions, ms));
      if (hasFull) stored.push(await stream.write(undefined));
    }
    stored.push(await mergeBackups(repository, parts.filter(isInStream), stream.nextIdSuffix()));
    for (const part of parts) await repository.remove(part);
    pieces.push(...parts);
  }
  return { store, stream, repository, stored, pieces };
}

/** All that a command does with a verdict, without the marks. */
async function outcomeOf(
  wish: RestoreRequest,
  judge: () => RestorePlan | Promise<RestorePlan>,
): Promise<unknown> {
  const shown = (way: BackupChain | undefined): unknown =>
    way && { ...way, chain: way.chain.map(({ id }) => id) };
  try {
    const plan = await judge();
    const sides = findSurroundingBackups(plan, wish);
    return [plan.point, sides?.earlier, sides?.later].map(shown);
  } catch (error) {
    const offers = error instanceof PointUnavailableError ? error.alternatives : [];
    return [String(error), offers.map(({ point }) => shown(point))];
  }
}

const steady = (count: number): Step[] =>
  Array.from({ length: count }, () => ({ revisions: 2, ms: 100_000, hasFull: false }));

describe("planFromTarget", () => {
  it("gives the verdict that all marks would give, also with gaps, idle times and clocks that are set back", async () => {
    const step = fc.record({
      revisions: fc.constantFrom(0, 0, 1, 1, 3),
      ms: fc.constantFrom(1000, 1000, 70_000, 200_000, 200_000, 500_000, -400_000),
      hasFull: fc.integer({ max: 15, min: 0 }).map((draw) => draw === 7),
    });
    const merges = fc.array(fc.array(step, { minLength: 8, maxLength: 12 }), { minLength: 2, maxLength: 4 });
    const harms = fc.array(fc.tuple(fc.nat(), fc.constantFrom("data", "manifest")), { maxLength: 2 });
    await fc.assert(
      fc.property(merges, harms, async (steps, harmed) => {
        const { store, repository, stored, pieces } = await targetOf(steps);
        for (const [at, part] of harmed) {
          const { id, path = id } = stored[at % stored.length]!;
          await store.delete(`north/${path}/${part}`);
          if (part === "manifest") await store.delete(`north/${path}/data`);
        }
        const all = await repository.list();
        const targets: RestoreRequest["target"][] = [
          ...["newest" as const, { time: NOON - 1e9 }, { revision: 1 }],
          ...pieces.flatMap(({ id, revision, createdAt }, at) =>
            [
              { backup: id },
              { revision: revision - (at % 2) },
              { time: createdAt + (at % 2) * 30_000 },
            ].filter((_, kind) => (at + kind) % 3 !== 0),
          ),
        ];
        for (const wish of targets.map((target) => ({ target })))
          expect(await outcomeOf(wish, async () => (await planFromTarget(repository, wish)).plan)).toEqual(
            await outcomeOf(wish, () => planRestore(all, wish)),
          );
      }),
      { numRuns: 15 },
    );
  }, 120_000);

  it("keeps all marks only of the backups around the restore point", async () => {
    const { repository, pieces } = await targetOf(Array.from({ length: 6 }, () => steady(10)));
    const { id, revision, createdAt } = pieces[25]!;
    for (const target of ["newest", { backup: id }, { revision }, { time: createdAt }] as const) {
      const { contents } = await planFromTarget(repository, { target });
      const whole = contents.manifests.filter(({ marks }) => marks.length > COARSE_TIMESTAMPS_MAX);
      expect(whole.length).toBeLessThanOrEqual(2);
    }
  });

  it("lists the target again if a backup is merged before its marks are read", async () => {
    const { stream, repository, stored, pieces } = await targetOf([steady(10), steady(10)]);
    jest.spyOn(repository, "find").mockImplementationOnce(async (backup) => {
      await mergeBackups(repository, stored.slice(1).filter(isInStream), stream.nextIdSuffix());
      for (const part of stored.slice(1)) await repository.remove(part);
      return await repository.find(backup);
    });
    const { plan } = await planFromTarget(repository, { target: { revision: pieces[4]!.revision } });
    expect(await stream.restore(plan.point)).toBe(pieces[4]!.appliedIndex);
  });
});
