import { readNotes, writeNote, type ProgressNote } from "../src/notes";
import { contend, testStore } from "../src/store-test";
import { claimObject, type WitnessStore } from "../src/witness-store";

export const NEVER_ABORTED: AbortSignal = new AbortController().signal;

const NOTE: ProgressNote = {
  member: 0xffff_ffff_ffff_ffa1n,
  clusterId: 0xffff_ffff_ffff_ffc1n,
  mark: 7,
  committed: { term: 3, index: 2 ** 40 },
  writtenAt: 1_800_000_000_000,
  latencyMs: 12,
  isStopped: true,
};
/** Stores hold such texts, so this one must never change. */
const NOTE_OF_FORMAT_1 =
  '{"format":1,"clusterId":"ffffffffffffffc1","mark":7,"committed":{"term":3,"index":1099511627776},"writtenAt":1800000000000,"latencyMs":12,"isStopped":true}';

/** Runs the test of a store as a cluster does, with a voter for each of `stores`. */
export function testAsVoters(...stores: WitnessStore[]): Promise<void> {
  const contenders = stores.map((store, index) => ({
    name: `m${index + 1}`,
    contend: (name: string, halves: readonly bigint[]) => contend(store, name, halves, NEVER_ABORTED),
  }));
  return testStore(stores[0]!, "test", contenders, NEVER_ABORTED);
}

/**
 * Defines the tests for every implementation of a witness store.
 *
 * @param open Returns the connections of two members to one new, empty store.
 */
export function describeWitnessStore(
  title: string,
  open: () => Promise<readonly [WitnessStore, WitnessStore]>,
): void {
  describe(`${title} as a witness's store`, () => {
    let storeA: WitnessStore, storeB: WitnessStore;
    beforeEach(async () => void ([storeA, storeB] = await open()));
    afterEach(() => Promise.all([storeA, storeB].map((store) => store[Symbol.asyncDispose]())));

    it("gives an object to the first half that claims it, and tells the other one", async () => {
      const half = [0xffff_ffff_ffff_ffffn, 2n];
      await storeA.create("object", NEVER_ABORTED);
      expect(await claimObject(storeA, "object", half, NEVER_ABORTED)).toEqual({ kind: "claimed", half });
      expect(await claimObject(storeB, "object", [3n, 4n], NEVER_ABORTED)).toMatchObject({
        kind: "claimed",
        half,
      });
    });

    it("grants nothing for an object that is missing, and doesn't create it", async () => {
      await storeA.create("object", NEVER_ABORTED);
      await storeA.delete("object", NEVER_ABORTED);
      await storeA.delete("object", NEVER_ABORTED);
      expect(await claimObject(storeB, "object", [1n], NEVER_ABORTED)).toEqual({ kind: "missing" });
      expect(await storeA.read("object", NEVER_ABORTED)).toEqual({ kind: "missing" });
    });

    it("shows the latest note of each voter to the others, before and after a claim", async () => {
      const second: ProgressNote = { ...NOTE, member: 2n, mark: undefined };
      const later: ProgressNote = { ...NOTE, committed: { term: 4, index: 5 }, isStopped: false };
      const voters = [NOTE.member, 3n, second.member];
      await storeA.create("object", NEVER_ABORTED);
      await writeNote(storeA, "object", NOTE, NEVER_ABORTED);
      await writeNote(storeB, "object", second, NEVER_ABORTED);
      expect(await readNotes(storeB, "object", voters, NEVER_ABORTED)).toEqual([NOTE, second]);
      expect(await claimObject(storeB, "object", [2n], NEVER_ABORTED)).toEqual({
        kind: "claimed",
        half: [2n],
      });
      await writeNote(storeA, "object", later, NEVER_ABORTED);
      expect(await readNotes(storeB, "object", voters, NEVER_ABORTED)).toEqual([later, second]);
      expect(await storeA.read("object", NEVER_ABORTED)).toMatchObject({ kind: "claimed", half: [2n] });
    });

    it("deletes the notes of an object with it, and no others", async () => {
      for (const name of ["object", "object-2"]) {
        await storeA.create(name, NEVER_ABORTED);
        for (const member of [1n, 2n]) await storeA.writeNote(name, member, name, NEVER_ABORTED);
      }
      await storeB.delete("object", NEVER_ABORTED);
      for (const member of [1n, 2n]) {
        expect(await storeA.readNote("object", member, NEVER_ABORTED)).toBeUndefined();
        expect(await storeA.readNote("object-2", member, NEVER_ABORTED)).toBe("object-2");
      }
    });

    it("keeps no note of an object that is missing", async () => {
      await storeA.writeNote("object", 1n, "late", NEVER_ABORTED);
      expect(await storeB.readNote("object", 1n, NEVER_ABORTED)).toBeUndefined();
      expect(await storeB.create("object", NEVER_ABORTED)).toBe(true);
    });

    it("reads a note of format 1, and ignores those that are corrupt or of another format", async () => {
      const ignored = [
        "",
        "null",
        " ".repeat(10_000),
        NOTE_OF_FORMAT_1.slice(0, -1),
        NOTE_OF_FORMAT_1.replace('"format":1', '"format":2'),
        NOTE_OF_FORMAT_1.replace('"term":3', '"term":"3"'),
      ];
      const members = ignored.map((_, index) => BigInt(index + 1));
      await storeA.create("object", NEVER_ABORTED);
      for (const [index, text] of ignored.entries())
        await storeA.writeNote("object", members[index]!, text, NEVER_ABORTED);
      await storeA.writeNote("object", NOTE.member, NOTE_OF_FORMAT_1, NEVER_ABORTED);
      expect(await readNotes(storeB, "object", [...members, NOTE.member], NEVER_ABORTED)).toEqual([NOTE]);
    });

    it("passes the test of a store", async () => {
      await expect(testAsVoters(storeA, storeB)).resolves.toBeUndefined();
    }, 60_000);
  });
}
