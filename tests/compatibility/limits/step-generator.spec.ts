import { seededPrng } from "@quorate/base";

import { BorderNumbers } from "./boundary-numbers";
import { inShort } from "./abbreviate";
import { limitNamed, productLimits } from "./product-limits";
import { StepGenerator, stepClasses } from "./step-generator";

const SEEDS = 3000;

describe("requests around limits", () => {
  it("are drawn just below, at and just above every limit in the source code", () => {
    const largest = 2 * limitNamed("DEFAULT_MAX_REQUEST_BYTES");
    const drawn = new Set<number>();
    const numbers = new BorderNumbers(seededPrng(1));
    for (let draw = 0; draw < SEEDS; draw += 1) drawn.add(numbers.bytes(0, largest));

    const { bytes, counts } = productLimits();
    expect(counts.length).toBeGreaterThan(20);
    const missed = bytes
      .filter(({ value }) => value < largest)
      .filter(({ value }) => [value - 1, value, value + 1].some((size) => !drawn.has(size)));
    expect(missed).toEqual([]);
  });

  it.each(stepClasses)("are the same for the same seed: %s", (stepClass) => {
    const [once, again] = [1, 2].map(() =>
      inShort(new StepGenerator(seededPrng(7), 2 ** 20).next(stepClass)),
    );
    expect(again).toBe(once);
  });
});
