import { VirtualTime } from "@quorate/base";
import { GcScheduler, type GcKind } from "./gc-scheduler";

const MIB = 1024 * 1024;

function build(roomMib: number, shrinkAfterMs?: number) {
  const time = new VirtualTime();
  const heap = { live: 20, young: 0, old: 0 };
  let hasCollectedAll = false;
  const collectAll = (): void => {
    heap.young = heap.old = 0;
    hasCollectedAll = true;
  };
  const collected: GcKind[] = [];
  const looks: number[] = [];
  new GcScheduler(
    { garbageBytes: 10 * MIB, shrinkAfterMs },
    {
      clock: time,
      measure: () => ({ objectBytes: heap.live * MIB, bufferBytes: (heap.young + heap.old) * MIB }),
      collect: (collection) => {
        collected.push(collection);
        heap.young = 0;
        if (collection !== "young") collectAll();
      },
      hasFullGcRun: () => {
        const has = hasCollectedAll;
        hasCollectedAll = false;
        return has;
      },
      headroomBytes: () => roomMib * MIB,
      onChecked: () => looks.push(time.now()),
    },
  ).start();
  const grow = (part: keyof typeof heap, mib: number): void => {
    heap[part] += mib;
    time.advance(200);
  };
  return { time, grow, collected, looks, collectAll };
}

describe("GcScheduler", () => {
  it("collects the young generation, and everything only if the garbage survives that", () => {
    const { grow, collected } = build(0);
    grow("young", 9);
    expect(collected).toEqual([]);
    grow("young", 2);
    expect(collected).toEqual(["young"]);
    grow("old", 11);
    expect(collected).toEqual(["young", "young", "all"]);
  });

  it.each([
    [0, 468],
    [1500, 120],
    [12_000, 60],
  ])("wakes a quiet thread with %d MiB of room %d times a minute", (roomMib, expected) => {
    const { time, looks } = build(roomMib);
    time.advance(60_000);
    expect(Math.abs(looks.length - expected)).toBeLessThanOrEqual(2);
  });

  it("leaves garbage to V8 while there is room", () => {
    const { grow, collected } = build(3000);
    grow("old", 500);
    expect(collected).toEqual([]);
  });

  it("collects every five minutes under a light load that never pauses", () => {
    const { grow, collected } = build(3000);
    for (let ms = 0; ms < 16 * 60_000; ms += 200) grow("old", 0.2);
    expect(collected).toEqual(["all", "all", "all"]);
  });

  it("forces no collection while V8 collects often enough", () => {
    const { grow, collected, collectAll } = build(3000);
    for (let ms = 200; ms < 16 * 60_000; ms += 200) {
      grow("old", 0.2);
      if (ms % 200_000 === 0) collectAll();
    }
    expect(collected).toEqual([]);
  });

  it("doesn't take V8's collections for work, so it doesn't shrink the heap under a light load", () => {
    const { grow, collected, collectAll } = build(3000);
    for (let ms = 200; ms < 3_600_000; ms += 200) {
      grow("old", 0.02);
      if (ms % 200_000 === 0) collectAll();
    }
    expect(collected).toEqual([]);
  });

  it("doesn't take a busy thread for idle when each look finds less young garbage than the one before", () => {
    const { grow, collected } = build(0);
    for (let round = 0; round < 5; round += 1) {
      grow("young", 8);
      for (let step = 0; step < 32; step += 1) grow("young", -0.25);
    }
    expect(collected).toEqual([]);
  });

  it("shrinks a heap that was too large for it, once V8 has made it small", () => {
    const { time, grow, collected } = build(3000);
    grow("live", 100);
    time.advance(60_000);
    expect(collected).toEqual([]);
    grow("live", -100);
    time.advance(5000);
    expect(collected).toEqual(["shrink"]);
  });

  it("shrinks the heap once after each time of work", () => {
    const { time, grow, collected } = build(3000);
    time.advance(60_000);
    expect(collected).toEqual([]);
    for (let step = 0; step < 50; step += 1) grow("young", 2);
    expect(collected).toEqual([]);
    time.advance(60_000);
    expect(collected).toEqual(["shrink"]);
  });

  it("keeps the compiled code through a short pause between two loads", () => {
    const { time, grow, collected } = build(3000, 30_000);
    time.advance(5000);
    for (let step = 0; step < 50; step += 1) grow("young", 2);
    time.advance(25_000);
    expect(collected).toEqual([]);
    time.advance(10_000);
    expect(collected).toEqual(["shrink"]);
  });
});
