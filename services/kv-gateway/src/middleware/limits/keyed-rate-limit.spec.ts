import { KeyedRateLimit } from "./keyed-rate-limit";

describe("KeyedRateLimit", () => {
  it("allows a burst, then one event each time a token comes back", () => {
    const limit = new KeyedRateLimit({ burst: 3, perSecond: 10 });
    expect([0, 0, 0, 0].map((now) => limit.take("a", now))).toEqual([0, 0, 0, 100]);
    expect(limit.take("a", 40)).toBe(60);
    expect(limit.take("a", 100)).toBe(0);
    expect(limit.take("a", 100)).toBe(100);
    expect([1000, 1000, 1000, 1000].map((now) => limit.take("a", now))).toEqual([0, 0, 0, 100]);
  });

  it("counts each key apart", () => {
    const limit = new KeyedRateLimit({ burst: 1, perSecond: 1 });
    expect([limit.take("a", 0), limit.take("b", 0), limit.take("a", 0)]).toEqual([0, 0, 1000]);
    expect([limit.waitMs("b", 600), limit.waitMs("c", 600)]).toEqual([400, 0]);
  });
});
