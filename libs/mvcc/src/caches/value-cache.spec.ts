import { textOf } from "@quorate/base";
import { bytesKeptBy } from "@quorate/testing";
import { MvccFixture } from "../../testing/mvcc-fixture";
import { bytes } from "../../testing/requests";
import { ValueCache } from "./value-cache";

const ROW_BYTES = 10_000;

/** Rows "a" to "e", each filled with its name. */
function rows(): MvccFixture {
  const store = new MvccFixture();
  const batch = store.store.batch();
  for (const name of "abcde") batch.put("event", bytes(name), bytes(name.repeat(ROW_BYTES)));
  batch.put("event", bytes("huge"), bytes("h".repeat(100_000)));
  batch.write({ sync: false });
  return store;
}

/** Reads the rows with these names of one letter. */
function read(view: ValueCache, names: string): string {
  const keys = Array.from(names, (name) => bytes(name));
  const found = view.getMany("event", keys);
  return found.map((row) => (row === undefined ? "-" : textOf(row.subarray(0, 1)))).join("");
}

describe("ValueCache", () => {
  it("keeps only a row's own bytes alive", () => {
    const cache = new ValueCache(rows(), 1 << 20);
    expect(bytesKeptBy([cache.get("event", bytes("a"))!])).toBe(ROW_BYTES);
  });

  it("looks up each row once, all missing ones together", () => {
    const store = rows();
    const cache = new ValueCache(store, 1 << 20);
    expect([read(cache, "ab"), read(cache, "bxacb"), read(cache, "abc")]).toEqual(["ab", "b-acb", "abc"]);
    expect(store.lookups).toEqual([
      ["event", 2],
      ["event", 2],
    ]);
  });

  it("drops the rows that were not read again", () => {
    const store = rows();
    const cache = new ValueCache(store, 1 << 20);
    for (const names of ["abc", "a"]) read(cache, names);
    cache.dropUnused();
    store.lookups = [];
    expect(read(cache, "abc")).toBe("abc");
    expect(store.lookups).toEqual([["event", 2]]);
  });

  it("keeps the rows that were used last within its limit", () => {
    const store = rows();
    const cache = new ValueCache(store, 3 * (ROW_BYTES + 200));
    for (const name of ["a", "b", "c", "a", "d"]) read(cache, name);
    store.lookups = [];
    expect(read(cache, "acd")).toBe("acd");
    expect(store.lookups).toEqual([]);
    read(cache, "b");
    expect(store.lookups).toEqual([["event", 1]]);
  });

  it("copies lasting rows only if they belong to the engine", () => {
    const store = rows();
    const cache = new ValueCache(store, 1 << 20);
    const keys = [bytes("a"), bytes("huge"), bytes("x")];
    const lasting = cache.getLastingEvents(keys)!;
    const [cached, huge] = cache.getMany("event", keys);
    expect(lasting).toEqual([cached, huge, undefined]);
    expect([lasting[0] === cached, lasting[1] === huge]).toEqual([true, false]);
    expect(new ValueCache(store, 0).getLastingEvents(keys)).toBeUndefined();
  });

  it("keeps no huge rows, and none at all without memory", () => {
    const store = rows();
    const cache = new ValueCache(store, 1 << 20);
    for (let time = 0; time < 2; time += 1) expect(cache.get("event", bytes("huge"))).toHaveLength(100_000);
    const none = new ValueCache(store, 0);
    for (let time = 0; time < 2; time += 1) read(none, "a");
    expect(store.lookups).toHaveLength(4);
  });
});
