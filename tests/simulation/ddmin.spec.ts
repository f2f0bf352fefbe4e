import { ddmin } from "./ddmin";

const NUMBERS = Array.from({ length: 40 }, (_, index) => index);

describe("delta debugging", () => {
  it("finds the items that only fail together", async () => {
    const result = await ddmin(NUMBERS, (items) => [3, 17, 38].every((item) => items.includes(item)), 1000);
    expect(result).toMatchObject({ items: [3, 17, 38], isMinimal: true });
  });

  it("returns nothing if no item is needed", async () => {
    expect(await ddmin(NUMBERS, () => true, 1000)).toMatchObject({ items: [], isMinimal: true });
  });

  it("returns a set in which every item is needed, even if it isn't the smallest", async () => {
    const fails = (items: readonly number[]): boolean =>
      items.includes(39) || (items.includes(1) && items.includes(2));
    const { items } = await ddmin(NUMBERS, fails, 1000);
    expect(fails(items)).toBe(true);
    for (const item of items) expect(fails(items.filter((other) => other !== item))).toBe(false);
  });

  it("stops at its limit, and reports that", async () => {
    const result = await ddmin(NUMBERS, (items) => items.length > 30, 5);
    expect(result).toMatchObject({ runs: 5, isMinimal: false });
    expect(result.items.length).toBeGreaterThan(30);
  });
});
