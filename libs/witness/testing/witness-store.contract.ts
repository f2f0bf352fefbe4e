import { contend, testStore } from "../src/store-test";
import { claimObject, type WitnessStore } from "../src/witness-store";

export const NEVER: AbortSignal = new AbortController().signal;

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

    it("passes the test of a store", async () => {
      await expect(testAsVoters(one, other)).resolves.toBeUndefined();
    }, 60_000);
  });
}
