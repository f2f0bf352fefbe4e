import { coveredParts, isCovered, keyRange, namedRanges, NO_END, prefixRange } from "./key-ranges";

it("cuts a range to what is allowed, and joins what touches", () => {
  const allowed = [
    ["x", NO_END],
    ["a", "d"],
    ["d", "f"],
    ["d", "e"],
    ["h", "i"],
    ["0", "1"],
  ] as const;
  expect(
    coveredParts(
      { start: "b", end: "z" },
      allowed.map(([start, end]) => ({ start, end })),
    ),
  ).toEqual([
    { start: "b", end: "f" },
    { start: "h", end: "i" },
    { start: "x", end: "z" },
  ]);
});

it("names the ranges of a user's roles, each once", () => {
  const ranges = [
    prefixRange("b/"),
    keyRange("a%ff"),
    prefixRange("b/"),
    { start: "c", end: "f" },
    { start: "x", end: NO_END },
  ];
  expect(namedRanges(ranges)).toEqual([
    { kind: "key", name: "a%ff" },
    { kind: "prefix", name: "b/" },
    { kind: "range", name: "c", end: "f" },
    { kind: "range", name: "x", end: undefined },
  ]);
  expect(["b/x/", "d", "b", ""].map((prefix) => isCovered(prefixRange(prefix), ranges))).toEqual([
    true,
    true,
    false,
    false,
  ]);
});
