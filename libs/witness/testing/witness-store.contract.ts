import { readNotes, writeNote, type ProgressNote } from "../src/notes";
import { contend, testStore } from "../src/store-test";
import { claimObject, type WitnessStore } from "../src/witness-store";

export const NEVER: AbortSignal = new AbortController().signal;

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
  const contenders = stores.map((store, at) => ({
    name: `m${at + 1}`,
    contend: (name: string, halves: readonly bigint[]) => contend(store, name, halves, NEVER),
  }));
  return testStore(stores[0]!, "test", contenders, NEVER);
}

/** @param open Returns the ways of two members to one new, empty store. */
export function describeWitnessStore(
  title: string,
  open: () => Promise<readonly [WitnessStore, WitnessStore]>,
): void {
  describe(`${title} as a witness's store`, () => {
    let one: WitnessStore, other: WitnessStore;
    beforeEach(async () => void ([one, other] = await open()));
    afterEach(() => Promise.all([one, other].map((store) => store[Symbol.asyncDispose]())));

    it("gives an object to the first half that claims it, and tells the other one", async () => {
      const half = [0xffff_ffff_ffff_ffffn, 2n];
      await one.create("object", NEVER);
      expect(await claimObject(one, "object", half, NEVER)).toEqual({ kind: "claimed", half });
      expect(await claimObject(other, "object", [3n, 4n], NEVER)).toMatchObject({ kind: "claimed", half });
    });

    it("grants nothing for an object that is missing, and doesn't create it", async () => {
      await one.create("object", NEVER);
      await one.delete("object", NEVER);
      await one.delete("object", NEVER);
      expect(await claimObject(other, "object", [1n], NEVER)).toEqual({ kind: "missing" });
      expect(await one.read("object", NEVER)).toEqual({ kind: "missing" });
    });

    it("shows the latest note of each voter to the others, before and after a claim", async () => {
      const second: ProgressNote = { ...NOTE, member: 2n, mark: undefined };
      const later: ProgressNote = { ...NOTE, committed: { term: 4, index: 5 }, isStopped: false };
      const voters = [NOTE.member, 3n, second.member];
      await one.create("object", NEVER);
      await writeNote(one, "object", NOTE, NEVER);
      await writeNote(other, "object", second, NEVER);
      expect(await readNotes(other, "object", voters, NEVER)).toEqual([NOTE, second]);
      expect(await claimObject(other, "object", [2n], NEVER)).toEqual({ kind: "claimed", half: [2n] });
      await writeNote(one, "object", later, NEVER);
      expect(await readNotes(other, "object", voters, NEVER)).toEqual([later, second]);
      expect(await one.read("object", NEVER)).toMatchObject({ kind: "claimed", half: [2n] });
    });

    it("deletes the notes of an object with it, and no others", async () => {
      for (const name of ["object", "object-2"]) {
        await one.create(name, NEVER);
        for (const member of [1n, 2n]) await one.writeNote(name, member, name, NEVER);
      }
      await other.delete("object", NEVER);
      for (const member of [1n, 2n]) {
        expect(await one.readNote("object", member, NEVER)).toBeUndefined();
        expect(await one.readNote("object-2", member, NEVER)).toBe("object-2");
      }
    });

    it("keeps no note of an object that is missing", async () => {
      await one.writeNote("object", 1n, "late", NEVER);
      expect(await other.readNote("object", 1n, NEVER)).toBeUndefined();
      expect(await other.create("object", NEVER)).toBe(true);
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
      const members = ignored.map((_, at) => BigInt(at + 1));
      await one.create("object", NEVER);
      for (const [at, text] of ignored.entries()) await one.writeNote("object", members[at]!, text, NEVER);
      await one.writeNote("object", NOTE.member, NOTE_OF_FORMAT_1, NEVER);
      expect(await readNotes(other, "object", [...members, NOTE.member], NEVER)).toEqual([NOTE]);
    });

    it("passes the test of a store", async () => {
      await expect(testAsVoters(one, other)).resolves.toBeUndefined();
    }, 60_000);
  });
}
