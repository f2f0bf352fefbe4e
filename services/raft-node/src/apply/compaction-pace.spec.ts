import type { Revision } from "@quorate/mvcc";
import type { StoreCondition } from "@quorate/state-machine";
import { CompactionPace } from "./compaction-pace";

const ROOMY: StoreCondition = { storedBytes: 100, alarms: [], isAuthEnabled: false, authVersion: 0 };

/** Returns the times of the steps of a member that takes a write each 100 ms. A step takes 1 ms. */
function stepsOf(phase: number, untilMs: number): number[] {
  const [pace, steps] = [new CompactionPace({ quotaBytes: 1000, phase }), [] as number[]];
  pace.startPacing(0);
  for (let now = 0; now < untilMs; now += 1) {
    if (now % 100 === 0) pace.recordApply(now);
    if ((pace.waitMs(now, ROOMY) ?? 0) > 0) continue;
    steps.push(now);
    pace.recordStep(now, now + 1);
  }
  return steps;
}

describe("the pace of a compaction", () => {
  it("begins at the member's own time, and leaves it most of its time", () => {
    expect(stepsOf(0.1, 540)).toEqual([500, 516, 532]);
    expect(stepsOf(0.9, 4520)).toEqual([4500, 4516]);
  });

  it("ends after a minute", () => {
    expect(stepsOf(0, 60_003).slice(-4)).toEqual([59_984, 60_000, 60_001, 60_002]);
  });

  it("ends when the member is idle, or needs the room", () => {
    const pace = new CompactionPace({ quotaBytes: 1000, phase: 0.5 });
    pace.recordApply(0);
    pace.startPacing(0);
    expect([pace.waitMs(100, ROOMY), pace.waitMs(500, ROOMY)]).toEqual([400, undefined]);
    const needs = [
      { storedBytes: 501 },
      { reliefRevision: 7 as Revision },
      { alarms: [{}] as unknown as StoreCondition["alarms"] },
    ];
    expect(needs.map((need) => pace.waitMs(100, { ...ROOMY, ...need }))).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });
});
