import { PingGuard } from "./keepalive";

describe("PingGuard", () => {
  const guard = (): PingGuard => new PingGuard({ minMs: 5000, idleMinMs: 7_200_000 });

  it("allows any number of pings at the allowed interval", () => {
    const one = guard();
    for (let at = 0; at < 100; at += 1) expect(one.recordPing(at * 5000, true)).toBe(false);
  });

  it("closes a connection at the third ping that comes too early", () => {
    const one = guard();
    expect([0, 100, 200, 300].map((now) => one.recordPing(now, true))).toEqual([false, false, false, true]);
  });

  it("demands a longer interval on a connection without calls", () => {
    const one = guard();
    expect([0, 5000, 10_000, 15_000].map((now) => one.recordPing(now, false))).toEqual([
      false,
      false,
      false,
      true,
    ]);
  });

  it("starts to count anew after data was sent, because clients measure their windows with pings", () => {
    const one = guard();
    for (let at = 0; at < 100; at += 1) {
      one.recordDataSent();
      expect(one.recordPing(at, true)).toBe(false);
    }
  });
});
