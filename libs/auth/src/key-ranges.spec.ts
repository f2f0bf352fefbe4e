import * as fc from "fast-check";
import { utf8 } from "@quorate/base";
import { KeyRanges } from "./key-ranges";

type Range = readonly [key: string, rangeEnd?: string | undefined];
const range = ([key, rangeEnd]: Range) => ({
  key: utf8(key),
  rangeEnd: rangeEnd === undefined ? undefined : utf8(rangeEnd),
});

describe("a set of key ranges", () => {
  it.each<[string, readonly Range[], Range, boolean]>([
    ["one key", [["a"]], ["a"], true],
    ["the next key", [["a"]], ["a\0"], false],
    ["a range around its key", [["a"]], ["a", "b"], false],
    ["everything from its only key on", [["a"]], ["a", "\0"], false],
    [
      "two ranges that touch",
      [
        ["a", "b"],
        ["b", "c"],
      ],
      ["a", "c"],
      true,
    ],
    [
      "a key between two ranges",
      [
        ["a", "b"],
        ["b\0", "c"],
      ],
      ["a", "c"],
      false,
    ],
    ["keys without an upper end", [["a", "\0"]], ["b", "\0"], true],
    ["no upper end, of a set with one", [["a", "\xff"]], ["b", "\0"], false],
    [
      "an inner range",
      [
        ["a", "z"],
        ["c", "d"],
      ],
      ["b", "y"],
      true,
    ],
    ["a range that holds no key", [["a", "z"]], ["c", "b"], false],
    ["anything, if it is empty", [], ["a"], false],
  ])("covers %s: %j, %j", (_what, ranges, wanted, expected) => {
    expect(new KeyRanges(ranges.map(range)).covers(range(wanted))).toBe(expected);
  });

  it("covers a range exactly if it has each of its keys", async () => {
    const letter = fc.constantFrom("a", "b", "c", "d", "e");
    const anyRange: fc.Arbitrary<Range> = fc.tuple(letter, fc.option(letter, { nil: undefined }));
    await fc.assert(
      fc.property(fc.array(anyRange, { maxLength: 4 }), anyRange, (ranges, wanted) => {
        const keys = ["a", "a\0", "b", "b\0", "c", "c\0", "d", "d\0", "e", "e\0"];
        const has = (key: string, [start, end]: Range): boolean =>
          end === undefined ? key === start : key >= start && key < end;
        const inWanted = keys.filter((key) => has(key, wanted));
        const expected =
          inWanted.length > 0 && inWanted.every((key) => ranges.some((each) => has(key, each)));
        const set = new KeyRanges(ranges.map(range));
        expect(set.covers(range(wanted))).toBe(expected);
      }),
    );
  });
});
