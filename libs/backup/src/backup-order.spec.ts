import type { Lineage } from "@quorate/lineage";
import { MemoryBlobStore } from "../testing/memory-blob-store";
import { sampleEnd, sampleHead, NOON } from "../testing/sample-backups";
import { BackupKey } from "./backup-key";
import { BackupRepository } from "./backup-repository";
import type { RestoreTarget } from "./chain";
import { HistoryChoiceError, planRestore, PointUnavailableError } from "./restore-plan";

const minutes = (count: number): number => NOON + count * 60_000;
const MAIN: Lineage = { clusterId: 0xan, ancestors: [] };
const STANDBY: Lineage = {
  clusterId: 0xbn,
  ancestors: [{ clusterId: 0xan, fork: { term: 1, index: 9, revision: 15 }, replacedAt: minutes(10) }],
};

/** The main site fails over at minute 10, and its agent goes on. */
async function afterFailover(key?: BackupKey) {
  const store = new MemoryBlobStore(() => NOON);
  const repository = new BackupRepository({ cluster: "north", key }, { store });
  const make = (lineage: Lineage, revision: number, minute: number) => {
    const head = sampleHead({ revision, createdAt: minutes(minute), clusterId: lineage.clusterId });
    return repository.write({ ...head, lineage }, (async function* () {})(), () => sampleEnd({ revision }));
  };
  await make(MAIN, 20, 5);
  await make(STANDBY, 1000, 20);
  await make(MAIN, 30, 30);
  /** The state that is taken, or offered first. */
  const restored = async (target: RestoreTarget): Promise<string> => {
    const { point } = await Promise.try(planRestore, await repository.list(), { target }).catch(
      (error: unknown) =>
        error instanceof PointUnavailableError ? error.alternatives[0]! : Promise.reject(error as Error),
    );
    const { chain, revision } = point;
    return `${chain[0]!.clusterId.toString(16)} ${revision}`;
  };
  return { store, make, restored };
}

describe("the ranking of backups after a failover", () => {
  it.each<[string, RestoreTarget, string]>([
    ["the newest state from the successor", "newest", "b 1000"],
    ["a revision that both have from the successor", { revision: 25 }, "b 25"],
    ["a time after the failover from the successor", { time: minutes(31) }, "b 1000"],
    ["a time before the failover from the predecessor", { time: minutes(9) }, "a 20"],
    [
      "the fork for a time between the failover and the successor's first mark",
      { time: minutes(11) },
      "a 15",
    ],
  ])("takes %s", async (_, target, expected) => {
    const { restored } = await afterFailover();
    expect(await restored(target)).toBe(expected);
  });

  it("prefers a predecessor that has outlived its successor", async () => {
    const { make, restored } = await afterFailover();
    await make({ ...MAIN, outlived: [{ clusterId: 0xbn, orderedAt: minutes(10) }] }, 40, 40);
    await make(STANDBY, 1001, 50);
    expect([await restored("newest"), await restored({ time: minutes(51) })]).toEqual(["a 40", "a 40"]);
  });

  it("offers a cluster that was restored later, although the abandoned site has the last backup", async () => {
    const { make, restored } = await afterFailover();
    await make({ clusterId: 0xcn, mark: 1, ancestors: [] }, 900, 25);
    await expect(restored("newest")).rejects.toThrow(HistoryChoiceError);
    expect(await restored({ time: minutes(31) })).toBe("c 900");
  });

  it("lists encrypted backups in that order without their key", async () => {
    const { store } = await afterFailover(new BackupKey(Buffer.alloc(32, 1)));
    const { manifests } = await new BackupRepository({ cluster: "north", key: undefined }, { store }).list();
    expect(manifests.map(({ revision }) => revision)).toEqual([20, 30, 1000]);
  });
});
