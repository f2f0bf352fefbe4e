import { utf8 } from "@quorate/base";
import { KeyPrefixes } from "./key-prefixes";

describe("KeyPrefixes", () => {
  const prefixes = new KeyPrefixes(["m", "ba", "b", "bb"].map((prefix) => utf8(prefix)));

  it.each<[string, string | undefined, boolean]>([
    ["a", undefined, false],
    ["b", undefined, true],
    ["bz", undefined, true],
    ["c", undefined, false],
    ["a", "b", false],
    ["a", "b\0", true],
    ["bz", "c", true],
    ["c", "m", false],
    ["c", "\0", true],
    ["n", "\0", false],
  ])("tells whether the range from %j to %j has one of its keys: %s", (key, end, overlaps) => {
    expect(prefixes.overlaps({ key: utf8(key), rangeEnd: end === undefined ? undefined : utf8(end) })).toBe(
      overlaps,
    );
  });
});
