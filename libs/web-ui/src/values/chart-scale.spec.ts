import { chooseScale } from "./chart-scale";

describe("the scale of a chart", () => {
  it.each([
    [
      [0, null],
      [0, 1, 2],
    ],
    [
      [90, 130, 0],
      [0, 50, 100, 150],
    ],
  ])("is linear for %j", (values, ticks) => {
    expect(chooseScale([values])).toMatchObject({ isLogarithmic: false, ticks });
  });

  it("leaves the usual load a quarter of the height beside a burst of a thousand times as much", () => {
    const { heightOf, ticks } = chooseScale([
      [20, 22, 18, 20, 21],
      [0, 0, 20_000, 0, 0],
    ]);
    expect(ticks.at(-1)).toBe(100_000);
    expect(heightOf(20) / heightOf(100_000)).toBeGreaterThan(0.25);
  });
});
