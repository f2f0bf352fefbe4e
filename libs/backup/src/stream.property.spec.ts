import * as fc from "fast-check";
import { MemoryBlobStore } from "../testing/memory-blob-store";
import { SampleStream, type SampleState } from "../testing/sample-stream";
import { BackupCatalog } from "./backup-catalog";
import { requireChain, findChainToTarget } from "./chain";
import { planMerge } from "./merge-plan";
import { mergeBackups } from "./segments";
import { planRetention } from "./retention";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../testing/instant-zlib")>("../testing/instant-zlib")
    .instantZlib(jest.requireActual("node:zlib")),
);
jest.setTimeout(120_000);

/*
 * An agent writes pieces and full backups, merges, removes, and is killed after any write or deletion. A second one writes overlapping
 * pieces. Each state that was stored within the last hour must stay restorable, by its time and by the id that it had.
 */
const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 40);
const HOUR_MS = 3_600_000;
const POLICY = { last: 0, hourly: 1, daily: 0, weekly: 0, monthly: 0 };

const killedAfter = fc
  .option(fc.nat({ max: 130 }), { freq: 2, nil: Infinity })
  .map((steps) => (steps % 2 === 0 ? steps % 4 : steps));
const actions = fc.array(
  fc.oneof(
    fc.record({
      kind: fc.constant("pieces" as const),
      count: fc.integer({ min: 1, max: 70 }),
      ms: fc.constantFrom(1000, 40_000),
    }),
    fc.record({
      kind: fc.constantFrom(...(["merge", "merge", "removal", "retention", "end-full"] as const)),
      killedAfter,
    }),
    fc.record({ kind: fc.constantFrom(...(["begin-full", "overlap"] as const)) }),
  ),
  { minLength: 8, maxLength: 24 },
);

class Killed extends Error {}

/** Refuses all changes after some, like the store of a process that has died. */
class MortalStore extends MemoryBlobStore {
  changesLeft = Infinity;

  override write(...args: Parameters<MemoryBlobStore["write"]>) {
    return (this.changesLeft -= 1) < 0 ? Promise.reject(new Killed()) : super.write(...args);
  }

  override delete(name: string) {
    return (this.changesLeft -= 1) < 0 ? Promise.reject(new Killed()) : super.delete(name);
  }
}

it("loses no restorable point of a stream, wherever its agent is killed", async () => {
  await fc.assert(
    fc.property(actions, fc.nat(), async (plan, pick) => {
      const store = new MortalStore();
      const stream = new SampleStream(store);
      const { repository } = stream;
      await stream.write(undefined);
      const points: (SampleState & { id: string })[] = [];
      let full: SampleState | undefined;
      const piece = async (since: SampleState): Promise<void> => {
        // Every third one changes only users or leases.
        const state = stream.advance(points.length % 3, msOfPiece);
        points.push({ ...state, id: (await stream.write(since, state)).id });
      };
      let [stored, msOfPiece] = [stream.state, 1000];

      for (const action of plan) {
        const catalog = new BackupCatalog({ repository });
        await catalog.refresh();
        store.changesLeft = "killedAfter" in action ? action.killedAfter : Infinity;
        try {
          if (action.kind === "pieces")
            for (let left = action.count; left > 0; left -= 1) {
              msOfPiece = action.ms;
              await piece(stored);
              stored = stream.state;
            }
          else if (action.kind === "overlap") {
            const before = stored;
            await piece(before);
            stored = stream.state;
            await stream.write(before, stored);
          } else if (action.kind === "begin-full") full = stream.advance(1, 100);
          else if (action.kind === "end-full" && full !== undefined) await stream.write(undefined, full);
          else if (action.kind === "removal")
            for (const backup of catalog.mergedSegments) await catalog.remove(backup);
          else if (action.kind === "retention")
            for (const backup of planRetention(
              catalog.backups,
              POLICY,
              stream.state.time,
            ).drop.toReversed()) {
              await catalog.remove(backup);
            }
          else if (action.kind === "merge")
            for (
              let parts = planMerge(catalog.backups);
              parts.length > 0;
              parts = planMerge(catalog.backups)
            ) {
              catalog.add(await mergeBackups(repository, parts, stream.nextIdSuffix()));
            }
        } catch (error) {
          if (!(error instanceof Killed)) throw error;
        }
        store.changesLeft = Infinity;

        const { manifests, problems } = await repository.list();
        expect(problems).toEqual([]);
        const kept = points.filter(({ time }) => time >= stream.state.time - HOUR_MS);
        const stride = Math.ceil(kept.length / 8);
        for (const { time, id, index, revision } of kept.filter(
          (_, at) => at === 0 || at % stride === pick % stride,
        ))
          if (
            [findChainToTarget(manifests, { time }), requireChain(manifests, id)].some(
              (point) => point.index !== index || point.revision !== revision,
            )
          )
            throw new Error(`entry ${index} is lost after ${JSON.stringify(action)}`);
        for (const { time, index } of kept.length > 0
          ? [kept[0]!, kept[pick % kept.length]!, kept.at(-1)!]
          : [])
          expect(await stream.restore(findChainToTarget(manifests, { time }))).toBe(index);
      }
    }),
    { numRuns: RUNS },
  );
});
