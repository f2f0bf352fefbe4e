import { RANDOM_FAULT_KINDS } from "./generate-schedule";
import { rareFaults } from "./fault-guard";

describe("rareFaults", () => {
  const all = Object.fromEntries(RANDOM_FAULT_KINDS.map((kind) => [kind, 1]));

  it("returns nothing if every kind of fault occurred often enough", () => {
    expect(rareFaults(Array.from({ length: 100 }, () => all))).toEqual([]);
  });

  it("names the kinds that were rare or missing", () => {
    const { ring: _, ...rest } = all;
    const counts = Array.from({ length: 100 }, (_seed, index) => (index < 2 ? all : rest));
    expect(rareFaults(counts)).toEqual(["ring: 2 in 100 seeds"]);
    expect(rareFaults([{}])).toHaveLength(RANDOM_FAULT_KINDS.length);
  });
});
