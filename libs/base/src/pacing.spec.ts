import { BackOff, backOffMs } from "./back-off";
import { BytePacer } from "./byte-pacer";

describe("a back-off", () => {
  it("doubles up to its maximum, and begins again after a success", () => {
    const backOff = new BackOff({ firstMs: 10, maxMs: 50 });
    expect([1, 2, 3, 4].map(() => backOff.next())).toEqual([10, 20, 40, 50]);
    backOff.reset();
    expect(backOff.next()).toBe(10);
  });

  it.each([
    [{ firstMs: 1, maxMs: 100, factor: 4 }, 3, 16],
    [{ firstMs: 200, maxMs: 100 }, 3, 200],
    [{ firstMs: 1, maxMs: 100 }, 5000, 100],
    [{ firstMs: 0, maxMs: 100 }, 5000, 0],
  ])("with %j waits after %i failures for %i ms", (options, failures, ms) => {
    expect(backOffMs(options, failures)).toBe(ms);
  });
});

describe("BytePacer", () => {
  it("counts the time that a step has taken, but allows no burst after a stall", () => {
    const pacer = new BytePacer(1000, 0);
    pacer.charge(100, 30);
    expect(pacer.waitMs(30)).toBe(70);
    pacer.charge(100, 5000);
    expect(pacer.waitMs(5000)).toBe(0);
    pacer.charge(100, 5000);
    expect(pacer.waitMs(5000)).toBe(100);
  });
});
