import { utf8 } from "@quorate/base";
import { PrefetchedEntries } from "./prefetched-entries";

describe("PrefetchedEntries", () => {
  const keys = Array.from({ length: 300 }, (_none, n) => utf8(`key ${n}`));
  const names = keys.map((_key, n) => `entry ${n}`);
  const entries = (): PrefetchedEntries<string> => new PrefetchedEntries(keys, names);

  it("finds keys in their order, also after skipped ones", () => {
    const expected = entries();
    expect([0, 1, 5, 130].map((n) => expected.find(keys[n]!))).toEqual([0, 1, 5, 130].map((n) => names[n]));
  });

  it("answers only for the same object, and only while it is among the next keys", () => {
    const expected = entries();
    expect(expected.find(utf8("key 0"))).toBeUndefined();
    expect(expected.find(keys[299]!)).toBeUndefined();
    expect(expected.find(keys[3]!)).toBe("entry 3");
    expect(expected.find(keys[3]!)).toBeUndefined();
    expect(expected.find(keys[4]!)).toBe("entry 4");
  });
});
