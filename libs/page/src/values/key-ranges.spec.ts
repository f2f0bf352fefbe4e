import { coveredParts, NO_END } from "./key-ranges";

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
