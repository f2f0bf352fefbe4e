import { VirtualTime } from "@quorate/base";
import { CacheSizer } from "./cache-sizer";

function kept(roomBytes: number) {
  const clock = new VirtualTime();
  const room = { bytes: roomBytes };
  const cache = {
    bytes: 0,
    limit: Infinity,
    reclaim(): boolean {
      cache.bytes = Math.max(Math.min(cache.bytes, cache.limit), cache.bytes - 100);
      return cache.bytes > cache.limit;
    },
  };
  const keeper = new CacheSizer({
    state: { stateMachine: { cache } },
    clock,
    background: { scheduleStep: (step) => clock.setTimer(1, step) },
    cacheHeadroom: { bytesMin: 20, freeBytes: 100, headroomBytes: () => room.bytes },
  });
  return { clock, room, cache, keeper };
}

describe("CacheSizer", () => {
  it.each([
    [1000, 900],
    [110, 20],
    [50, 20],
    [-50, 20],
  ])("lets a new cache in a process with room for %d bytes have %d", (roomBytes, limit) => {
    expect(kept(roomBytes).cache.limit).toBe(limit);
  });

  it("makes the cache of an idle member give memory back, but only while the process is short of it", () => {
    const { clock, room, cache } = kept(1000);
    cache.bytes = 900;
    room.bytes = 10;
    clock.advance(1100);
    expect(cache.bytes).toBe(900);
    room.bytes = -450;
    clock.advance(1000);
    expect(cache.bytes).toBe(400);
  });

  it("leaves the state alone while a snapshot replaces it", () => {
    const { clock, room, cache, keeper } = kept(1000);
    cache.bytes = 900;
    room.bytes = -450;
    keeper.pause();
    clock.advance(5000);
    expect(cache).toMatchObject({ bytes: 900, limit: 900 });
  });
});
