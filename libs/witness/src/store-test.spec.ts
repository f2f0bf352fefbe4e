import { MemoryStore } from "../testing/memory-store";
import { describeWitnessStore, testAsVoters } from "../testing/witness-store.contract";
import { TwoWinnersError } from "./store-test";
import type { WitnessStore } from "./witness-store";

describeWitnessStore("memory", async () => {
  const one = new MemoryStore();
  return [one, new MemoryStore(one.objects)];
});

describe("the test of a store", () => {
  const claim = (store: MemoryStore, name: string, half: readonly bigint[]): boolean =>
    Boolean(store.objects.set(name, { kind: "claimed", half }));

  it.each<[string, (store: MemoryStore) => Partial<WitnessStore>, RegExp]>([
    [
      "ignores If-Match",
      (store) => ({ swap: async (name, _, half) => claim(store, name, half) }),
      /\(If-Match\)$/,
    ],
    [
      "ignores If-None-Match",
      (store) => ({
        create: async (name) => Boolean(store.objects.set(name, { kind: "open", version: name })),
      }),
      /If-None-Match/,
    ],
    [
      "ignores If-Match for a missing object",
      (store) => ({
        swap: async (name, _, half) =>
          store.objects.get(name)?.kind !== "claimed" && claim(store, name, half),
      }),
      /if the object is missing/,
    ],
    [
      "checks the condition, and writes later",
      (store) => ({
        swap: async (name, _, half) => (await store.read(name)).kind === "open" && claim(store, name, half),
      }),
      /two concurrent writes/,
    ],
  ])("refuses one that %s, and leaves nothing behind", async (_fault, faulty, reason) => {
    const store = new MemoryStore();
    Object.assign(store, faulty(store));
    const error = await testAsVoters(store, store).catch((thrown: unknown) => thrown);
    expect(String(error)).toMatch(reason);
    // A share that is unmounted for a moment can cause any other fault, so only this one is never tested
    // again.
    expect(error instanceof TwoWinnersError).toBe(/concurrent|\$$/.test(reason.source));
    expect(store.objects.size).toBe(0);
  });

  it("doesn't call a store unfit that is emptied during the test", async () => {
    const outcomes = new Set<string>();
    for (let emptiedAt = 1; emptiedAt <= 120; emptiedAt += 1) {
      let requests = 0;
      const store: MemoryStore = new MemoryStore(undefined, async (effect) => {
        if ((requests += 1) === emptiedAt) store.objects.clear();
        return effect();
      });
      await testAsVoters(store, store).catch((error: Error) => outcomes.add(error.name));
    }
    expect([...outcomes]).toEqual(["Error"]);
  });
});
