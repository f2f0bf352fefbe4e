import { RateLimit } from "./rate-limit";

describe("RateLimit", () => {
  it("allows a burst, then one event each time a token comes back", () => {
    const limit = new RateLimit({ burst: 3, perSecond: 10 });
    expect([0, 0, 0, 0].map((now) => limit.take("a", now))).toEqual([0, 0, 0, 100]);
    expect(limit.take("a", 40)).toBe(60);
    expect(limit.take("a", 100)).toBe(0);
    expect(limit.take("a", 100)).toBe(100);
    expect([1000, 1000, 1000, 1000].map((now) => limit.take("a", now))).toEqual([0, 0, 0, 100]);
  });

  it("lets a cost above the burst through when the bucket is full, and makes up for it afterwards", () => {
    const limit = new RateLimit({ burst: 100, perSecond: 100 });
    expect([limit.take("a", 0, 60), limit.take("a", 0, 60)]).toEqual([0, 200]);
    expect([limit.take("a", 0, 300), limit.take("a", 600, 300)]).toEqual([600, 0]);
    expect(limit.take("a", 600, 1)).toBe(2010);
  });

  it("counts each key apart", () => {
    const limit = new RateLimit({ burst: 1, perSecond: 1 });
    expect([limit.take("a", 0), limit.take("b", 0), limit.take("a", 0)]).toEqual([0, 0, 1000]);
    expect([limit.waitMs("b", 600), limit.waitMs("c", 600)]).toEqual([400, 0]);
  });
});
