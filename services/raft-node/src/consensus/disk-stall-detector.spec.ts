import type { LogIndex } from "@quorate/raft";
import { DiskStallDetector } from "./disk-stall-detector";

const index = (value: number): LogIndex => value as LogIndex;

function ticks(stall: DiskStallDetector, count: number): (LogIndex | undefined)[] {
  return Array.from({ length: count }, () => stall.tick());
}

describe("DiskStallDetector", () => {
  it("reports nothing while syncs are fast, however many", () => {
    const stall = new DiskStallDetector({ stallTicks: 3 });
    for (let id = 1; id < 10; id += 1) {
      stall.writeStarted(id, index(id));
      expect(ticks(stall, 2)).toEqual([undefined, undefined]);
      stall.synced(id);
    }
    expect(ticks(stall, 10)).toEqual(Array(10).fill(undefined));
  });

  it("reports the last index of the oldest write once it stalls, and again after the same time", () => {
    const stall = new DiskStallDetector({ stallTicks: 3 });
    stall.writeStarted(1, index(7));
    expect(ticks(stall, 1)).toEqual([undefined]);
    stall.writeStarted(2, index(9));
    expect(ticks(stall, 5)).toEqual([undefined, 7, undefined, undefined, 7]);
  });

  it("starts again with the next write when one is synced", () => {
    const stall = new DiskStallDetector({ stallTicks: 3 });
    stall.writeStarted(1, index(7));
    ticks(stall, 2);
    stall.writeStarted(2, index(9));
    stall.synced(1);
    expect(ticks(stall, 3)).toEqual([undefined, undefined, 9]);
    stall.synced(2);
    expect(ticks(stall, 5)).toEqual(Array(5).fill(undefined));
  });
});
