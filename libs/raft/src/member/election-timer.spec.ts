import { seededPrng } from "@quorate/base";
import { ElectionTimer } from "./election-timer";

describe("the election timer of a restarted member", () => {
  it.each([
    ["may have heard a leader just before", undefined, 10],
    ["has been silent for a part of the timeout", 4, 6],
    ["has been silent for longer", 1000, 0],
  ])("refuses votes as long as a leader may count on it: it %s", (_what, silentTicks, refusingTicks) => {
    const options = {
      electionTimeoutTicks: 10,
      ...(silentTicks === undefined ? {} : { initialLeaderlessTicks: silentTicks }),
    };
    const timer = new ElectionTimer(options, { prng: seededPrng(1) });
    let ticks = 0;
    for (; timer.isLeaderSticky; ticks += 1) timer.tick();
    expect(ticks).toBe(refusingTicks);
    timer.onLeaderContact();
    expect(timer.isLeaderSticky).toBe(true);
  });
});
